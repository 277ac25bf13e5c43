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
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

// Limits of the events in one page.
const (
	defaultListedEvents = 50
	maxListedEvents     = 500
)

// statusCached is the status of events in a list of those that a provider sent again.
const statusCached = "cached"

// statusMismatch selects those of them of which a duplicate had another payload.
const statusMismatch = "payload_mismatch"

// statusUnmatched selects the ignored events that no destination took.
const statusUnmatched = "unmatched"

// event returns the event in the path, and its tenant. The error is the same for an event that does not exist and for that of
// another tenant.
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
	return problem.NotFound.New("the tenant has no event of that id")
}

// listEvents lists events, the newest first, and counts them by provider.
func listEvents(ctx context.Context, req *request, in types.EventQuery) (*types.EventPage, error) {
	q, err := eventQueryFrom(&in.EventFilter, in.Status)
	if err != nil {
		return nil, err
	}
	q.Name, q.NamePrefix, q.Limit = in.ID, in.IDPrefix, cmp.Or(int(in.Limit), defaultListedEvents)
	if in.Cursor != "" {
		last, ok := fsm.ParseEventID(in.Cursor)
		if !ok || last.Seq == 0 {
			return nil, problem.InvalidField.New("cursor is none that a list of events has returned")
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
	counted := in.Counts == nil && in.Cursor == "" || in.Counts != nil && *in.Counts
	if in.Buckets > 0 {
		if q.FromMs == 0 || !counted {
			return nil, problem.InvalidField.New("buckets needs from, and counts that are not switched off")
		}
		untilMs := cmp.Or(q.ToMs, max(req.Now().UnixMilli(), q.FromMs+1))
		q.Buckets = int(in.Buckets)
		q.BucketMs = ((untilMs-q.FromMs-1)/(in.Buckets*1000) + 1) * 1000 // whole seconds, rounded up
	}
	return req.listEvents(ctx, q, counted)
}

func (req *request) listEvents(ctx context.Context, q fsm.EventQuery, counted bool) (*types.EventPage, error) {
	var found fsm.EventPage
	var counts []fsm.EventCount
	err := req.OnLeader(ctx, func() (err error) {
		if found, err = req.Node().ListEvents(ctx, q); err == nil && counted {
			counts, err = req.Node().CountEvents(ctx, q)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	page := &types.EventPage{Events: make([]types.Event, len(found.Events))}
	for i, e := range found.Events {
		page.Events[i] = req.eventWithPause(e)
		if q.HasDuplicates {
			page.Events[i].Status, page.Events[i].Duplicates = statusCached, duplicatesOf(e)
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
		page.Note = "too many ids begin with that text, so some were not searched; give more of the id"
	} else if len(found.Events) == 0 {
		page.Note = whyNoEvents(req.Node().Directory(), &q)
	}
	if found.Next != 0 {
		page.NextCursor = page.Events[len(page.Events)-1].EventID
	}
	return page, nil
}

// showEvent shows an event with its deliveries, and with what is stored of its payload.
func showEvent(ctx context.Context, req *request, in types.PayloadQuery) (*types.Event, error) {
	t, e, err := req.event(ctx)
	if err != nil {
		return nil, err
	}
	dir := req.Node().Directory()
	out := req.eventWithPause(e)
	out.AttemptLog, out.Duplicates = attemptLogOf(e), duplicatesOf(e)
	if e.EndedAtMs != 0 {
		out.SettledAt = types.TimeOf(dir.EndedDateMs(e))
	}
	if endsAtMs := dir.PayloadEndsAtMs(e); endsAtMs != 0 {
		out.PayloadKeptUntil = types.TimeOf(dir.WallMs(endsAtMs))
	}
	if p := req.showPayload(ctx, &out, t, e, in); p != nil {
		return nil, p
	}
	req.showAnswers(&out, t, e)
	return &out, nil
}

// ignoreEvent stops the delivery of an event.
func ignoreEvent(ctx context.Context, req *request, _ struct{}) (*types.ChangedEvents, error) {
	t, e, err := req.event(ctx)
	if err != nil {
		return nil, err
	}
	return req.changeEvent(ctx, fsm.IgnoreEvents{Tenant: t.ID, Events: []fsm.EventID{e.ID}}, func() string { return notIgnored(e) })
}

// changeEvent commits a command for one event. If the command changes nothing, unchanged says why.
func (req *request) changeEvent(ctx context.Context, cmd fsm.Command, unchanged func() string) (*types.ChangedEvents, error) {
	r, err := req.Commit(ctx, cmd, func(r *fsm.Result) *problem.Problem {
		if r.Outcome == fsm.EventsChanged && r.Count == 0 {
			return problem.Conflict.New("%s; nothing was changed", unchanged())
		}
		return eventRefusal(r)
	})
	if err != nil {
		return nil, err
	}
	return &types.ChangedEvents{OK: true, Changed: r.Count}, nil
}

// eventRefusal says why events were not changed.
func eventRefusal(r *fsm.Result) *problem.Problem {
	switch r.Outcome {
	case fsm.EventsChanged:
		return nil
	case fsm.NotFound:
		return noSuchEvent()
	default:
		return problem.Internal.New("the command had an outcome that does not belong to it")
	}
}

// changedMeanwhile explains a command without effect for an event that it should have changed.
const changedMeanwhile = "the event has changed meanwhile: look at it again"

func notIgnored(e *fsm.Event) string {
	if e.Status.Settled() {
		return "the event is " + e.Status.String() + " already"
	}
	return changedMeanwhile
}

// showPayload adds what is stored of an event's payload. Sensitive values are masked unless raw is set and the tenant's policy
// allows it. A large payload is left out unless the client asks for it: most clients only want the event's status.
func (req *request) showPayload(ctx context.Context, out *types.Event, t *fsm.Tenant, e *fsm.Event, how types.PayloadQuery) *problem.Problem {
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
		if out.LargePayloadBytes = int64(webhook.DecodedSize(plain)); !how.Large {
			out.PayloadError = fmt.Sprintf("the payload has %.1f MiB; ask for it with large=true, or with syllecta events show --large",
				float64(out.LargePayloadBytes)/(1<<20))
			return nil
		}
	}
	if p := req.reserveToDecode(ctx, plain); p != nil {
		return p
	}
	stored, err := webhook.DecodeStored(plain)
	if err != nil {
		out.PayloadError = req.unopenedPayload(e, err)
		return nil
	}
	masked := masksPayloads(t, how.Raw)
	if masked {
		stored.Payload, stored.Headers, stored.Raw = redact.JSON(stored.Payload), redact.Header(stored.Headers), nil
	}
	out.Masked, out.Headers, out.RawBody, out.Payload = &masked, stored.Headers, stored.Raw, stored.Payload
	if !json.Valid(stored.Payload) || !utf8.Valid(stored.Payload) {
		out.Payload = codec.AppendQuoted(nil, string(stored.Payload))
	}
	return nil
}

// masksPayloads reports whether a reader sees payloads only with their sensitive values masked.
func masksPayloads(t *fsm.Tenant, askedForRaw bool) bool {
	return !askedForRaw || t.PayloadPolicy != fsm.PayloadRawDebugWindow
}

// showAnswers adds the destination's answers, which were masked before they were stored. If the payload cannot be opened,
// PayloadError explains the absence of both.
func (req *request) showAnswers(out *types.Event, t *fsm.Tenant, e *fsm.Event) {
	for i, a := range e.Kept {
		if a.Answer == "" || out.PayloadError != "" && out.LargePayloadBytes == 0 {
			continue
		}
		var plain []byte
		key, err := req.api.Vault.DataKey(t.PublicID, []byte(t.DataKey))
		if err == nil {
			plain, err = key.Open(delivery.AnswerPurpose(e.ID), []byte(a.Answer))
		}
		if err != nil {
			req.api.pipeline.Config().Logger.Error("cannot decrypt the answer of a destination", "requestId", req.ID(), "event", e.ID.String(), "error", err)
		}
		out.AttemptLog[i].Answer = string(plain)
	}
}

// decryptPayload decrypts what is stored of an event's payload. If it cannot, fault says why.
func (req *request) decryptPayload(t *fsm.Tenant, e *fsm.Event) (plain []byte, fault string) {
	source := originOf(e, req.Node().Directory())
	if source == nil {
		return nil, "the event's source was deleted, and with it what opens the payload"
	}
	vault := req.api.Vault
	key, err := vault.DataKey(t.PublicID, []byte(t.DataKey))
	if missing := (*envelope.MissingKEKError)(nil); errors.As(err, &missing) {
		return nil, "this node does not have the key-encryption key " + missing.ID + " that opens the payload"
	}
	if _, any := vault.Current(); !any {
		return nil, "this node does not have the key-encryption key that opens the payload"
	}
	if err == nil {
		plain, err = key.Open(eventPurpose(source.OriginID()), e.Payload)
	}
	if err != nil {
		return nil, req.unopenedPayload(e, err)
	}
	return plain, ""
}

// unopenedPayload logs why a payload cannot be opened, and returns what the client may know of that.
func (req *request) unopenedPayload(e *fsm.Event, err error) string {
	req.api.pipeline.Config().Logger.Error("the payload of an event cannot be opened", "requestId", req.ID(), "event", e.ID.String(), "error", err)
	return "the payload cannot be opened; the node's log tells more"
}

// originOf returns an event's destination or, if only that was deleted, its source. A newer source of the same name is another one.
func originOf(e *fsm.Event, dir *fsm.Directory) *fsm.Source {
	if s := dir.SourceByID(e.Source); s != nil {
		return s
	}
	return dir.Origin(e)
}

// appendEvent writes an event with its payload as the provider sent it: codec.AppendJSON would format it anew.
func appendEvent(b []byte, e *types.Event) []byte {
	payload, raw := e.Payload, e.RawBody
	e.Payload, e.RawBody = nil, nil
	b = codec.AppendJSON(b, e)
	b = slices.Grow(b, len(payload)+base64.StdEncoding.EncodedLen(len(raw))+len(`,"rawBody":"","payload":`)) // both may be large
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

// eventQueryFrom returns the query for events with a status; "" is any.
func eventQueryFrom(f *types.EventFilter, status string) (fsm.EventQuery, error) {
	q := fsm.EventQuery{Source: sourceName(f.Source), Type: f.Type, Mismatch: status == statusMismatch}
	q.Provider, _ = providerName(f.Provider)
	q.Destination, q.Unmatched = f.Destination, status == statusUnmatched
	q.HasDuplicates = q.Mismatch || status == statusCached
	q.Status, _ = fsm.EventStatusNamed(status)
	q.FromMs, _ = codec.ParseDateOrTime(f.From, 0)
	q.ToMs, _ = codec.ParseDateOrTime(f.To, 1)
	if f.To != "" && q.FromMs >= q.ToMs {
		return q, problem.InvalidField.New("from is not before to")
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
	if out.Unmatched = e.Unmatched(); !out.Unmatched {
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

// attemptLogOf returns the stored attempts, the oldest first. Their numbers count all attempts.
func attemptLogOf(e *fsm.Event) []types.EventAttempt {
	log := make([]types.EventAttempt, len(e.Kept))
	for i := range e.Kept {
		a := &e.Kept[i]
		log[i] = types.EventAttempt{Number: int64(e.Attempts) - int64(len(e.Kept)-i) + 1, Attempt: attemptOf(a), Replay: a.Replay}
	}
	return log
}

func attemptOf(a *fsm.Attempt) types.Attempt {
	return types.Attempt{At: types.TimeOf(a.StartedAtMs), LatencyMs: a.LatencyMs, StatusCode: int(a.StatusCode), Error: a.Error}
}

// duplicatesOf returns the stored duplicates, the newest first. An event's source recognises its own duplicates only.
func duplicatesOf(e *fsm.Event) []types.Duplicate {
	duplicates := make([]types.Duplicate, 0, len(e.KeptDuplicates))
	for _, atMs := range slices.Backward(e.KeptDuplicates) {
		duplicates = append(duplicates, types.Duplicate{At: types.TimeOf(atMs), Source: e.SourceName})
	}
	return duplicates
}

// eventCountsOf returns the counts by provider.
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

// histogramOf returns the counts by the time at which the events were received.
func histogramOf(counts []fsm.EventCount, q *fsm.EventQuery) *types.EventHistogram {
	h := &types.EventHistogram{From: types.TimeOf(q.FromMs), BucketSeconds: q.BucketMs / 1000, Buckets: make([]types.StatusCounts, q.Buckets)}
	for _, c := range counts {
		addEvents(&h.Buckets[c.Bucket], c)
	}
	return h
}
