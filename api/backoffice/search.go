package backoffice

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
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
	// Reach says how many payloads were searched, and how far back.
	Reach string
}

// search shows the results of GET /v1/records, GET /v1/events and GET /v1/event-search for one text. To get further results
// for a single section of the page, a link names that section in the query parameter "in", and adds the parameter "cursor".
func search(ctx context.Context, v *visit) (page, error) {
	q := v.r.URL.Query()
	p := &searchPage{Query: q.Get("q"), Scope: q.Get("scope"), Header: strings.TrimSpace(q.Get("header")), Trimmed: v.trimmedSearch(q.Get("q"))}
	switch {
	case p.Query == "":
		p.Says = "Type a key, the start of a key or of an event’s id, or a text in a payload."
		return p, nil
	case len(p.Query) > maxKeyBytes:
		p.Says = "No key or id is longer than " + words.Number(maxKeyBytes) + " bytes."
		return p, nil
	}
	if !v.allows("records:read") {
		p.Lacks = append(p.Lacks, "records:read")
	} else if err := p.addRecords(ctx, v, q.Get("in"), q.Get("cursor")); err != nil {
		return nil, err
	}
	if !v.allows("events:read") {
		p.Lacks = append(p.Lacks, "events:read")
	} else if err := p.addEvents(ctx, v, q.Get("in"), q.Get("cursor")); err != nil {
		return nil, err
	}

	var records int
	events := make(map[string]bool) // an event may match by its id and by its payload
	var more bool
	for _, part := range p.Parts {
		records += len(part.Records)
		more = more || part.More != ""
		for _, e := range part.Events {
			events[e.ID] = true
		}
	}
	p.Says = sayFound(records, len(events), more)
	p.Nothing = records+len(events) == 0 && !more
	return p, nil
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
		{"prefix", "Keys that begin with it", types.LockQuery{Prefix: p.Query}},
	} {
		if only == way.name {
			way.query.Cursor = cursor
		} else if only != "" {
			continue
		}
		way.query.Scope = p.Scope
		way.query.State = "any"
		way.query.Limit = listedMatches
		rows, next, _, err := v.recordRows(ctx, way.query)
		if err != nil {
			return err
		}
		if way.name == "prefix" {
			rows = slices.DeleteFunc(rows, func(r recordRow) bool { return r.Key == p.Query })
		}
		part := searchPart{Title: way.title, Records: rows}
		if next != "" {
			part.More = queryOf("q", p.Query, "scope", p.Scope, "in", way.name, "cursor", next)
		}
		if len(rows) > 0 || next != "" {
			p.Parts = append(p.Parts, part)
		}
	}
	return nil
}

// addEvents adds the sections that list events. If the parameter `only` is not "", it adds just the section with that name.
func (p *searchPage) addEvents(ctx context.Context, v *visit, only, cursor string) error {
	switch only {
	case "":
		if err := p.addEventsByID(ctx, v); err != nil {
			return err
		}
		return p.addPayloads(ctx, v, "")
	case "payloads":
		return p.addPayloads(ctx, v, cursor)
	}
	return nil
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
	part := searchPart{Title: "Events whose id begins with it", Events: v.foundEvents(found.Events)}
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
