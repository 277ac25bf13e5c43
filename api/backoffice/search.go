package backoffice

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/words"
)

const (
	// listedMatches is how many matches the search requests for each section of the results (a searchPart).
	listedMatches = 20
	// maxKeyBytes is the maximum size of a key, and of an event's id.
	maxKeyBytes = 512
)

// searchPage has the records and events that match a text.
type searchPage struct {
	// Query is the text to search for. Scope limits the search for records to one scope. Says is the page's headline.
	Query, Scope, Says string
	// Header names the header of events that is searched instead of their payloads, or is "".
	Header string
	// Trimmed links to the search for the text without its leading and trailing spaces. Its Path is "" if the text has none.
	Trimmed choice
	Parts   []searchPart
	// Payloads is the last section, or nil if no payload was searched.
	Payloads *payloadPart
	// Nothing is set if the search has ended without a match.
	Nothing bool
	// Lacks are the permissions, such as records:read, that the visitor would need in order to search everything.
	Lacks []string
}

// searchPart is a section of the results: the records or events that match in one way, such as by prefix.
type searchPart struct {
	Title   string
	Records []recordRow
	Events  []eventRow
	// More links to further results of this part. It is "" if the part is complete.
	More string
}

// payloadPart is the section with the events whose payload matches. It grows while the search continues.
type payloadPart struct {
	searchPart
	// Reach says how many payloads were searched, and how far back.
	Reach string
	// Continues is set if a script should take the next step without a click, by polling the URL Poll.
	Continues bool
	Poll      string
}

// searchTally is what the headline needs to know about the sections other than payloadPart. A poll carries it in its URL, so
// that those sections are not searched again.
type searchTally struct {
	records int64
	events  []string // their ids
	more    bool     // a section is incomplete
}

func tallyOf(parts []searchPart) (t searchTally) {
	for _, part := range parts {
		t.records += int64(len(part.Records))
		t.more = t.more || part.More != ""
		for _, e := range part.Events {
			t.events = append(t.events, e.ID)
		}
	}
	return t
}

func tallyIn(q url.Values) searchTally {
	return searchTally{records: countIn(q, "records"), events: strings.Fields(q.Get("events")), more: q.Get("more") == "true"}
}

// query returns the query parameters that tallyIn reads.
func (t searchTally) query() string {
	return url.Values{
		"records": {strconv.FormatInt(t.records, 10)},
		"events":  {strings.Join(t.events, " ")},
		"more":    {strconv.FormatBool(t.more)},
	}.Encode()
}

// search shows the results of GET /v1/records, GET /v1/events and GET /v1/event-search for one text. To get further results
// for a single section of the page, a link names that section in the query parameter "in", and adds the parameter "cursor".
// The search in payloads is the exception: its further steps keep all sections on the page.
func search(ctx context.Context, v *visit) (page, error) {
	q := v.r.URL.Query()
	p := &searchPage{Query: q.Get("q"), Scope: q.Get("scope"), Header: strings.TrimSpace(q.Get("header")), Trimmed: v.trimmedSearch(q.Get("q"))}
	switch {
	case p.Query == "":
		p.Says = "Enter a key, a key prefix, the start of an event ID, or text from a payload."
		return p, nil
	case len(p.Query) > maxKeyBytes:
		p.Says = "Keys and IDs are limited to " + words.Number(maxKeyBytes) + " bytes."
		return p, nil
	}
	if v.part() == payloadsID {
		return p, p.pollPayloads(ctx, v)
	}

	only := q.Get("in")
	if only == payloadsID {
		only = ""
	}
	if !v.allows("records:read") {
		p.Lacks = append(p.Lacks, "records:read")
	} else if err := p.addRecords(ctx, v, only, q.Get("cursor")); err != nil {
		return nil, err
	}
	if !v.allows("events:read") {
		p.Lacks = append(p.Lacks, "events:read")
	} else if only == "" {
		if err := p.addEvents(ctx, v); err != nil {
			return nil, err
		}
	}
	p.summarize(tallyOf(p.Parts))
	return p, nil
}

// pollPayloads takes the next step of the search in payloads, and leaves out the other sections.
func (p *searchPage) pollPayloads(ctx context.Context, v *visit) error {
	if err := p.addPayloads(ctx, v); err != nil {
		return err
	}
	p.summarize(tallyIn(v.r.URL.Query()))
	// With this step in the address bar, a visitor who opens a match and goes back does not start over.
	v.w.Header().Set("HX-Replace-Url", v.r.URL.RequestURI())
	return nil
}

// summarize writes the headline, and the URL of the next poll.
func (p *searchPage) summarize(others searchTally) {
	events := slices.Clone(others.events)
	more := others.more
	if part := p.Payloads; part != nil {
		for _, e := range part.Events {
			if !slices.Contains(events, e.ID) { // an event may match by its id and by its payload
				events = append(events, e.ID)
			}
		}
		more = more || part.More != ""
		if part.Continues {
			part.Poll = part.More + "&" + others.query()
		}
	}
	p.Says = sayFound(int(others.records), len(events), more)
	p.Nothing = others.records == 0 && len(events) == 0 && !more
}

// addRecords adds the sections that list records. If the parameter `only` is not "", it adds just the section with that
// name.
func (p *searchPage) addRecords(ctx context.Context, v *visit, only, cursor string) error {
	if strings.ContainsFunc(p.Query, unicode.IsControl) { // no key has such a character, and the API would refuse it
		return nil
	}
	for _, way := range []struct {
		name, title string
		query       types.LockQuery
	}{
		{"key", "Records with this key", types.LockQuery{Key: p.Query}},
		{"header", "Requests with this Idempotency-Key", types.LockQuery{IdempotencyKey: p.Query}},
		{"prefix", "Keys with this prefix", types.LockQuery{Prefix: p.Query}},
	} {
		if only == way.name {
			way.query.Cursor = cursor
		} else if only != "" {
			continue
		}
		way.query.Scope = p.Scope
		way.query.State = "any"
		way.query.Limit = listedMatches
		list, err := v.listRecords(ctx, way.query)
		if err != nil {
			return err
		}
		rows := v.recordRows(&list)
		if way.name == "prefix" {
			rows = slices.DeleteFunc(rows, func(r recordRow) bool { return r.Key == p.Query })
		}
		part := searchPart{Title: way.title, Records: rows}
		if list.next != "" {
			part.More = queryOf("q", p.Query, "scope", p.Scope, "in", way.name, "cursor", list.next)
		}
		if len(rows) > 0 || list.next != "" {
			p.Parts = append(p.Parts, part)
		}
	}
	return nil
}

// addEvents adds the sections that list events.
func (p *searchPage) addEvents(ctx context.Context, v *visit) error {
	if err := p.addEventsByID(ctx, v); err != nil {
		return err
	}
	return p.addPayloads(ctx, v)
}

// foundEvents returns a table row for each event, with a link to the event's page.
func (v *visit) foundEvents(events []types.Event) (rows []eventRow) {
	for i := range events {
		row := v.eventRow(&events[i])
		row.Path = v.Path("events", row.ID)
		row.Found = true
		rows = append(rows, row)
	}
	return rows
}

func (p *searchPage) addEventsByID(ctx context.Context, v *visit) error {
	id := trimKey(p.Query)
	if id == "" || strings.ContainsFunc(id, unicode.IsControl) {
		return nil
	}
	found, err := v.api.Events(ctx, types.EventQuery{IDPrefix: id, Limit: listedMatches, Counts: new(false)})
	if err != nil || len(found.Events) == 0 {
		return err
	}
	part := searchPart{Title: "Events with this ID prefix", Events: v.foundEvents(found.Events)}
	if found.NextCursor != "" {
		part.More = v.Path("events") + queryOf("id", id, "cursor", found.NextCursor)
	}
	p.Parts = append(p.Parts, part)
	return nil
}

// MaySearch reports whether the visitor may search records or events.
func (v *visit) MaySearch() bool {
	return v.Tenant != nil && (v.allows("records:read") || v.allows("events:read"))
}

// trimmedSearch returns a link that searches for a key without the invisible characters at its ends, which pasting often
// adds. The Path is "" if trimming changes nothing or leaves nothing.
func (v *visit) trimmedSearch(key string) choice {
	trimmed := trimKey(key)
	if trimmed == key || trimmed == "" {
		return choice{}
	}
	return choice{Name: trimmed, Path: v.Path("search") + queryOf("q", trimmed)}
}

// queryOf builds a query string from alternating names and values. It omits parameters whose value is "".
func queryOf(pairs ...string) string {
	q := make(url.Values)
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Set(pairs[i], pairs[i+1])
		}
	}
	return "?" + q.Encode()
}

// unseen reports whether a character leaves no mark on the screen.
func unseen(c rune) bool { return unicode.IsSpace(c) || unicode.In(c, unicode.Cc, unicode.Cf) }

func trimKey(key string) string { return strings.TrimFunc(key, unseen) }

// spelled replaces the invisible characters at the ends of a key by visible signs, because they make it a different key.
func spelled(key string) string {
	signs := func(text string) string {
		var b strings.Builder
		for _, c := range text {
			if c == ' ' {
				b.WriteRune('␣')
			} else {
				fmt.Fprintf(&b, "‹%U›", c)
			}
		}
		return b.String()
	}
	rest := strings.TrimLeftFunc(key, unseen)
	seen := trimKey(rest)
	return signs(key[:len(key)-len(rest)]) + seen + signs(rest[len(seen):])
}

// sayFound returns the headline of the search page. The parameter `more` is true if the search is incomplete.
func sayFound(records, events int, more bool) string {
	var found []string
	if records > 0 {
		found = append(found, count(int64(records), "record", "records"))
	}
	if events > 0 {
		found = append(found, count(int64(events), "event", "events"))
	}
	text := cmp.Or(strings.Join(found, " and "), "Nothing") + " found"
	if more {
		return text + " so far."
	}
	return text + "."
}
