package gatewayapi

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// ingress is a provider's request to one source.
type ingress struct {
	tenant  *fsm.Tenant
	source  *fsm.Source
	request webhook.Request
	// kept are the headers that are stored with the events.
	kept map[string][]string
	// ignoredQuery is hashed with the payload, so that a duplicate with another query is a mismatch, and warns the source's owner.
	ignoredQuery string
	// synthetic marks a simulation.
	synthetic bool
	// compresses says that the cluster has the feature level for compressed payloads.
	compresses bool
	// outdated says that the request was refused only for its timestamp.
	outdated bool
	// seed identifies the request, and stays the same when another node sends it again. The events' nonces come from it.
	seed string
	// receipt acknowledges the webhook, unless the provider expects a response of its own.
	receipt types.WebhookReceipt
}

const jsonType = "application/json"

// outOfTime stops the work for a client that has left, or whose time is over. work is what took too long.
func outOfTime(work string) *problem.Problem {
	return problem.Busy.New("the request's time ran out while the node was %s", work)
}

// webhookEndpoint receives webhooks, of the API key's tenant or of the one in the path.
func webhookEndpoint() pipeline.Endpoint[*request] {
	return pipeline.Coded(readSourceName, appendReceipt, receiveWebhook,
		pipeline.OK("accepted"), pipeline.OK("cached"), pipeline.OK("handshake"), pipeline.Success{Status: http.StatusAccepted, Outcome: "queued"})
}

// asProviderDemands gives a wrong signature the status 401 where the provider tests for that, or waits for it.
func (req *request) asProviderDemands(err error) error {
	var p *problem.Problem
	if !errors.As(err, &p) || p.Kind != problem.InvalidSignature {
		return err
	}
	in := req.webhook
	adapter, _ := webhook.NewSource(in.source.Provider, in.source.Options, nil) // they were read to verify the request
	if webhook.AsksForBasic(adapter, in.request) {
		p.Kind = problem.InvalidSignature401
		req.ResponseHeader().Set("WWW-Authenticate", `Basic realm="webhooks"`)
	} else if webhook.Demands401(in.source.Provider, in.request) {
		p.Kind = problem.InvalidSignature401
	}
	return err
}

// receiveWebhook accepts the events of a webhook, if its signature is good.
//
// The leader does all of it: other nodes may not know the latest tenants, sources and secrets.
func receiveWebhook(ctx context.Context, req *request, in types.WebhookQuery) (*types.WebhookReceipt, error) {
	var got receivedEvents
	err := req.OnLeader(ctx, func() error {
		to, err := req.ingressTo(in.Source)
		if err != nil {
			return err
		}
		req.webhook = to
		got, err = req.receiveEvents(ctx, to)
		return err
	})
	if err != nil {
		return nil, req.asProviderDemands(err)
	}
	receipt := &req.webhook.receipt
	receipt.OK = true
	switch {
	case got.receipt.Handshake:
		req.SetOutcome("handshake")
	case got.cached():
		req.SetOutcome("cached")
		receipt.Cached = true
	case got.held(req.Node().Directory()):
		req.SetOutcome("queued")
		receipt.Queued = true
	}
	if own := &got.receipt.Response; !own.IsZero() {
		req.Respond(own.Status, own.ContentType, own.Body)
	} else if got.receipt.Only200 { // the provider takes 202 for a failure
		req.Respond(http.StatusOK, jsonType, appendReceipt(nil, receipt))
	}
	return receipt, nil
}

// LogAttrs name the tenant and the source of a webhook, once the handler has found them.
func (req *request) LogAttrs() []slog.Attr {
	if req.webhook == nil {
		return nil
	}
	return []slog.Attr{slog.String("tenant", req.webhook.tenant.PublicID), slog.String("source", req.webhook.source.PublicID)}
}

// ingressTo is this request to the source of that name.
func (req *request) ingressTo(source string) (*ingress, error) {
	dir, t := req.Node().Directory(), req.OwnTenant()
	if t == nil {
		slug := req.Param("tenant")
		if t = dir.TenantByName(slug); t == nil {
			return nil, problem.UnknownTenant.New("there is no tenant %q", slug)
		}
	}
	s, p := sourceFor(dir, t, req.Param("provider"), source)
	if p != nil {
		return nil, p
	}
	return &ingress{tenant: t, source: s, request: req.webhookRequest(), kept: keptFields(req.HTTP().Header), seed: req.ID()}, nil
}

// sourceFor finds a tenant's source of a provider, by any of the provider's names.
func sourceFor(dir *fsm.Directory, t *fsm.Tenant, provider, name string) (*fsm.Source, *problem.Problem) {
	if source := dir.SourceNamed(t.ID, provider, name); source != nil && provider != fsm.OwnProvider {
		return source, nil
	}
	if p, known := webhook.ProviderNamed(provider); known && p.Name != provider {
		if source := dir.SourceNamed(t.ID, p.Name, name); source != nil {
			return source, nil
		}
	}
	return nil, problem.NotFound.New("the tenant has no source of %q named %q", provider, name)
}

// readSourceName reads the parameter source. All others are the provider's own.
func readSourceName(req *request, in *types.WebhookQuery) *problem.Problem {
	var p *problem.Problem
	if query := req.HTTP().URL.RawQuery; strings.Contains(query, "source") {
		p = codec.EachParameter(query, func(name, value string) *problem.Problem {
			if name != "source" {
				return nil
			}
			return once(&in.Source, name, strings.TrimSuffix(value, "/"), fsm.MaxSlugBytes)
		})
	}
	if in.Source == "" {
		in.Source = fsm.DefaultSourceName
	}
	return p
}

func appendReceipt(b []byte, r *types.WebhookReceipt) []byte {
	b = append(b, `{"ok":true`...)
	if r.Cached {
		b = codec.AppendBoolField(b, "cached", true)
	}
	if r.Queued {
		b = codec.AppendBoolField(b, "queued", true)
	}
	return append(b, '}')
}

// webhookRequest is this request as an adapter sees it.
func (req *request) webhookRequest() webhook.Request {
	return webhook.Request{
		Method: req.HTTP().Method, URL: req.CalledURL(), Header: req.ProviderHeader(), Body: req.Body(), ReceivedAt: req.Now(),
	}
}

// keptFields are the header fields that are stored with an event, wherever the request came in.
func keptFields(h http.Header) http.Header {
	kept := webhook.KeptHeaders(h)
	pipeline.DropNodeFields(kept)
	return kept
}

// maxIngressBytes bounds the payloads that are proposed in one entry. A single larger one has an entry of its own.
const maxIngressBytes = 1 << 20

// maxStoredBatchBytes bounds what the events of one request store together: each has a copy of what they share.
const maxStoredBatchBytes = 32 << 20

// maxReroutes is how often one webhook is routed again because a filter has changed.
const maxReroutes = 20

// receivedEvents are the events of a webhook that was accepted.
type receivedEvents struct {
	receipt webhook.Receipt
	results []fsm.Result // of receipt.Events
}

// cached reports whether the provider has sent all of them before.
func (r *receivedEvents) cached() bool {
	for i := range r.results {
		if r.results[i].Outcome != fsm.EventDuplicate {
			return false
		}
	}
	return len(r.results) > 0
}

// held reports whether a new event is stored, but waits for a replay or for its source to deliver again.
func (r *receivedEvents) held(dir *fsm.Directory) bool {
	for i := range r.results {
		if e := r.results[i].Event; r.results[i].Outcome == fsm.EventAccepted && e.StatusIn(dir) == fsm.EventHeld {
			return true
		}
	}
	return false
}

// receiveEvents verifies a webhook, or a simulated one, and has the leader accept its events. It verifies the signature of the
// bytes that were sent before it reads them.
func (req *request) receiveEvents(ctx context.Context, in *ingress) (got receivedEvents, err error) {
	if p := checkWebhookSize(in.request.Body); p != nil {
		return got, p
	}
	in.compresses = req.Node().Directory().HasLevel(fsm.Level6)
	adapter, key, p := req.openSource(in.tenant, in.source)
	if p != nil {
		return got, p
	}
	certificates := certificateUse{by: req, source: in.source.ID}
	adapter.Certificates = certificates.fetch
	adapter.Dedupe, adapter.BelowLevel6, adapter.HasAPIKey = in.source.Dedupe, !req.Node().Directory().HasLevel(fsm.Level6), apikey.AppearsIn
	adapter.BelowLevel7 = !req.Node().Directory().HasLevel(fsm.Level7)
	in.request = in.request.WithContext(ctx)
	in.request.Raw = in.source.Raw
	got.receipt, err = webhook.Accept(adapter, in.request)
	if errors.Is(err, webhook.ErrInvalidSignature) && webhook.LooksSigned(adapter, in.request) {
		adapter.Certificates = certificates.fetched
		in.outdated = webhook.Outdated(adapter, in.request)
	}
	if ctx.Err() != nil {
		return got, outOfTime("verifying and reading the webhook")
	}
	if err != nil {
		return got, req.problemOfWebhook(in.source, err)
	}
	certificates.verified()
	adapter.DropSecrets(in.kept)
	if got.receipt.Body != nil {
		cleaned := *in // the caller may verify the request again
		cleaned.request.Body, in = got.receipt.Body, &cleaned
	}
	got.receipt.Query.AddTo(in.kept)
	if adapter.IgnoresQuery() && !adapter.BelowLevel6 {
		in.ignoredQuery = got.receipt.Query.Text
	}
	calls, p := in.calls(key, got.receipt.Events, req.Node().Directory().HasLevel(fsm.Level5))
	if p != nil {
		return got, p
	}
	if err := in.route(ctx, req.Node().Directory(), key, got.receipt.Events, calls); err != nil {
		return got, err
	}
	var full *problem.Problem // of one destination: the others still get the rest of a batch
	for reroutes := 0; len(calls) > 0; {
		n := entryOf(req.Node().Directory(), calls)
		results, receipt, err := req.Node().Propose(ctx, calls[:n]...)
		if err != nil {
			return got, req.AfterPart(err, len(got.results) > 0)
		}
		req.NoteReceipt(receipt)
		if results[0].Outcome == fsm.Conflict && reroutes < maxReroutes { // a filter has changed, so the entry has accepted nothing
			reroutes++
			if err := in.route(ctx, req.Node().Directory(), key, got.receipt.Events[len(got.results):], calls); err != nil {
				return got, err
			}
			continue
		}
		for i := range results {
			if p := req.problemOfEvent(in.source, &results[i]); p != nil {
				if p.Kind != problem.EventsFull || len(req.Node().Directory().Destinations(in.source)) == 1 {
					return got, p
				}
				full = p
			}
			req.countMismatch(in.source, calls[i].Command.(fsm.AcceptEvent), &results[i])
		}
		got.results, calls = append(got.results, results...), calls[n:]
	}
	if full != nil {
		return got, full
	}
	return got, nil
}

// countMismatch counts a duplicate whose payload is not that of the stored event.
func (req *request) countMismatch(s *fsm.Source, sent fsm.AcceptEvent, r *fsm.Result) {
	if r.Outcome == fsm.EventDuplicate && r.Event != nil && r.Event.BodyHash != sent.BodyHash {
		req.api.metrics.mismatched.WithLabelValues(providerLabel(s.Provider)).Inc()
	}
}

// openSource returns a source for its adapter, without Certificates, and the data key that encrypts the source's events.
func (req *request) openSource(t *fsm.Tenant, s *fsm.Source) (webhook.Source, *envelope.DataKey, *problem.Problem) {
	if len(t.DataKey) == 0 {
		return webhook.Source{}, nil, problem.SourceNotReady.New("the tenant has no data key: give the source a secret")
	}
	key, p := req.dataKey(t.ID)
	if p != nil {
		return webhook.Source{}, nil, p
	}
	secrets, p := req.openSecrets(s)
	if p != nil {
		return webhook.Source{}, nil, p
	}
	source, err := webhook.NewSource(s.Provider, s.Options, secrets)
	if err != nil {
		return webhook.Source{}, nil, req.problemOfWebhook(s, err)
	}
	return source, key, nil
}

// calls are the commands that accept the events of a webhook.
func (in *ingress) calls(key *envelope.DataKey, events []webhook.Event, level5 bool) ([]cluster.Call, *problem.Problem) {
	calls := make([]cluster.Call, len(events))
	storedOf, total := in.stored(len(events)), 0
	for i := range events {
		e := &events[i]
		stored, err := in.encode(storedOf(e), level5)
		if err != nil {
			return nil, problemOfStored(err, level5)
		}
		if total += len(stored); total > maxStoredBatchBytes {
			p := problem.BodyTooLarge.New("the batch's events need more than %d bytes of storage; nothing was accepted", maxStoredBatchBytes)
			p.Limit = maxStoredBatchBytes
			return nil, p
		}
		if !level5 {
			e.Distinction = ""
		}
		sum := sha256.Sum256(e.Payload)
		if in.ignoredQuery != "" {
			sum = sha256.Sum256(append(sum[:], in.ignoredQuery...))
		}
		calls[i].Command = fsm.AcceptEvent{
			Tenant: in.tenant.ID, Source: in.source.ID, Nonce: in.nonce(i), ProviderID: e.ID, Distinction: e.Distinction, Repeats: e.Repeats, Former: e.Former,
			RawType: problem.Truncate(e.RawType, fsm.MaxEventTypeBytes), Type: problem.Truncate(e.Type, fsm.MaxEventTypeBytes), OccurredAtMs: occurredMs(e.OccurredAt),
			Synthetic: in.synthetic, BodyHash: [16]byte(sum[:]), Payload: key.Seal(eventPurpose(in.source.PublicID), stored),
		}
	}
	return calls, nil
}

// encode encodes what is stored of an event, in the best encoding that all members can read.
func (in *ingress) encode(s webhook.Stored, level5 bool) ([]byte, error) {
	if in.compresses {
		return webhook.EncodeCompressed(s, in.request.Body)
	}
	return webhook.EncodeFitting(s, in.request.Body, level5)
}

// problemOfStored says why an event cannot be stored.
func problemOfStored(err error, level5 bool) *problem.Problem {
	if !errors.Is(err, webhook.ErrTooLarge) {
		return problem.UnreadableWebhook.New("%s; nothing was accepted", adapterWords(err))
	}
	p := problem.BodyTooLarge.New("%s", adapterWords(err))
	p.Limit = webhook.MaxEncodedBytes
	if level5 {
		p.Limit = webhook.MaxLargeBytes
	}
	return p
}

// stored returns what is stored of each of the request's events. If there are several, the raw body of each is a batch of one.
func (in *ingress) stored(events int) func(*webhook.Event) webhook.Stored {
	shared := webhook.Stored{Headers: webhook.BatchHeaders(in.kept, events, in.source.Raw)}
	var head, tail []byte
	switch {
	case !in.source.Raw:
	case events > 1:
		head, tail = webhook.Envelope(in.source.Provider, in.request.Body)
		shared.ContentType = jsonType
	default:
		shared.Raw, shared.ContentType = in.request.Body, http.Header(in.kept).Get("Content-Type")
	}
	return func(e *webhook.Event) webhook.Stored {
		s := shared
		s.Payload = e.Payload
		if head != nil {
			s.Raw = slices.Concat(head, e.Payload, tail)
		}
		return s
	}
}

// eventPurpose binds the encrypted payloads of events to their source.
func eventPurpose(sourceID string) string { return "event/" + sourceID }

// nonce identifies an event by the id of the request, which stays the same when another node sends the request again because
// a response was lost. So an event that was accepted the first time does not count as the provider's duplicate.
func (in *ingress) nonce(event int) uint64 {
	sum := sha256.Sum256([]byte("event\n" + in.seed + "\n" + strconv.Itoa(event)))
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// entryOf returns how many of the calls go into the next entry.
func entryOf(d *fsm.Directory, calls []cluster.Call) (n int) {
	bytes, work := 0, 0
	for n < len(calls) && n < cluster.MaxCallsPerProposal {
		bytes += len(calls[n].Command.(fsm.AcceptEvent).Payload)
		work += d.ExtraWork(calls[n].Command)
		if n > 0 && (bytes > maxIngressBytes || work > fsm.MaxEntryWork) {
			break
		}
		n++
	}
	return n
}

// lastInstant is the end of what RFC 3339 can write.
var lastInstant = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC)

// occurredMs is when an event occurred. It is 0 if the provider did not send a possible time.
func occurredMs(at time.Time) int64 {
	if at.Before(time.UnixMilli(0)) || !at.Before(lastInstant) {
		return 0
	}
	return at.UnixMilli()
}

// problemOfWebhook says why an adapter did not accept a request. It never says which part of a signature is wrong.
func (req *request) problemOfWebhook(s *fsm.Source, err error) *problem.Problem {
	switch {
	case errors.Is(err, webhook.ErrInvalidSignature):
		req.api.metrics.unsigned.WithLabelValues(providerLabel(s.Provider)).Inc()
		req.api.invalidSignatures.Add(1)
		return problem.InvalidSignature.New("the signature fits no secret of the source, or it is too old; nothing was accepted")
	case errors.Is(err, webhook.ErrUnreadable):
		return problem.UnreadableWebhook.New("%s; nothing was accepted", adapterWords(err))
	}
	req.NoteCause(err)
	switch {
	case errors.Is(err, webhook.ErrUnavailable):
		return problem.VerifierUnavailable.New("the provider's certificate could not be fetched; nothing was accepted")
	case errors.Is(err, webhook.ErrNotConfigured):
		return problem.SourceNotReady.New("%s; nothing was accepted", adapterWords(err))
	default:
		return problem.Internal.New("the request failed inside the node; its log tells more")
	}
}

// providerLabel is a provider's name in the metrics. Names that no provider has share one label.
func providerLabel(name string) string {
	if p, known := webhook.ProviderNamed(name); known {
		return p.Name
	}
	return "other"
}

// adapterWords is the text of an adapter's error, without the names of packages.
func adapterWords(err error) string {
	return strings.ReplaceAll(strings.TrimPrefix(err.Error(), "webhook: "), ": jsontext: ", ": ")
}

// problemOfEvent says why an event was not accepted. It is nil if the event was accepted, now or before.
func (req *request) problemOfEvent(s *fsm.Source, r *fsm.Result) *problem.Problem {
	switch r.Outcome {
	case fsm.EventAccepted, fsm.EventDuplicate:
		return nil
	case fsm.StorageFull, fsm.StoredBytesExceeded:
		return req.problemOfRoom(s, r)
	case fsm.UsageLimitExceeded:
		p := problem.OfResult(r, req.Now())
		p.Meter = "events"
		p.Detail = "the tenant's limit of " + strconv.FormatInt(r.Limit, 10) + " events per month is used up"
		return p
	case fsm.Conflict:
		return problem.Busy.New("the filters of the source keep changing; send the webhook again")
	case fsm.NotFound:
		return problem.NotFound.New("the source %q of %q is gone", s.Name, s.Provider)
	default:
		return problem.OfResult(r, req.Now())
	}
}

// once reads a parameter that may be given once.
func once(dst *string, name, value string, limit int) *problem.Problem {
	if *dst != "" {
		return problem.InvalidField.New("%s is given twice", name)
	}
	if fault := codec.TextFault(value, limit); fault != "" {
		return problem.InvalidField.New("%s %s", name, fault)
	}
	*dst = value
	return nil
}
