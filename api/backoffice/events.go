package backoffice

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

const (
	// listedEvents is how many events a page shows. A poll asks for twice as many, to count the new ones.
	listedEvents = 50
	// maxShownPayload is how many bytes of a payload a page shows.
	maxShownPayload = 64 << 10
	// statusMismatch selects the events of which a duplicate had another payload.
	statusMismatch = "payload_mismatch"
	// statusUnmatched selects the events that no destination took.
	statusUnmatched = "unmatched"
	// anyTime is the label of a list without a time range.
	anyTime = "Any time"
)

// eventsPage shows a list of events, an event, or both.
type eventsPage struct {
	// List is nil on the page of one event.
	List *eventList
	// Event is nil if none is open.
	Event *openEvent
}

// eventList is the list with its filters. All of them are in the query of its address.
type eventList struct {
	query                     url.Values
	Says                      string
	Range, Source, Type       pick
	Destination               pick // without choices unless a source has patterns or several destinations
	Tabs                      []choice
	Fresh, Newest, Zone, Next string // Fresh announces events that Newest would show
	Rows                      []eventRow
	Empty                     *noEvents
	// ID is what the visitor searches for, and Kept are the filters that the search keeps.
	ID   string
	Kept []choice
	// Replay leads to the question whether to replay all events of the tab. Its Path is "" if that is not possible.
	Replay choice
	// Replayed is what was just done.
	Replayed string
	// Ignore leads to the question whether to ignore all events of the tab, and Ignored says that this was just done.
	Ignore, Ignored string
	// ReplayTo has a question for each of the destinations, which are those of the selected sources that have several.
	ReplayTo     []choice
	destinations []string
	// Stopped is set if a replay has ended at its destination's quota.
	Stopped bool
	// Chart has a bar for each part of the time. It is nil without events.
	Chart *eventChart
	// History is the date of the oldest delivered or ignored event, or "".
	History string
	// Same is set if all rows have the same status.
	Same bool
}

// pick is a menu that changes one filter.
type pick struct {
	Name, Chosen string
	Choices      []choice
}

// choice is a link of a menu or a tab.
type choice struct {
	Name, Count, Path string
	Current           bool
}

type eventRow struct {
	ID, ProviderID, Time, Type, Source, Destination, Path string
	State                                                 state
	Attempts, Duplicates                                  int64
	Open                                                  bool
	// Last is the last response, and Next says when the next attempt is.
	Last, Next string
	// Found is set in a search. Its parts may show an event twice, so its rows have no id.
	Found bool
}

// noEvents says why the list is empty, and what leads on.
type noEvents struct {
	Text string
	// Sources are those that could have sent events.
	Sources []*openSource
	Ways    []choice
}

// state is how a page shows the status of something: by a sign and a word. Class is ok, idle, warn or bad.
type state struct{ Class, Icon, Word string }

var eventStates = map[string]state{
	"processed":       {"ok", "ok", "Delivered"},
	"queued":          {"idle", "wait", "Queued"},
	"held":            {"warn", "hold", "Held"},
	"delivery_failed": {"bad", "no", "Failed"},
	"ignored":         {"idle", "skip", "Ignored"},
	"cached":          {"idle", "again", "Duplicate"},
	statusMismatch:    {"idle", "again", "Duplicate with another payload"},
	statusUnmatched:   {"idle", "skip", "Matched nothing"},
}

func stateOf(e *types.Event) state {
	if e.Unmatched {
		return eventStates[statusUnmatched]
	}
	return eventStates[e.Status]
}

// eventRange is a time range of the list.
type eventRange struct {
	value, Label string
	// bucket is how long each bar of the chart lasts, and layout how its time is written.
	lasts, bucket time.Duration
	layout        string
}

var eventRanges = []eventRange{
	{"hour", "Last hour", time.Hour, 2 * time.Minute, "15:04"},
	{"", "Last 24 hours", 24 * time.Hour, 30 * time.Minute, "15:04"},
	{"week", "Last 7 days", 7 * 24 * time.Hour, 4 * time.Hour, "2 Jan"},
	{"month", "Last 30 days", 30 * 24 * time.Hour, 24 * time.Hour, "2 Jan"},
}

// eventTypes are the families of types that all providers share.
var eventTypes = []string{"payment.*", "order.*", "refund.*", "chargeback.*"}

// events shows GET /v1/events, and beside it the event that the query names.
func events(ctx context.Context, v *visit) (page, error) {
	var p eventsPage
	var err error
	query := v.r.URL.Query()
	if v.part() != "event" {
		if p.List, err = v.eventList(ctx, query); err != nil {
			return nil, err
		}
	}
	if id := query.Get("event"); id != "" && v.part() != "rows" {
		p.Event, err = v.openEvent(ctx, id)
	}
	return p, err
}

// event shows GET /v1/events/:event on a page of its own.
func event(ctx context.Context, v *visit) (page, error) {
	e, err := v.openEvent(ctx, v.r.PathValue("event"))
	return eventsPage{Event: e}, err
}

// eventList returns the list that a query selects.
func (v *visit) eventList(ctx context.Context, query url.Values) (*eventList, error) {
	filter, within := v.eventFilter(query)
	counted := v.part() != "rows" // counting reads more than a page does
	q := types.EventQuery{
		EventFilter: filter, Status: query.Get("status"), IDPrefix: trimKey(query.Get("id")), Cursor: query.Get("cursor"), Counts: &counted,
	}
	if counted {
		q.To = v.b.cfg.Now().Truncate(within.bucket).Add(within.bucket).UTC().Format(time.RFC3339)
		q.Buckets = int64(within.lasts/within.bucket) + 1
	}
	if q.IDPrefix != "" || q.Status == statusMismatch { // a source counts the latter among all its events
		q.To, q.Buckets = "", 0
		q.From, within.Label = "", anyTime // whoever has the id of an event looks for it, however old it is
	}
	l := &eventList{query: query, Zone: v.b.cfg.Now().In(v.Zone).Format("MST")}
	found, fresh, err := v.findEvents(ctx, q, query.Get("first"))
	if err != nil {
		return nil, err
	}
	if fresh > 0 {
		l.Fresh, l.Newest = sayNewEvents(fresh), l.with("event", query.Get("event"))
	}
	l.addRows(v, found)
	if !counted {
		return l, nil
	}
	var total types.EventCounts
	for _, c := range found.Counts {
		total.Queued += c.Queued
		total.Processed += c.Processed
		total.DeliveryFailed += c.DeliveryFailed
		total.Held += c.Held
		total.Ignored += c.Ignored
		total.Cached += cmp.Or(c.CachedWebhooks, c.Cached)
	}
	l.ID = q.IDPrefix
	if since := found.HistorySince; !since.IsZero() {
		l.History = since.In(v.Zone).Format("2 Jan 2006 15:04")
	}
	if found.Histogram != nil && allOf(&total.StatusCounts) > 0 {
		l.Chart = v.chartOf(found.Histogram, within, chartHeight)
	}
	l.addTabs(&total)
	l.addReplay(v)
	l.Says = sayEvents(total.DeliveryFailed, allOf(&total.StatusCounts), within.Label)
	if q.Status == statusMismatch {
		l.Says = "These came again with another payload. The first one counts."
	}
	if q.Status == statusUnmatched {
		l.Says = "No destination takes these events."
	}
	if q.IDPrefix != "" && found.Note != "" {
		l.Says += " Note: " + found.Note + "."
	}
	sources, err := v.api.Sources(ctx, types.SourceQuery{})
	if client.CodeOf(err) == "forbidden" {
		sources, err = nil, nil // the list works without the menu of sources
	}
	if err != nil {
		return nil, err
	}
	l.addFilters(within, sources)
	l.addChanges(v)
	if len(l.Rows) == 0 {
		providers, err := v.api.Providers(ctx)
		if err != nil {
			return nil, err
		}
		l.Empty = l.whyEmpty(v, within, sources, providers)
	}
	return l, nil
}

// eventFilter returns the events that a query selects, whatever their status.
func (v *visit) eventFilter(query url.Values) (types.EventFilter, eventRange) {
	within := eventRanges[1]
	if i := slices.IndexFunc(eventRanges, func(r eventRange) bool { return r.value == query.Get("last") }); i >= 0 {
		within = eventRanges[i]
	}
	return types.EventFilter{
		Provider: query.Get("provider"), Source: query.Get("source"), Destination: query.Get("destination"), Type: query.Get("type"),
		From: v.b.cfg.Now().Truncate(within.bucket).Add(-within.lasts).UTC().Format(time.RFC3339), // where a bar begins
	}, within
}

// findEvents returns a page of events. After the first visit, first is the newest event that the visitor sees: the page begins with
// it, and fresh is the number of newer ones.
func (v *visit) findEvents(ctx context.Context, q types.EventQuery, first string) (found *types.EventPage, fresh int, err error) {
	q.Limit = listedEvents
	if first == "" || q.Cursor != "" {
		found, err = v.api.Events(ctx, q)
		return found, 0, err
	}
	q.Limit *= 2
	if found, err = v.api.Events(ctx, q); err != nil {
		return nil, 0, err
	}
	for fresh < len(found.Events) && found.Events[fresh].EventID > first { // ids rise
		fresh++
	}
	if found.Events = found.Events[fresh:]; len(found.Events) >= listedEvents {
		found.Events = found.Events[:listedEvents]
		found.NextCursor = found.Events[listedEvents-1].EventID
		return found, fresh, nil
	}
	if found.NextCursor == "" {
		return found, fresh, nil
	}
	// So many are new that the rows which are shown are not among these.
	shown, err := v.api.Event(ctx, first, types.PayloadQuery{})
	if err != nil {
		return nil, 0, err
	}
	none := false
	q.Cursor, q.Limit, q.Counts, q.Buckets = first, listedEvents-1, &none, 0
	older, err := v.api.Events(ctx, q)
	if err != nil {
		return nil, 0, err
	}
	found.Events, found.NextCursor = append([]types.Event{*shown}, older.Events...), older.NextCursor
	return found, fresh, nil
}

// addRows adds the events. From now on, polls ask for these.
func (l *eventList) addRows(v *visit, found *types.EventPage) {
	open := l.query.Get("event")
	for i := range found.Events {
		row := v.eventRow(&found.Events[i])
		row.Open, row.Path = row.ID == open, l.with("cursor", l.query.Get("cursor"), "event", row.ID)+"#"+row.ID
		l.Rows = append(l.Rows, row)
	}
	l.Same = l.query.Get("status") != ""
	if found.NextCursor != "" {
		l.Next = l.with("cursor", found.NextCursor)
	}
	if len(l.Rows) > 0 {
		v.LiveURL = v.r.URL.Path + l.with("cursor", l.query.Get("cursor"), "event", open, "first", l.Rows[0].ID, "replayed", l.query.Get("replayed"),
			"ignored", l.query.Get("ignored"), "stopped", l.query.Get("stopped"))
	}
}

func (v *visit) eventRow(e *types.Event) eventRow {
	last, next := v.sayProgress(e)
	return eventRow{
		ID: e.EventID, ProviderID: e.ID, Time: v.clock(e.ReceivedAt), Type: typeOf(e), Source: sourceName(e.Provider, e.Source),
		Destination: e.Destination, State: stateOf(e), Attempts: e.Attempts, Duplicates: e.ReplayCount, Last: last, Next: next,
	}
}

// with returns the address of the list with other filters: names, each with its value. It begins with the newest events.
func (l *eventList) with(changes ...string) string {
	q := make(url.Values)
	for _, name := range []string{"last", "status", "provider", "source", "destination", "type", "id"} {
		q.Set(name, l.query.Get(name))
	}
	for i := 0; i < len(changes); i += 2 {
		q.Set(changes[i], changes[i+1])
	}
	for name := range q {
		if q.Get(name) == "" {
			q.Del(name)
		}
	}
	return "?" + q.Encode()
}

// addTabs adds a tab for each status.
func (l *eventList) addTabs(n *types.EventCounts) {
	for _, tab := range []struct {
		status, name string
		events       int64
	}{
		{"", "All", allOf(&n.StatusCounts)},
		{"processed", "Delivered", n.Processed},
		{"queued", "Queued", n.Queued},
		{"held", "Held", n.Held},
		{"delivery_failed", "Failed", n.DeliveryFailed},
		{"ignored", "Ignored", n.Ignored},
		{"cached", "Duplicates", n.Cached},
	} {
		l.Tabs = append(l.Tabs, choice{tab.name, words.Number(tab.events), l.with("status", tab.status), l.query.Get("status") == tab.status})
	}
	if l.query.Get("status") == statusMismatch {
		l.Tabs = append(l.Tabs, choice{Name: "Another payload", Path: l.with(), Current: true})
	}
	if l.query.Get("status") == statusUnmatched {
		l.Tabs = append(l.Tabs, choice{Name: "Matched nothing", Path: l.with(), Current: true})
	}
}

// addReplay offers to replay all events of the tab that is open, and says what was replayed before.
func (l *eventList) addReplay(v *visit) {
	status := l.query.Get("status")
	if (status == "delivery_failed" || status == "held" || status == "ignored" || status == statusUnmatched && l.Rows != nil) &&
		l.ID == "" && v.allows("webhooks:write") {
		for _, tab := range l.Tabs {
			if tab.Current && tab.Count != "0" {
				l.Replay = choice{Name: strings.TrimSpace("Replay all " + tab.Count), Path: v.Path("replays") + l.with()}
			}
		}
	}
	if n, err := strconv.ParseInt(l.query.Get("replayed"), 10, 64); err == nil {
		l.Replayed, l.Stopped = sayReplayed(n), l.query.Has("stopped")
	}
}

// addFilters adds the menus. sources is nil if the visitor may not see them.
func (l *eventList) addFilters(within eventRange, sources *types.SourceList) {
	l.Range = pick{Name: "Time", Chosen: within.Label}
	for _, r := range eventRanges {
		l.Range.Choices = append(l.Range.Choices, choice{Name: r.Label, Path: l.with("last", r.value), Current: r == within})
	}
	for _, name := range []string{"last", "status", "provider", "source", "destination", "type"} {
		if value := l.query.Get(name); value != "" {
			l.Kept = append(l.Kept, choice{Name: name, Path: value})
		}
	}
	kind := l.query.Get("type")
	l.Type = pick{Name: "Type", Chosen: cmp.Or(kind, "any"), Choices: []choice{{Name: "any", Path: l.with("type", ""), Current: kind == ""}}}
	for _, t := range eventTypes {
		l.Type.Choices = append(l.Type.Choices, choice{Name: t, Path: l.with("type", t), Current: kind == t})
	}
	if sources == nil {
		l.addDestinationFilter(nil)
		return
	}
	l.addDestinationFilter(sources.Sources)
	l.Source = pick{Name: "Source", Chosen: cmp.Or(l.sourceName(), "any")}
	l.Source.Choices = []choice{{Name: "any", Path: l.with("provider", "", "source", "", "destination", ""), Current: l.sourceName() == ""}}
	for _, s := range sources.Sources {
		name := sourceName(s.Provider, s.Name)
		l.Source.Choices = append(l.Source.Choices, choice{
			Name: name, Path: l.with("provider", s.Provider, "source", s.Name, "destination", ""), Current: name == l.sourceName(),
		})
	}
}

// typeOf returns the type that all providers share, or that of the provider.
func typeOf(e *types.Event) string { return cmp.Or(e.Type, e.ProviderRawType, "without a type") }

// sourceName returns the source that the filter names, or "".
func (l *eventList) sourceName() string {
	return sourceName(l.query.Get("provider"), l.query.Get("source"))
}

// way returns the source and the destination that the filter names, or "".
func (l *eventList) way() string {
	if name := l.query.Get("destination"); name != "" {
		return destinationName(cmp.Or(l.sourceName(), "any source"), name)
	}
	return l.sourceName()
}

// sourceName names a source as people do: stripe, or adyen / eu if it has a name of its own.
func sourceName(provider, name string) string {
	switch {
	case name == "" || name == "default":
		return provider
	case provider == "":
		return name
	default:
		return provider + " / " + name
	}
}

// whyEmpty says why the list has no rows. sources is nil if the visitor may not see them.
func (l *eventList) whyEmpty(v *visit, within eventRange, sources *types.SourceList, providers *types.ProviderList) *noEvents {
	if sources != nil && len(sources.Sources) == 0 {
		return &noEvents{
			Text: "No provider sends webhooks to this tenant yet. A source verifies them, drops duplicates and delivers the rest.",
			Ways: []choice{{Name: "Add a source", Path: v.Path("sources", "new")}},
		}
	}
	if l.ID != "" {
		return &noEvents{Text: "No event has an id that begins with " + l.ID + ", or the filters leave it out.", Ways: []choice{
			{Name: "All events", Path: "?"}, {Name: "Search the payloads", Path: v.Path("search") + queryOf("q", l.ID, "in", "payloads")},
		}}
	}
	status := eventStates[l.query.Get("status")].Word
	e := &noEvents{Text: sayNoEvents(status, l.way(), l.query.Get("type"), within.Label)}
	for _, filter := range []struct{ name, text string }{{"status", "Any status"}, {"type", "Any type"}, {"destination", "Any destination"}} {
		if l.query.Get(filter.name) != "" {
			e.Ways = append(e.Ways, choice{Name: filter.text, Path: l.with(filter.name, "")})
		}
	}
	if l.sourceName() != "" {
		e.Ways = append(e.Ways, choice{Name: "Any source", Path: l.with("provider", "", "source", "")})
	}
	if longest := eventRanges[len(eventRanges)-1]; within != longest && within.Label != anyTime {
		e.Ways = append(e.Ways, choice{Name: longest.Label, Path: l.with("last", longest.value)})
	}
	if sources != nil && status == "" && l.query.Get("type") == "" {
		for i := range sources.Sources {
			if s := v.openSource(&sources.Sources[i], providers); s.IngressPath != "" && (l.sourceName() == "" || l.sourceName() == s.Title) {
				e.Sources = append(e.Sources, s)
			}
		}
	}
	return e
}

// openEvent is an event with its story.
type openEvent struct {
	*types.Event
	// Path is the page of the event, and Close the list without it.
	Path, Close   string
	Name, From    string
	State         state
	Story         []step
	Others        []eventRow // of the same webhook, at other destinations
	Lines         []jsonLine // of the payload
	Cut           bool       // the payload is longer
	Occurred      string
	KeptUntil     string
	HeaderNames   []string
	PayloadAbsent string
	// Here is the page that shows the event now. Actions lead back to it.
	Here string
	// Verb is what the button for a replay says. NoReplay says why there can be none.
	Verb, NoReplay string
	// Pause says why the event's destination is paused, or is "".
	Pause string
	// Ignore leads to the question whether to ignore the event. It is "" if that is not possible.
	Ignore string
	// Forget does the same for the question whether to let the provider's next resend through, and Erase for erasing the event.
	Forget, Erase string
}

// step is a line of an event's story. Class is no, yes, re, end or "".
type step struct {
	at                            time.Time
	Class, ID, Time, Day          string
	Text, Bold, Note, Explanation string
}

func (v *visit) openEvent(ctx context.Context, id string) (*openEvent, error) {
	e, err := v.api.Event(ctx, id, types.PayloadQuery{})
	if err != nil {
		return nil, err
	}
	o := &openEvent{
		Event: e, Path: v.Path("events", e.EventID), Close: (&eventList{query: v.r.URL.Query()}).with("cursor", v.r.URL.Query().Get("cursor")),
		Name: typeOf(e), From: sourceName(e.Provider, e.Source), State: stateOf(e), Story: v.storyOf(e), Others: v.otherDestinations(ctx, e),
	}
	if !e.OccurredAt.IsZero() {
		o.Occurred = e.OccurredAt.In(v.Zone).Format("2 Jan 2006 15:04:05")
	}
	if !e.PayloadKeptUntil.IsZero() {
		o.KeptUntil = e.PayloadKeptUntil.In(v.Zone).Format("2 Jan 2006")
	}
	for name := range e.Headers {
		o.HeaderNames = append(o.HeaderNames, name)
	}
	slices.Sort(o.HeaderNames)
	if o.Here = o.Path; v.r.URL.Query().Get("event") != "" {
		l := eventList{query: v.r.URL.Query()}
		o.Here = v.r.URL.Path + l.with("cursor", l.query.Get("cursor"), "event", e.EventID)
	}
	o.Verb, o.NoReplay = "Replay", v.whyNotReplayed(e)
	if e.Status == "queued" {
		o.Verb = "Deliver now"
	}
	if e.PausedBy != "" {
		o.Verb = "Retry now"
		o.Pause = "The destination is paused, because " + sayPauseCause(e.PausedBy) + "."
	}
	if v.allows("webhooks:write") && e.Status != "processed" && e.Status != "ignored" {
		o.Ignore = o.Path + "/ignore?" + url.Values{"next": {o.Here}}.Encode()
	}
	if v.mayForget(e) {
		o.Forget = o.Path + "/forget?" + url.Values{"next": {o.Here}}.Encode()
	}
	if v.allows("webhooks:write") && !e.Erased {
		o.Erase = o.Path + "/erase?" + url.Values{"next": {o.Here}}.Encode()
	}
	if e.Erased {
		o.PayloadAbsent = "It was erased."
	} else if e.Payload == nil {
		o.PayloadAbsent = cmp.Or(e.PayloadError, "It is not stored any more.")
	}
	o.Lines, o.Cut = linesOf(e.Payload)
	return o, nil
}

// Header returns the values of a header.
func (o *openEvent) Header(name string) string { return strings.Join(o.Headers[name], ", ") }

// storyOf tells what happened to an event, the oldest first.
func (v *visit) storyOf(e *types.Event) []step {
	story := []step{{at: e.ReceivedAt.Time, Text: "Received from", Bold: sourceName(e.Provider, e.Source)}}
	for _, a := range e.AttemptLog {
		s := step{at: a.At.Time, Class: "no", ID: "attempt-" + words.Number(a.Number), Text: "Attempt " + words.Number(a.Number), Bold: sayResponse(&a.Attempt),
			Note: words.Number(a.LatencyMs) + " ms", Explanation: cmp.Or(a.Error, a.Answer)}
		if a.StatusCode/100 == 2 {
			s.Class = "yes"
		}
		if a.Replay != "" {
			s.Note += ", replayed"
		}
		story = append(story, s)
	}
	for _, d := range e.Duplicates {
		story = append(story, step{at: d.At.Time, Class: "re", Text: "Duplicate, not delivered again"})
	}
	if n := len(e.Duplicates); n > 0 && e.PayloadMismatch {
		story[len(story)-1].Note = "a duplicate had another payload"
	}
	slices.SortStableFunc(story, func(a, b step) int { return a.at.Compare(b.at) })
	if last := (step{at: e.SettledAt.Time, Class: "end", ID: "outcome", Text: sayOutcome(e)}); last.Text != "" {
		if e.Status == "queued" {
			last.at = e.NextAttemptAt.Time
		}
		story = append(story, last)
	}
	if e.Synthetic {
		story[0].Note = "simulated by Syllecta"
	}
	if e.Resent {
		story[0].Note = "a resend that was let through"
	}
	if e.Forgotten {
		story = append(story, step{Class: "re", Text: "One resend by the provider was allowed"})
	}
	day := v.b.cfg.Now().In(v.Zone).Format("2 Jan")
	for i := range story {
		s := &story[i]
		if s.at.IsZero() {
			continue
		}
		s.Time = s.at.In(v.Zone).Format(time.TimeOnly)
		if of := s.at.In(v.Zone).Format("2 Jan"); of != day {
			s.Day, day = of, of
		}
	}
	return story
}

// clock returns a time of today, or the day and the minute.
func (v *visit) clock(t types.Time) string {
	at, now := t.In(v.Zone), v.b.cfg.Now().In(v.Zone)
	if at.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return at.Format(time.TimeOnly)
	}
	return at.Format("2 Jan 15:04")
}

// jsonLine is a line of formatted JSON. Name is that of a field, with its colon.
type jsonLine struct{ Indent, Name, Value string }

var jsonField = regexp.MustCompile(`^( *)("(?:[^"\\]|\\.)*":)?(.*)$`)

// linesOf formats a payload. cut says that it is longer than a page shows.
func linesOf(payload json.RawMessage) (lines []jsonLine, cut bool) {
	if payload == nil {
		return nil, false
	}
	var out bytes.Buffer
	if json.Indent(&out, payload, "", "  ") != nil {
		return []jsonLine{{Value: string(payload)}}, false
	}
	text := out.String()
	if cut = len(text) > maxShownPayload; cut {
		text = strings.ToValidUTF8(text[:maxShownPayload], "")
	}
	for line := range strings.Lines(text) {
		if m := jsonField.FindStringSubmatch(strings.TrimSuffix(line, "\n")); m != nil {
			lines = append(lines, jsonLine{m[1], m[2], m[3]})
		}
	}
	return lines, cut
}

// allOf returns the number of events, whatever their status.
func allOf(n *types.StatusCounts) int64 {
	return n.Queued + n.Processed + n.DeliveryFailed + n.Held + n.Ignored
}

// eventChart has the events over time. Failed ones stand on top of the others.
type eventChart struct {
	Label string
	Bars  []chartBar
	Times []chartText
}

// The height of the bars in pixels: of a chart, and of one in the row of a table.
const chartHeight, sparkHeight = 32, 20

// chartOf draws a histogram. Its bars stand on base.
func (v *visit) chartOf(h *types.EventHistogram, within eventRange, base int) *eventChart {
	tallest := int64(base - 3) // a failed event is at least 2 pixels high, with one between it and the others
	var most, failed int64
	for i := range h.Buckets {
		most = max(most, allOf(&h.Buckets[i]))
		failed += h.Buckets[i].DeliveryFailed
	}
	n := float64(len(h.Buckets))
	width := 66 / n
	step := (100 - width) / (n - 1)
	percent := func(x float64) string { return strconv.FormatFloat(x, 'f', 2, 64) + "%" }
	c := &eventChart{Label: sayChart(failed, within.Label)}
	for i := range h.Buckets {
		x, y := float64(i)*step, base
		bad := h.Buckets[i].DeliveryFailed
		if others := allOf(&h.Buckets[i]) - bad; others > 0 {
			height := max(1, int(others*tallest/most))
			y -= height
			c.Bars = append(c.Bars, chartBar{"bar", percent(x), percent(width), y, height})
			y--
		}
		if bad > 0 {
			height := max(2, int(bad*tallest/most))
			c.Bars = append(c.Bars, chartBar{"fail", percent(x), percent(width), y - height, height})
		}
		if i%(len(h.Buckets)/4) == 0 && i < len(h.Buckets)*9/10 {
			at := h.From.Add(time.Duration(int64(i)*h.BucketSeconds) * time.Second).In(v.Zone)
			c.Times = append(c.Times, chartText{percent(x), "start", at.Format(within.layout), 47})
		}
	}
	c.Times = append(c.Times, chartText{"100%", "end", "now", 47})
	return c
}
