package gatewayapi

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/purpose"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

// The default and the maximum number of events in one page of a list.
const (
	defaultListedEvents = 50
	maxListedEvents     = 500
)

// A query can ask for these statuses in addition to the ones that fsm stores.
const (
	// statusCached selects the events that have duplicates. A list of such events also shows "cached" as the status of each
	// event.
	statusCached = "cached"
	// statusMismatch selects the events that have a duplicate with a different payload.
	statusMismatch = "payload_mismatch"
	// statusUnmatched selects the events that are ignored because no destination took them.
	statusUnmatched = "unmatched"
)

// event returns the event that the URL's path names, and its tenant. Another tenant's event gives the same error as an event
// that does not exist.
func (req *request) event(ctx context.Context) (*fsm.Tenant, *fsm.Event, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, nil, err
	}
	var e *fsm.Event
	if id, ok := fsm.ParseEventID(req.Param("event")); ok {
		e, err = pipeline.FromLeader(ctx, &req.Caller, func() (*fsm.Event, error) { return req.Node().Event(ctx, t.ID, id) })
	}
	if err == nil && e == nil {
		err = noSuchEvent()
	}
	return t, e, err
}

func noSuchEvent() *problem.Problem {
	return problem.NotFound.New("the tenant has no event with that id")
}

// listEvents lists events, newest first. The response also includes counts by provider. Events of a temporary destination are
// included only if you specify that destination.
func listEvents(ctx context.Context, req *request, in types.EventQuery) (*types.EventPage, error) {
	q, err := eventQueryFrom(&in.EventFilter, in.Status)
	if err != nil {
		return nil, err
	}
	q.Name = in.ID
	q.NamePrefix = in.IDPrefix
	q.Limit = cmp.Or(int(in.Limit), defaultListedEvents)
	if in.Cursor != "" {
		last, ok := fsm.ParseEventID(in.Cursor)
		if !ok || last.Seq == 0 {
			return nil, problem.InvalidField.New("cursor is invalid; use the nextCursor of an earlier event list")
		}
		q.Before = last.Seq
	}

	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	if err := req.TakeListing(t); err != nil {
		return nil, err
	}
	q.Tenant = t.ID
	req.omitCopies(&q)

	counted := in.Cursor == "" // by default, only the first page has counts
	if in.Counts != nil {
		counted = *in.Counts
	}
	if in.Buckets > 0 {
		if q.FromMs == 0 || !counted {
			return nil, problem.InvalidField.New("buckets requires from, and cannot be combined with counts=false")
		}
		untilMs := cmp.Or(q.ToMs, max(req.Date().UnixMilli(), q.FromMs+1))
		q.Buckets = int(in.Buckets)
		q.BucketMs = ((untilMs-q.FromMs-1)/(in.Buckets*1000) + 1) * 1000 // whole seconds, rounded up
	}
	return req.eventPage(ctx, q, counted)
}

// eventPage returns the page of events that q selects. If counted is true, it also counts the events.
func (req *request) eventPage(ctx context.Context, q fsm.EventQuery, counted bool) (*types.EventPage, error) {
	var found fsm.EventPage
	var counts []fsm.EventCount
	err := req.OnLeader(ctx, func() (err error) {
		found, err = req.Node().ListEvents(ctx, q)
		if err != nil || !counted {
			return err
		}
		counts, err = req.Node().CountEvents(ctx, q)
		return err
	})
	if err != nil {
		return nil, err
	}

	page := &types.EventPage{Events: make([]types.Event, len(found.Events))}
	for i, e := range found.Events {
		page.Events[i] = req.eventWithPause(e)
		if q.HasDuplicates {
			page.Events[i].Status = statusCached
			page.Events[i].Duplicates = duplicatesOf(e)
		}
	}
	if counted {
		page.Counts = eventCountsOf(counts)
		page.HistorySince = types.TimeOf(req.Node().HistorySinceMs(q.Tenant))
		if q.Buckets > 0 {
			page.Histogram = histogramOf(counts, &q)
		}
	}
	if found.Partial {
		page.Note = "too many ids begin with that text, so some were not searched; use a longer prefix"
	} else if len(found.Events) == 0 {
		page.Note = whyNoEvents(req.Node().Directory(), &q)
	}
	if found.Next != 0 {
		page.NextCursor = page.Events[len(page.Events)-1].EventID
	}
	return page, nil
}

// showEvent retrieves an event. The response includes its delivery attempts and its stored payload.
func showEvent(ctx context.Context, req *request, in types.PayloadQuery) (*types.Event, error) {
	t, e, err := req.event(ctx)
	if err != nil {
		return nil, err
	}
	dir := req.Node().Directory()
	out := req.eventWithPause(e)
	out.AttemptLog = attemptLogOf(e)
	out.Duplicates = duplicatesOf(e)
	if e.EndedAtMs != 0 {
		out.SettledAt = types.TimeOf(dir.EndedDateMs(e))
	}
	if endsAtMs := dir.PayloadEndsAtMs(e); endsAtMs != 0 {
		out.PayloadKeptUntil = types.TimeOf(dir.WallMs(endsAtMs))
	}
	out.ReplayError = req.foreseeReplay(ctx, t, e)
	if p := req.showPayload(ctx, &out, t, e, in); p != nil {
		return nil, p
	}
	req.showAnswers(&out, t, e)
	return &out, nil
}

// ignoreEvent stops delivering an event.
func ignoreEvent(ctx context.Context, req *request, _ struct{}) (*types.ChangedEvents, error) {
	t, e, err := req.event(ctx)
	if err != nil {
		return nil, err
	}
	cmd := fsm.IgnoreEvents{Tenant: t.ID, Events: []fsm.EventID{e.ID}}
	return req.changeEvent(ctx, cmd, func() string { return whyNotIgnored(e) })
}

// changeEvent commits a command for one event. If the command changes nothing, changeEvent returns a conflict with the text
// from whyUnchanged.
func (req *request) changeEvent(ctx context.Context, cmd fsm.Command, whyUnchanged func() string) (*types.ChangedEvents, error) {
	r, err := req.Commit(ctx, cmd, func(r *fsm.Result) *problem.Problem {
		if r.Outcome == fsm.EventsChanged && r.Count == 0 {
			return problem.Conflict.New("%s; nothing was changed", whyUnchanged())
		}
		return eventRefusal(r)
	})
	if err != nil {
		return nil, err
	}
	return &types.ChangedEvents{OK: true, Changed: r.Count}, nil
}

// eventRefusal returns the problem for a refused command that changes events. It returns nil if the command succeeded.
func eventRefusal(r *fsm.Result) *problem.Problem {
	switch r.Outcome {
	case fsm.EventsChanged:
		return nil
	case fsm.NotFound:
		return noSuchEvent()
	default:
		return problem.Internal.New("the command returned an unexpected outcome")
	}
}

// changedMeanwhile is the explanation for a command that had no effect, although the event's state allowed the change when
// the handler read the event.
const changedMeanwhile = "the event changed during the request; check its status"

func whyNotIgnored(e *fsm.Event) string {
	if e.Status.Settled() {
		return "the event is already " + e.Status.String()
	}
	return changedMeanwhile
}

// showPayload adds an event's stored payload to out. It masks sensitive values, unless how.Raw is set and the tenant's
// policy allows raw payloads. It leaves out a large payload unless how.Large is set, because most clients only want the
// event's status.
func (req *request) showPayload(
	ctx context.Context, out *types.Event, t *fsm.Tenant, e *fsm.Event, how types.PayloadQuery,
) *problem.Problem {
	if e.Detail != "" {
		out.Payload = json.RawMessage(e.Detail)
		return nil
	}
	if e.Form == fsm.PayloadNone {
		return nil
	}

	plain, fault := req.decryptPayload(t, e)
	if fault != "" {
		out.PayloadError = fault
		return nil
	}
	if webhook.IsOversize(plain) {
		out.LargePayloadBytes = int64(webhook.DecodedSize(plain))
		if !how.Large {
			out.PayloadError = fmt.Sprintf("the payload is %.1f MiB; request it with large=true, or with %s",
				float64(out.LargePayloadBytes)/(1<<20), req.withTenant(t, "syllecta events show --large "+e.ID.String()))
			return nil
		}
	}

	if p := req.reserveToDecode(ctx, plain); p != nil {
		return p
	}
	stored, err := webhook.DecodeStored(plain)
	if err != nil {
		out.PayloadError = req.logUnreadablePayload(e, err)
		return nil
	}

	masked := masksPayloads(t, how.Raw)
	if masked {
		stored.Payload = redact.JSON(stored.Payload)
		stored.Headers = redact.Header(stored.Headers)
		stored.Raw = nil
	}
	out.Masked = &masked
	out.Headers = stored.Headers
	out.RawBody = stored.Raw
	out.Payload = stored.Payload
	if !json.Valid(stored.Payload) || !utf8.Valid(stored.Payload) {
		out.Payload = codec.AppendQuoted(nil, string(stored.Payload))
	}
	return nil
}

// masksPayloads reports whether a reader sees payloads only with their sensitive values masked.
func masksPayloads(t *fsm.Tenant, askedForRaw bool) bool {
	return !askedForRaw || t.PayloadPolicy != fsm.PayloadRawDebugWindow
}

// showAnswers adds the destination's response to each attempt in out. The responses were masked before they were stored. If
// the payload cannot be decrypted, the responses are left out as well, and PayloadError explains why.
func (req *request) showAnswers(out *types.Event, t *fsm.Tenant, e *fsm.Event) {
	// PayloadError alone does not show that decryption failed. It is also set if a readable payload was left out because it
	// is large.
	if out.PayloadError != "" && out.LargePayloadBytes == 0 {
		return
	}
	for i, a := range e.Kept {
		if a.Answer == "" || a.Withheld() != "" {
			continue
		}
		var plain []byte
		key, err := req.api.Vault.DataKey(t.PublicID, []byte(t.DataKey))
		if err == nil {
			plain, err = key.Open(delivery.AnswerPurpose(e.ID), []byte(a.Answer))
		}
		if err != nil {
			req.api.pipeline.Config().Logger.Error("cannot decrypt a destination's response",
				"requestId", req.ID(), "event", e.ID.String(), "error", err)
		}
		out.AttemptLog[i].Answer = req.visibleAnswer(string(plain), e)
	}
}

// decryptPayload decrypts an event's stored payload. If that fails, it returns an error message for the client in `fault`.
func (req *request) decryptPayload(t *fsm.Tenant, e *fsm.Event) (plain []byte, fault string) {
	source := originOf(e, req.Node().Directory())
	if source == nil {
		return nil, "the event's source was deleted, so the payload can no longer be decrypted"
	}
	vault := req.api.Vault
	key, err := vault.DataKey(t.PublicID, []byte(t.DataKey))
	var missing *envelope.MissingKEKError
	if errors.As(err, &missing) {
		return nil, "this node does not have the key-encryption key " + missing.ID + " that decrypts the payload"
	}
	if _, hasKEK := vault.Current(); !hasKEK {
		return nil, "this node does not have the key-encryption key that decrypts the payload"
	}
	if err == nil {
		plain, err = key.Open(purpose.Payload(source.OriginID()), e.Payload)
	}
	if err != nil {
		return nil, req.logUnreadablePayload(e, err)
	}
	return plain, ""
}

// logUnreadablePayload logs why a payload cannot be decrypted or decoded. It returns a text for the client, without the details.
func (req *request) logUnreadablePayload(e *fsm.Event, err error) string {
	req.api.pipeline.Config().Logger.Error("cannot read an event's payload",
		"requestId", req.ID(), "event", e.ID.String(), "error", err)
	return "the payload cannot be read; see the node's log for details"
}

// originOf returns an event's destination, which is represented by a Source value. If the destination was deleted, it
// returns the source that received the event. If that source was deleted too, it returns nil, even if a newer source has the
// same name.
func originOf(e *fsm.Event, dir *fsm.Directory) *fsm.Source {
	if s := dir.SourceByID(e.Source); s != nil {
		return s
	}
	return dir.Origin(e)
}

// appendEvent appends an event to b as JSON. It copies the payload exactly as the provider sent it, because codec.AppendJSON
// would reformat the payload. It clears e.Payload and e.RawBody.
func appendEvent(b []byte, e *types.Event) []byte {
	payload := e.Payload
	raw := e.RawBody
	e.Payload = nil
	e.RawBody = nil
	b = codec.AppendJSON(b, e)

	// rawBody and payload may be large, so grow the buffer only once for both. Each of the two fields overwrites the
	// object's closing brace, and then appends a new brace.
	b = slices.Grow(b, len(payload)+base64.StdEncoding.EncodedLen(len(raw))+len(`,"rawBody":"","payload":`))
	if raw != nil {
		b = append(codec.AppendName(b[:len(b)-1], "rawBody"), '"')
		b = append(base64.StdEncoding.AppendEncode(b, raw), `"}`...)
	}
	if payload == nil {
		return b
	}
	b = append(codec.AppendName(b[:len(b)-1], "payload"), payload...)
	return append(b, '}')
}

// eventQueryFrom converts a filter and a status into a query. An empty status selects events of any status.
func eventQueryFrom(f *types.EventFilter, status string) (fsm.EventQuery, error) {
	q := fsm.EventQuery{Source: sourceName(f.Source), Type: f.Type, Mismatch: status == statusMismatch}
	q.Provider, _ = providerName(f.Provider)
	q.Destination = f.Destination
	q.Unmatched = status == statusUnmatched
	q.HasDuplicates = q.Mismatch || status == statusCached
	q.Status, _ = fsm.EventStatusNamed(status)
	q.FromMs, _ = codec.ParseDateOrTime(f.From, 0)
	q.ToMs, _ = codec.ParseDateOrTime(f.To, 1)
	if f.To != "" && q.FromMs >= q.ToMs {
		return q, problem.InvalidField.New("from (%q) must be earlier than to (%q)", f.From, f.To)
	}
	return q, nil
}

// eventOf returns an event as lists show it.
func eventOf(e *fsm.Event, dir *fsm.Directory) types.Event {
	status := e.StatusIn(dir)
	out := types.Event{
		EventID:         e.ID.String(),
		ID:              e.ProviderID,
		Provider:        e.Provider,
		Source:          e.SourceName,
		ProviderRawType: e.RawType,
		Type:            e.Type,
		FineType:        e.FineType,
		Status:          status.String(),
		OccurredAt:      types.TimeOf(e.OccurredAtMs),
		ReceivedAt:      types.TimeOf(e.ReceivedAtMs),
		Attempts:        int64(e.Attempts),
		ReplayCount:     int64(e.Duplicates),
		Synthetic:       e.Synthetic,
		PayloadForm:     e.Form.String(),
		PayloadMismatch: e.Mismatch,
		Forgotten:       e.Forgotten,
		Resent:          e.Resent,
		Erased:          e.Erased(),
	}
	out.Unmatched = e.Unmatched()
	if !out.Unmatched {
		out.Destination = e.Destination
	}
	if n := len(e.Kept); n > 0 {
		out.LastAttempt = new(attemptOf(&e.Kept[n-1]))
	}
	if status == fsm.EventQueued {
		out.NextAttemptAt = types.TimeOf(dir.WallMs(e.NextAtMs))
	}
	return out
}

// attemptLogOf returns the stored attempts, the oldest first. The numbering includes earlier attempts that are not stored.
func attemptLogOf(e *fsm.Event) []types.EventAttempt {
	log := make([]types.EventAttempt, len(e.Kept))
	firstNumber := int64(e.Attempts) - int64(len(e.Kept)) + 1
	for i := range e.Kept {
		a := &e.Kept[i]
		log[i] = types.EventAttempt{
			Number: firstNumber + int64(i), Attempt: attemptOf(a), AnswerWithheld: a.Withheld(), Replay: a.Replay,
		}
	}
	return log
}

func attemptOf(a *fsm.Attempt) types.Attempt {
	return types.Attempt{At: types.TimeOf(a.StartedAtMs), LatencyMs: a.LatencyMs, StatusCode: int(a.StatusCode), Error: a.Error}
}

// duplicatesOf returns the stored duplicates, the newest first. All of them came through the event's own source, because
// duplicates are detected for each source separately.
func duplicatesOf(e *fsm.Event) []types.Duplicate {
	duplicates := make([]types.Duplicate, 0, len(e.KeptDuplicates))
	for _, atMs := range slices.Backward(e.KeptDuplicates) {
		duplicates = append(duplicates, types.Duplicate{At: types.TimeOf(atMs), Source: e.SourceName})
	}
	return duplicates
}

// eventCountsOf adds up the counts for each provider. If CachedWebhooks would equal Cached, it is set to 0, so that the
// response omits the field.
func eventCountsOf(counts []fsm.EventCount) map[string]types.EventCounts {
	byProvider := make(map[string]types.EventCounts)
	for _, c := range counts {
		sum := byProvider[c.Provider]
		addEvents(&sum.StatusCounts, c)
		sum.Cached += c.Duplicates
		sum.CachedWebhooks += c.DuplicateWebhooks
		byProvider[c.Provider] = sum
	}
	for provider, sum := range byProvider {
		if sum.CachedWebhooks == sum.Cached {
			sum.CachedWebhooks = 0
			byProvider[provider] = sum
		}
	}
	return byProvider
}

func addEvents(sum *types.StatusCounts, c fsm.EventCount) {
	switch c.Status {
	case fsm.EventQueued:
		sum.Queued += c.Events
	case fsm.EventProcessed:
		sum.Processed += c.Events
	case fsm.EventFailed:
		sum.DeliveryFailed += c.Events
	case fsm.EventHeld:
		sum.Held += c.Events
	case fsm.EventIgnored:
		sum.Ignored += c.Events
	}
}

// histogramOf adds up the counts for each of the query's buckets. An event's bucket depends on the time when it was
// received.
func histogramOf(counts []fsm.EventCount, q *fsm.EventQuery) *types.EventHistogram {
	h := &types.EventHistogram{
		From:          types.TimeOf(q.FromMs),
		BucketSeconds: q.BucketMs / 1000,
		Buckets:       make([]types.StatusCounts, q.Buckets),
	}
	for _, c := range counts {
		addEvents(&h.Buckets[c.Bucket], c)
	}
	return h
}
