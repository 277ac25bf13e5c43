package gatewayapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
)

// maxSourceTries bounds how often a change is tried while other requests change the same source.
const maxSourceTries = 4

// listProviders lists the providers, with what they call the things that a source needs.
func listProviders(context.Context, *request, struct{}) (*types.ProviderList, error) {
	list := &types.ProviderList{DefaultRetryDelaysSeconds: delivery.DefaultSchedule()}
	for _, p := range webhook.Providers() {
		list.Providers = append(list.Providers, types.Provider{
			Name: p.Name, Title: p.Title, NeedsSecret: p.NeedsSecret, SecretName: p.SecretName, SecretHint: p.SecretHint, SecretPlace: p.SecretAt,
			AddressFirst: p.AddressFirst, AddressPlace: p.AddressAt, SignsAddress: p.NeedsURL,
			CanTest: p.CanTest(), CanSimulate: p.CanSimulate(), Documentation: p.Documentation,
		})
	}
	return list, nil
}

// listSources lists the sources of a tenant.
func listSources(ctx context.Context, req *request, in types.SourceQuery) (*types.SourceList, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	sources := slices.DeleteFunc(slices.Clone(req.Node().Directory().Sources(t.ID)), func(s *fsm.Source) bool { return s.Parent != "" })
	list, err := req.sourcesOf(ctx, t, in.Buckets, sources...)
	return &types.SourceList{Sources: list}, err
}

// showSource shows a source.
func showSource(ctx context.Context, req *request, in types.SourceQuery) (*types.Source, error) {
	t, s, err := req.source(ctx)
	if err != nil {
		return nil, err
	}
	list, err := req.sourcesOf(ctx, t, in.Buckets, s)
	if err != nil {
		return nil, err
	}
	return &list[0], nil
}

// sourcesOf returns sources of a tenant, with histograms if buckets is not 0. It counts the tenant's events once for all of them.
func (req *request) sourcesOf(ctx context.Context, t *fsm.Tenant, buckets int64, sources ...*fsm.Source) (list []types.Source, err error) {
	for _, s := range sources {
		list = append(list, *req.sourceOf(s))
	}
	if buckets == 0 {
		return list, nil
	}
	if err := req.TakeListing(t); err != nil {
		return nil, err
	}
	const daySeconds = 24 * 60 * 60
	q := fsm.EventQuery{Tenant: t.ID, BySource: true, Buckets: int(buckets), BucketMs: daySeconds / buckets * 1_000}
	nowMs := req.Now().UnixMilli()
	q.FromMs = (nowMs/q.BucketMs + 1 - buckets) * q.BucketMs // round times, so that an event stays in its bucket
	if buckets == 1 {
		q.FromMs = nowMs - q.BucketMs
	}
	counts, err := pipeline.FromLeader(ctx, &req.Caller, func() ([]fsm.EventCount, error) { return req.Node().CountEvents(ctx, q) })
	if err != nil {
		return nil, err
	}
	bySource := make(map[fsm.SourceID][]fsm.EventCount)
	for _, c := range counts {
		bySource[c.Source] = append(bySource[c.Source], c)
	}
	for i, s := range sources {
		var own []fsm.EventCount
		for _, destination := range req.Node().Directory().Destinations(s) {
			own = append(own, bySource[destination.ID]...)
			if j := slices.IndexFunc(list[i].Destinations, func(d types.Destination) bool { return d.Name == destination.DestinationName() }); j >= 0 {
				list[i].Destinations[j].Histogram = histogramOf(bySource[destination.ID], &q)
			}
		}
		list[i].Histogram = histogramOf(own, &q)
	}
	return list, nil
}

// testSource sends a test event, signed with the source's secret as the provider would sign it. Its type is syllecta.test, and
// message.syllecta.test for Twilio. It is verified, stored and delivered like any other, to every destination whatever its
// eventTypes and filter. It cannot show that the provider has the same secret.
func testSource(ctx context.Context, req *request, _ struct{}) (*types.TestEvent, error) {
	t, s, err := req.source(ctx)
	if err != nil {
		return nil, err
	}
	if s.Provider == fsm.OwnProvider {
		return nil, problem.Conflict.New("the source of %s receives no webhooks; nothing was sent", s.Provider)
	}
	adapter, _, p := req.openSource(t, s)
	if p != nil {
		return nil, p
	}
	signed, err := webhook.TestRequest(adapter, "test_"+req.ID(), req.CalledURL(), req.Now())
	switch {
	case errors.Is(err, webhook.ErrCannotSign):
		return nil, problem.Conflict.New("%s signs with a private key, so only the provider can send a test; nothing was sent", s.Provider)
	case len(s.Secrets) == 0:
		return nil, problem.Conflict.New("the source has no secret to sign with: add the provider's; nothing was sent")
	case err != nil:
		return nil, req.problemOfWebhook(s, err)
	}
	in := &ingress{tenant: t, source: s, request: signed, kept: keptFields(signed.Header), synthetic: true, seed: req.ID()}
	got, err := pipeline.FromLeader(ctx, &req.Caller, func() (receivedEvents, error) { return req.receiveEvents(ctx, in) })
	if err != nil {
		return nil, err
	}
	return &types.TestEvent{OK: true, EventID: simulatedEventOf(&got.receipt.Events[0], &got.results[0]).ID}, nil
}

// createSource creates a source. The response is the only one with the secret that signs its deliveries.
func createSource(ctx context.Context, req *request, in types.NewSource) (*types.Source, error) {
	src, p := sourceFrom(&in)
	if p == nil {
		p = req.checkDestination(&in.SourceSettings)
	}
	if p != nil {
		return nil, p
	}
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	if p := req.checkSenderLevel(src); p != nil {
		return nil, p
	}
	req.defaultDedupe(src)
	if req.Node().Directory().SourceNamed(t.ID, src.Provider, src.Name) != nil {
		return nil, sourceExists() // before the tenant gets a data key for nothing
	}
	s, signingSecret, err := req.addSource(ctx, t, src, &in, sourceRefusal)
	if err != nil {
		return nil, err
	}
	out := req.sourceOf(s)
	out.SigningSecret = signingSecret
	return out, nil
}

// addSource gives a new source or destination its secrets, and stores it.
func (req *request) addSource(ctx context.Context, t *fsm.Tenant, src *fsm.Source, in *types.NewSource,
	refusal func(*fsm.Result) *problem.Problem,
) (*fsm.Source, string, error) {
	key, err := req.dataKeyOrNew(ctx, t)
	if err != nil {
		return nil, "", err
	}
	src.Tenant = t.ID
	if p := req.setHeaders(src, in.Headers); p != nil {
		return nil, "", p
	}
	for _, secret := range in.Secrets {
		src.Secrets = append(src.Secrets, sealSecret(key, src.PublicID, secret))
	}
	signingSecret := NewSigningSecret()
	src.SigningSecret = key.Seal(signingPurpose(src.PublicID), []byte(signingSecret))
	put := fsm.PutSource{Source: *src}
	if p := req.checkPut(&put); p != nil {
		return nil, "", p
	}
	r, err := req.Commit(ctx, put, refusal)
	if err != nil {
		return nil, "", err
	}
	return r.Source, signingSecret, nil
}

// updateSource changes a source.
func updateSource(ctx context.Context, req *request, in types.SourceChange) (*types.Source, error) {
	s, cleared, err := req.changeSettings(ctx, &in, in.Enabled != nil)
	if err != nil {
		return nil, err
	}
	out := req.sourceOf(s)
	out.ClearedHeaders = cleared
	return out, nil
}

// changeSettings changes the source or destination in the path. With all, a source's other destinations are disabled or enabled with it.
// cleared is that of applySettings.
func (req *request) changeSettings(ctx context.Context, in *types.SourceChange, all bool) (s *fsm.Source, cleared []string, err error) {
	if p := req.checkDestination(&in.SourceSettings); p != nil {
		return nil, nil, p
	}
	s, err = req.changeSource(ctx, func(next *fsm.PutSource) *problem.Problem {
		next.AllDestinations = all && len(req.Node().Directory().Destinations(&next.Source)) > 1
		cleared = applySettings(&next.Source, &in.SourceSettings)
		if p := req.setHeaders(&next.Source, in.Headers); p != nil {
			return p
		}
		if in.Options == nil {
			return nil
		}
		return req.checkNewOptions(&next.Source)
	})
	return s, cleared, err
}

// deleteSource deletes a source with all its destinations. Its events stay, so none of them may wait for a delivery.
func deleteSource(ctx context.Context, req *request, _ struct{}) (*types.Done, error) {
	_, s, err := req.source(ctx)
	if err != nil {
		return nil, err
	}
	return req.removeSource(ctx, s, "source", "")
}

// removeSource deletes a source or a further destination; kind says which. otherwise ends the advice about waiting events.
func (req *request) removeSource(ctx context.Context, s *fsm.Source, kind, otherwise string) (*types.Done, error) {
	_, err := req.Commit(ctx, fsm.DeleteSource{Tenant: s.Tenant, PublicID: s.PublicID}, func(r *fsm.Result) *problem.Problem {
		if r.Outcome == fsm.Conflict {
			return problem.Conflict.New("events of the %s wait to be delivered, %d of them; have them delivered, or ignore them, first%s",
				kind, r.Count, otherwise)
		}
		return sourceRefusal(r)
	})
	if err != nil {
		return nil, err
	}
	return &types.Done{OK: true}, nil
}

// addSourceSecret adds a secret of the provider's.
func addSourceSecret(ctx context.Context, req *request, in types.NewSourceSecret) (*types.SourceSecret, error) {
	s, err := req.changeSource(ctx, func(next *fsm.PutSource) *problem.Problem {
		s := &next.Source
		if len(s.Secrets) >= fsm.MaxSourceSecrets {
			return problem.AtLimit(fsm.MaxSourceSecrets, "the source's secrets have reached their limit of %d; remove one first",
				fsm.MaxSourceSecrets)
		}
		if p := takeSecret(s, &in.Secret, "secret"); p != nil {
			return p
		}
		key, p := req.dataKey(s.Tenant)
		if p == nil {
			s.Secrets = append(s.Secrets, sealSecret(key, s.PublicID, in.Secret))
		}
		return p
	})
	if err != nil {
		return nil, err
	}
	secret := req.secretOf(s, &s.Secrets[len(s.Secrets)-1])
	return &secret, nil
}

// removeSourceSecret removes a provider's secret. A source without any accepts no webhooks.
func removeSourceSecret(ctx context.Context, req *request, _ struct{}) (*types.Done, error) {
	id := req.Param("secret")
	_, err := req.changeSource(ctx, func(next *fsm.PutSource) *problem.Problem {
		i := slices.IndexFunc(next.Source.Secrets, func(s fsm.SourceSecret) bool { return s.PublicID == id })
		if i < 0 {
			return problem.NotFound.New("the source has no secret with that id")
		}
		next.Source.Secrets = slices.Delete(next.Source.Secrets, i, i+1)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &types.Done{OK: true}, nil
}

// rollSigningSecret replaces the secret that signs deliveries. The previous one signs them, too, for a while.
func rollSigningSecret(ctx context.Context, req *request, in types.SigningSecretRoll) (*types.Source, error) {
	s, signingSecret, err := req.rollSecret(ctx, in)
	if err != nil {
		return nil, err
	}
	out := req.sourceOf(s)
	out.SigningSecret = signingSecret
	return out, nil
}

// rollSecret gives the source or destination in the path a new signing secret, and returns both.
func (req *request) rollSecret(ctx context.Context, in types.SigningSecretRoll) (*fsm.Source, string, error) {
	signingSecret := NewSigningSecret()
	s, err := req.changeSource(ctx, func(next *fsm.PutSource) *problem.Problem {
		key, p := req.dataKey(next.Source.Tenant)
		if p == nil {
			next.Source.SigningSecret = key.Seal(signingPurpose(next.Source.PublicID), []byte(signingSecret))
			next.OverlapMs = overlapMs(in.OverlapSeconds)
		}
		return p
	})
	return s, signingSecret, err
}

// overlapMs is for how long a replaced signing secret signs, too.
func overlapMs(seconds *int64) int64 {
	if seconds == nil {
		return fsm.DefaultSigningOverlapMs
	}
	return *seconds * 1_000
}

// source returns the source in the path, or its destination if the path names one, and the tenant. A source of another tenant is
// as absent as one that does not exist.
func (req *request) source(ctx context.Context) (*fsm.Tenant, *fsm.Source, error) {
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, nil, err
	}
	s := req.Node().Directory().Source(t.ID, req.Param("source")) // only an id that exists reaches the log
	if s == nil || s.Parent != "" {
		return nil, nil, noSuchSource()
	}
	if name := req.Param("destination"); name != "" {
		if s = req.Node().Directory().Destination(s, name); s == nil {
			return nil, nil, problem.NotFound.New("the source has no destination of that name")
		}
	}
	return t, s, nil
}

// changeSource changes the source in the path as edit does to a copy. If another request changes the source meanwhile, edit
// gets a new copy.
func (req *request) changeSource(ctx context.Context, edit func(*fsm.PutSource) *problem.Problem) (*fsm.Source, error) {
	for range maxSourceTries {
		_, s, err := req.source(ctx)
		if err != nil {
			return nil, err
		}
		next := fsm.PutSource{Source: *s, IfRevision: s.Revision}
		next.Source.Secrets = slices.Clone(s.Secrets)
		if p := edit(&next); p != nil {
			return nil, p
		}
		if p := req.checkPut(&next); p != nil {
			return nil, p
		}
		r, err := req.Commit(ctx, next, func(r *fsm.Result) *problem.Problem {
			if r.Outcome == fsm.Conflict { // of the revisions: provider and name never change
				return nil
			}
			return sourceRefusal(r)
		})
		if err != nil {
			return nil, err
		}
		if r.Outcome == fsm.OK {
			return r.Source, nil
		}
	}
	return nil, problem.Busy.New("other requests keep changing the source; nothing was changed")
}

func newSource(provider, name string) *fsm.Source {
	src := &fsm.Source{PublicID: apikey.NewPublicID("src_"), Name: cmp.Or(name, fsm.DefaultSourceName), DedupeWindowMs: fsm.DefaultDedupeWindowMs}
	src.Provider, _ = providerName(provider)
	return src
}

// sourceFrom checks a new source, and returns it without its tenant and its secrets.
func sourceFrom(in *types.NewSource) (*fsm.Source, *problem.Problem) {
	src := newSource(in.Provider, in.Name)
	applySettings(src, &in.SourceSettings)
	if src.Provider == fsm.OwnProvider {
		switch { // nobody sends the cluster's own events, so there is nothing to verify
		case src.Name != fsm.DefaultSourceName:
			return nil, problem.InvalidField.New("name: the source of %s is called %s", fsm.OwnProvider, fsm.DefaultSourceName)
		case len(in.Secrets) > 0:
			return nil, problem.InvalidField.New("secrets are not taken: %s has none", fsm.OwnProvider)
		case in.Options != nil:
			return nil, problem.InvalidField.New("options are not taken: %s has none", fsm.OwnProvider)
		}
		return src, nil
	}
	if _, known := webhook.ProviderNamed(src.Provider); !known {
		return nil, problem.InvalidField.New("provider is none of %s, %s", strings.Join(providerNames(), ", "), fsm.OwnProvider)
	}
	if p := checkOptions(src); p != nil {
		return nil, p
	}
	for i := range in.Secrets {
		if p := takeSecret(src, &in.Secrets[i], fmt.Sprintf("secrets[%d]", i)); p != nil {
			return nil, p
		}
	}
	return src, nil
}

// checkCallback refuses a destination to which the node must not deliver.
func (req *request) checkCallback(url *string) *problem.Problem {
	if req.api.CheckCallback == nil || url == nil || *url == "" {
		return nil
	}
	if err := req.api.CheckCallback(*url); err != nil {
		return problem.InvalidField.New("callbackUrl is not allowed: %s", err)
	}
	return nil
}

// checkOptions refuses options that the provider does not have.
func checkOptions(s *fsm.Source) *problem.Problem {
	src, err := checkedSource(s)
	if err == nil {
		err = src.ValidateSettings()
	}
	if err != nil {
		return problem.InvalidField.New("options: %s", sourceFault(err))
	}
	return nil
}

// checkSecret refuses a secret that cannot be one of the provider's. The problem contains no part of it.
func checkSecret(s *fsm.Source, secret, name string) *problem.Problem {
	if p, _ := webhook.ProviderNamed(s.Provider); !p.NeedsSecret {
		return problem.InvalidField.New("%s is not taken: %s has none", name, s.Provider)
	}
	src, err := checkedSource(s, secret)
	if err == nil {
		err = src.Validate()
	}
	if err != nil {
		return problem.InvalidField.New("%s %s", name, strings.TrimPrefix(sourceFault(err), "secret 1: "))
	}
	return nil
}

// checkNewOptions refuses options that the provider does not have, or that the source's secrets do not fit.
func (req *request) checkNewOptions(s *fsm.Source) *problem.Problem {
	if p := cmp.Or(checkOptions(s), req.checkSenderLevel(s)); p != nil || len(s.Secrets) == 0 {
		return p
	}
	secrets, p := req.openSecrets(s)
	if p != nil {
		return p
	}
	for i, secret := range secrets {
		if p := checkSecret(s, secret, "options do not fit the secret "+s.Secrets[i].PublicID+", which"); p != nil {
			return p
		}
	}
	return nil
}

// checkSenderLevel refuses a provider or an option while a node that does not know it can become the leader.
func (req *request) checkSenderLevel(s *fsm.Source) *problem.Problem {
	src, _ := checkedSource(s) // checkOptions reports the error
	if part := src.NeedsLevel5(); part != "" && !req.Node().Directory().HasLevel(fsm.Level5) {
		return problem.UpgradePending.New("%s needs feature level %d: upgrade all nodes first; nothing was changed", part, fsm.Level5)
	}
	return nil
}

// checkedSource returns a source that can be validated. It verifies nothing, because it has no certificates.
func checkedSource(s *fsm.Source, secrets ...string) (webhook.Source, error) {
	src, err := webhook.NewSource(s.Provider, s.Options, secrets)
	src.Certificates = func(string) ([]*x509.Certificate, error) { return nil, webhook.ErrUnavailable }
	return src, err
}

// sourceFault is what is wrong with a source, without the words that all such errors begin with.
func sourceFault(err error) string {
	return strings.TrimPrefix(err.Error(), webhook.ErrNotConfigured.Error()+": ")
}

func providerNames() (names []string) {
	for _, p := range webhook.Providers() {
		names = append(names, p.Name)
	}
	return names
}

func noSuchSource() *problem.Problem {
	return problem.NotFound.New("the tenant has no source with that id")
}

func sourceExists() *problem.Problem {
	return problem.Conflict.New("the tenant has a source of that provider and name already")
}

// sourceRefusal says why a source was not created, changed or deleted.
func sourceRefusal(r *fsm.Result) *problem.Problem {
	switch {
	case r.Outcome == fsm.OK:
		return nil
	case r.Outcome == fsm.NotFound:
		return noSuchSource()
	case r.Outcome == fsm.Conflict:
		return sourceExists()
	case r.Outcome == fsm.LimitReached && r.Source != nil:
		return problem.AtLimit(r.Limit, "the signing secret was rolled before, and the previous one is good until %s: wait until then, "+
			"or roll with overlapSeconds 0, which ends that and the present one at once; nothing was changed",
			time.UnixMilli(r.ResetAtMs).UTC().Format(codec.Instant))
	case r.Outcome == fsm.LimitReached:
		return problem.AtLimit(r.Limit, "the tenant's sources have reached their limit of %d", r.Limit)
	default:
		return problem.Internal.New("the command had an outcome that does not belong to it")
	}
}

// sourceOf returns a source as the leader shows it.
func (req *request) sourceOf(s *fsm.Source) *types.Source {
	dir := req.Node().Directory()
	out := req.destinationOf(s, "").AsSource() // a source holds its first destination
	out.ID = s.PublicID
	out.Provider = s.Provider
	out.Name = s.Name
	out.OrderBy = s.OrderBy
	out.Raw = s.Raw
	out.Dedupe = s.Dedupe.String()
	out.DedupeWindowSeconds = s.DedupeWindowMs / 1_000
	out.Intake = req.intakeOf(s)
	if all := dir.Destinations(s); len(all) > 1 {
		out.Destinations = req.destinationsOf(all)
		if anyEnabled(all) {
			out.Enabled, out.DisabledReason, out.DisabledAt = true, "", types.Time{}
		}
	}
	out.Options = optionsOf(s)
	for i := range s.Secrets {
		out.Secrets = append(out.Secrets, req.secretOf(s, &s.Secrets[i]))
	}
	if s.Provider != fsm.OwnProvider {
		out.IngressPath = "/v1/t/" + dir.Tenant(s.Tenant).Slug + "/webhooks/" + s.Provider
		if s.Name != fsm.DefaultSourceName {
			out.IngressPath += "?source=" + s.Name
		}
		if public := req.api.pipeline.Config().PublicURL; public != nil {
			out.IngressURL = public.String() + out.IngressPath
		}
	}
	return out
}

func optionsOf(s *fsm.Source) (options types.SourceOptions) {
	if len(s.Options) > 0 {
		if err := json.Unmarshal(s.Options, &options); err != nil {
			panic(fmt.Sprintf("api: the stored options of %s: %v", s.PublicID, err)) // they were checked before they were stored
		}
	}
	return options
}

func (req *request) deliveryOf(s *fsm.Source) types.SourceDelivery {
	d := req.api.Destination(s)
	queued, dueMs := req.Node().SourceQueue(s.ID)
	room, _ := req.Node().SourceRoom(s.ID, 0) // only its rates depend on the time
	out := types.SourceDelivery{Breaker: d.Breaker, InFlight: d.InFlight, Queued: queued, Failed: room.Failed, FailingSince: types.TimeOf(d.FailingSinceMs)}
	if d.PausedBy != "" {
		out.PausedUntil, out.PausedBy = types.TimeOf(req.Node().Directory().WallMs(d.PausedUntilMs)), d.PausedBy
	}
	if dueMs != 0 {
		out.NextAttemptAt = types.TimeOf(req.Node().Directory().WallMs(max(dueMs, d.PausedUntilMs)))
	}
	if d.FailingSinceMs != 0 {
		last := attemptOf(&d.LastFailure)
		out.LastFailure = &last
	}
	return out
}
