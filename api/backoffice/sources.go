package backoffice

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

// A quota is near, however little of it is used, if one large event or an outage of a day would reach it.
const nearQuotaBytes, nearQuotaSeconds = 1 << 20, 24 * 60 * 60

// sourcesPage shows the list of sources, the providers, the form for a new source, or one source.
type sourcesPage struct {
	List      *sourceList
	Providers *providerChoice
	Form      *sourceForm
	Source    *openSource
}

type sourceList struct {
	Says string
	Rows []sourceRow
	// MayKeep is set if the visitor may change the payload policy, and Saved if that has just happened.
	MayKeep, Saved bool
}

// sourceRow is a source, and how its deliveries go.
type sourceRow struct {
	*types.Source
	Title, Path string
	State       state
	// Says is the sentence of the source's page, and Note its short form in the list.
	Says, Note string
	// To is the destination without the parts that may have a secret.
	To        string
	Delivered string
	Processed int64       // in the last 24 hours
	Chart     *eventChart // nil without events
}

// openSource is a source, or one of its several destinations. The page of a source with one destination is that destination's, too.
type openSource struct {
	sourceRow
	providers *types.ProviderList
	Zone      *time.Location
	// Home is the source's page, and HomeTitle its name. Path is where the paths of the actions begin.
	Home, HomeTitle string
	// Destination is the name of a destination. It is "" for a source.
	Destination string
	// Replay leads to the question whether to replay its dead letters, and Ignore to that about its backlog.
	Replay, Ignore string
	// ReplayTo leads to the question whether to send it the last week's webhooks. Lacks says how many, or is "" if that is unknown.
	ReplayTo, Lacks string
	// ReplaysAll says that ReplayTo also sends the webhooks that the destination has, because the cluster cannot leave them out yet.
	ReplaysAll bool
	// PausedUntil and PauseCause are "" unless the destination is paused.
	PausedUntil, PauseCause string
	// Recent are its latest events.
	Recent []eventRow
	// filter selects its events.
	filter url.Values
	// Several are the destinations of a source that has more than one.
	Several []*openSource
	// From is the provider. It is zero for the source of the cluster's own events.
	From    types.Provider
	Address string
	// Events is the list of its events, or "" if the visitor may not read them.
	Events                          string
	Since, LastFailure, NextAttempt string
	Schedule, GivenUp, DedupeWindow string
	// Accepted is when the provider's latest webhook was accepted, or "".
	Accepted string
	// PayloadAge is how far back the payloads of delivered events reach, or "".
	PayloadAge string
	Refusals   []refusalRow
	// RoomBytes is what is left for undelivered events, or "" while the quota is far. RoomLasts is for how long, or "".
	RoomBytes, RoomLasts string
	// Added is set on the page that has created the source.
	Added bool
	// Rolled is set if a form asked for a new signing secret, and there was a newer one already.
	Rolled bool
	// Cleared is set if a new URL has just cleared the headers.
	Cleared bool
	// TestID is the test event that was just sent. Test is nil if the visitor may not read it.
	TestID string
	Test   *openEvent
}

// refusalRow is a reason for which requests were refused.
type refusalRow struct {
	types.Refusal
	Last string
}

// listSources shows GET /v1/sources. Without any, it offers the providers.
func listSources(ctx context.Context, v *visit) (page, error) {
	list, err := v.api.Sources(ctx, types.SourceQuery{Buckets: 24})
	if err != nil {
		return nil, err
	}
	if len(list.Sources) == 0 {
		v.Live = 0
		return newSource(ctx, v)
	}
	l := &sourceList{MayKeep: v.allows("admin:tenant"), Saved: v.r.URL.Query().Has("saved")}
	var failing, stopped int
	for i := range list.Sources {
		row := v.sourceRow(&list.Sources[i], sparkHeight)
		switch row.State.Class {
		case "bad":
			failing++
		case "warn":
			stopped++
		}
		l.Rows = append(l.Rows, row)
	}
	slices.SortFunc(l.Rows, func(a, b sourceRow) int { return cmp.Compare(a.Title, b.Title) })
	l.Says, v.LiveURL = saySources(failing, stopped, len(l.Rows)), v.Path("sources")
	return sourcesPage{List: l}, nil
}

// keepPayloads changes the tenant's payload policy.
func keepPayloads(ctx context.Context, v *visit) (page, error) {
	_, err := v.api.UpdateTenant(ctx, types.TenantChange{PayloadPolicy: new(v.r.PostFormValue("policy"))})
	return redirect(v.Path("sources") + "?saved#payloads"), err
}

// sourceRow judges a source. height is that of its bars.
func (v *visit) sourceRow(s *types.Source, height int) sourceRow {
	row := sourceRow{Source: s, Title: sourceName(s.Provider, s.Name), Path: v.Path("sources", s.ID), Delivered: "–"}
	if to, err := url.Parse(s.CallbackURL); err == nil {
		row.To = to.Host + to.Path
	}
	if n := len(s.Destinations); n > 0 {
		row.To = words.Number(int64(n)) + " destinations"
	}
	failing, off := failingDestinations(s), s.DisabledDestinations()
	var all, delivered, failed int64
	if s.Histogram != nil {
		for _, b := range s.Histogram.Buckets {
			all, delivered, failed = all+allOf(&b), delivered+b.Processed, failed+b.DeliveryFailed
		}
	}
	if row.Processed = delivered; all > 0 {
		bars := *s.Histogram
		if s.Enabled && s.Delivery.LastFailure != nil || len(failing) > 0 { // it takes days until an event is given up, so mark those that wait, too
			bars.Buckets = slices.Clone(bars.Buckets)
			for i := range bars.Buckets {
				b := &bars.Buckets[i]
				b.DeliveryFailed, b.Queued = b.DeliveryFailed+b.Queued, 0
			}
		}
		row.Chart, row.Delivered = v.chartOf(&bars, eventRanges[1], height), sayDelivered(delivered, all)
		row.Chart.Label = count(all, "event", "events") + " in 24 hours, " + words.Number(delivered) + " delivered"
	}
	switch d := &s.Delivery; {
	case v.Tenant.Status == "suspended":
		row.State, row.Says = state{"warn", "hold", "Suspended"}, "The tenant is suspended, so nothing is delivered."
	case s.Intake.Refusing != nil:
		r := s.Intake.Refusing
		row.State, row.Note = state{"bad", "no", "Refusing"}, words.Number(r.Count)+" refused: "+r.Text
		row.Says = count(r.Count, "webhook", "webhooks") + " refused, and none accepted since."
	case len(failing) > 0:
		first, who := v.sourceRow(failing[0].AsSource(), height), nameSome(failing[0].Name, len(failing))
		row.State, row.Says, row.Note = first.State, "Deliveries to "+who+" fail.", failing[0].Name+": "+first.Note
		if len(failing) > 1 {
			row.Note += ", and " + count(int64(len(failing)-1), "more fails", "more fail")
		}
	case len(off) > 0 && len(off) < len(s.Destinations):
		who := nameSome(off[0], len(off))
		row.State, row.Says, row.Note = state{"warn", "hold", "Partly off"}, "Events for "+who+" are held.", "off: "+who
	case !s.Enabled:
		row.State, row.Note = state{"warn", "hold", "Off"}, "since "+v.clock(s.DisabledAt)
		row.Says = "Off " + row.Note + ". Its events are held."
	case len(s.Secrets) == 0 && s.Options.WebhookID == "" && s.IngressPath != "":
		row.State, row.Says = state{"warn", "warn", "No secret"}, "It refuses all webhooks until it has a secret."
	case s.CallbackURL == "" && len(s.Destinations) == 0:
		row.State, row.Says = state{"warn", "skip", "No destination"}, "Its events are kept, and not delivered."
	case d.LastFailure != nil:
		lasts := strings.TrimSuffix(ago(max(0, v.b.cfg.Now().Sub(d.FailingSince.Time))), " ago")
		row.State, row.Says = state{"bad", "no", "Failing"}, "Nothing delivered for "+lasts+"."
		row.Note = sayResponse(d.LastFailure) + " for " + lasts
	case all == 0:
		row.State, row.Says = state{"idle", "wait", "Ready"}, "No event in the last 24 hours."
	default:
		row.State, row.Says = state{"ok", "ok", "Delivering"}, words.Number(delivered)+" of "+words.Number(all)+" delivered in 24 hours."
		if failed > 0 {
			row.Note = words.Number(failed) + " given up"
		}
	}
	return row
}

// showSource shows GET /v1/sources/:source or one of its destinations, and the story of the test event that the query names.
func showSource(ctx context.Context, v *visit) (page, error) {
	q := types.SourceQuery{Buckets: 48}
	if v.part() != "" {
		q.Buckets = 0 // counting reads all events
	}
	s, err := v.sourceInPath(ctx, q)
	if err != nil {
		return nil, err
	}
	s.Rolled = v.r.URL.Query().Has("rolled")
	s.Cleared = v.r.URL.Query().Has("cleared") && len(s.HeaderNames) == 0
	if s.Destination != "" && s.Events != "" {
		s.offerLastWeek(ctx, v)
	}
	if s.Several == nil && s.Events != "" && v.part() == "" {
		s.addRecent(ctx, v)
	}
	return sourcesPage{Source: s}, s.watch(ctx, v, v.r.URL.Query().Get("event"))
}

// sourceInPath returns the source in the path, or its destination if the path names one.
func (v *visit) sourceInPath(ctx context.Context, q types.SourceQuery) (*openSource, error) {
	s, err := v.api.Source(ctx, v.r.PathValue("source"), q)
	if err != nil {
		return nil, err
	}
	providers, err := v.api.Providers(ctx)
	if err != nil {
		return nil, err
	}
	o := v.openSource(s, providers)
	name := v.r.PathValue("destination")
	if name == "" || name == firstDestination && o.Several == nil && v.r.PathValue("action") == "" {
		return o, nil
	}
	if i := slices.IndexFunc(o.Several, func(d *openSource) bool { return d.Destination == name }); i >= 0 {
		return o.Several[i], nil
	}
	return nil, errNotFound
}

func (v *visit) openSource(s *types.Source, providers *types.ProviderList) *openSource {
	o := &openSource{
		sourceRow: v.sourceRow(s, chartHeight), From: providerNamed(providers, s.Provider), Address: v.b.origin(v.r) + s.IngressPath,
		DedupeWindow: types.Exactly(s.DedupeWindowSeconds), providers: providers, Zone: v.Zone, Home: v.Path("sources", s.ID),
	}
	o.linkEvents(v, url.Values{"provider": {s.Provider}, "source": {s.Name}})
	if a := s.Delivery.LastFailure; a != nil {
		o.Since, o.LastFailure = v.clock(s.Delivery.FailingSince), sayResponse(a)+" in "+words.Number(a.LatencyMs)+" ms, at "+v.clock(a.At)
	}
	if !s.Enabled {
		o.Since = v.clock(s.DisabledAt)
	}
	if r := s.Intake.Refusing; r != nil {
		o.Since = v.clock(r.FirstAt)
	}
	if at := s.Intake.OldestPayloadAt; !at.IsZero() {
		o.PayloadAge = types.Roughly(v.b.cfg.Now().Sub(at.Time))
	}
	if at := s.Intake.LastAcceptedAt; !at.IsZero() {
		o.Accepted = v.clock(at)
	}
	for _, r := range s.Intake.Refusals {
		o.Refusals = append(o.Refusals, refusalRow{r, v.clock(r.LastAt)})
	}
	if next := s.Delivery.NextAttemptAt; next.After(v.b.cfg.Now()) {
		o.NextAttempt = v.clock(next)
	}
	if until := s.Delivery.PausedUntil; !until.IsZero() {
		o.PausedUntil = v.clock(until)
		o.PauseCause = sayPauseCause(s.Delivery.PausedBy)
	}
	if r := s.Room; r != nil && (r.NearlyFull || r.Bytes < nearQuotaBytes || r.LastsSeconds != nil && *r.LastsSeconds < nearQuotaSeconds) {
		o.RoomBytes = words.Size(r.Bytes)
		if r.LastsSeconds != nil {
			o.RoomLasts = types.Roughly(time.Duration(*r.LastsSeconds) * time.Second)
		}
	}
	delays := s.RetryDelaysSeconds
	if len(delays) == 0 {
		delays = providers.DefaultRetryDelaysSeconds
	}
	o.Schedule, o.GivenUp = types.Exactly(delays...), sayGivenUp(delays)
	for i := range s.Destinations {
		o.Several = append(o.Several, v.openDestination(o, &s.Destinations[i]))
	}
	return o
}

// barRow is a bar of the chart, as a row of a table.
type barRow struct {
	From time.Time
	types.StatusCounts
}

// Bars returns the bars that have events.
func (s *openSource) Bars() (rows []barRow) {
	for i, b := range s.Histogram.Buckets {
		if allOf(&b) > 0 {
			rows = append(rows, barRow{s.Histogram.From.Add(time.Duration(int64(i)*s.Histogram.BucketSeconds) * time.Second), b})
		}
	}
	return rows
}

// providerNamed returns a provider, or the zero value.
func providerNamed(list *types.ProviderList, name string) types.Provider {
	if i := slices.IndexFunc(list.Providers, func(p types.Provider) bool { return p.Name == name }); i >= 0 {
		return list.Providers[i]
	}
	return types.Provider{}
}

// watch adds the story of a test event, unless id is "".
func (s *openSource) watch(ctx context.Context, v *visit, id string) (err error) {
	if s.TestID = id; id == "" {
		return nil
	}
	if s.Test, err = v.openEvent(ctx, id); client.CodeOf(err) == "forbidden" {
		return nil // the page names the scope
	}
	return err
}

// testSource sends a test event. A page that must stay, because it shows a signing secret, gets only the story.
func testSource(ctx context.Context, v *visit) (page, error) {
	s, err := v.sourceInPath(ctx, types.SourceQuery{})
	if err != nil {
		return nil, err
	}
	test, err := v.api.TestSource(ctx, s.ID)
	if err != nil {
		return nil, err
	}
	switch next := s.Path + "?event=" + test.EventID + "#test"; {
	case !v.inPlace():
		return redirect(next), nil
	case v.typed("stay") == "":
		v.w.Header().Set("HX-Redirect", next)
		return noContent{}, nil
	}
	if err := s.watch(ctx, v, test.EventID); err != nil {
		return nil, err
	}
	v.replace("#test", "live-test")
	return sourcesPage{Source: s}, nil
}

// enableSource turns a source or a destination on.
func enableSource(ctx context.Context, v *visit) (page, error) {
	return v.updateSource(ctx, types.SourceSettings{Enabled: new(true)})
}

// updateSource changes the source or destination in the path, and leads to its page.
func (v *visit) updateSource(ctx context.Context, settings types.SourceSettings) (page, error) {
	source, name := v.r.PathValue("source"), v.r.PathValue("destination")
	if name == "" {
		s, err := v.api.UpdateSource(ctx, source, types.SourceChange{SourceSettings: settings})
		if err != nil {
			return nil, err
		}
		return redirect(v.Path("sources", source) + clearedQuery(s.ClearedHeaders)), nil
	}
	d, err := v.api.UpdateDestination(ctx, source, name, types.DestinationChange{DestinationSettings: settings.OfDestination()})
	if err != nil {
		return nil, err
	}
	return redirect(v.Path("sources", source) + destinationPath(name) + clearedQuery(d.ClearedHeaders)), nil
}
