package backoffice

import (
	"context"
	"strings"
	"unicode"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// addPayloads searches the payloads of events through GET /v1/event-search, and adds one page of matches to p.
func (p *searchPage) addPayloads(ctx context.Context, v *visit, cursor string) error {
	text := trimKey(p.Query)
	if text == "" || strings.ContainsFunc(text, unicode.IsControl) {
		return nil
	}
	part := searchPart{Title: "Events whose payload contains it"}
	if p.Header != "" {
		part.Title = "Events whose header " + p.Header + " contains it"
	}
	from := func(cursor string) string {
		return queryOf("q", p.Query, "scope", p.Scope, "header", p.Header, "in", "payloads", "cursor", cursor)
	}
	query := types.EventSearch{PayloadContains: text, Header: p.Header, Limit: listedMatches, Cursor: cursor, Raw: v.Who.Role == "admin"}
	found, err := v.api.SearchEvents(ctx, query)
	switch code := client.CodeOf(err); {
	case code == "rate_limited": // the other sections of the page are still useful
		part.Reach = "Payloads were not searched, because this tenant has too many searches just now."
		part.More = from(cursor)
	case code == "not_found":
		part.Reach = "Payloads were not searched, because the leader has an older version."
	case code == "invalid_field" && p.Header != "":
		part.Reach = "No event can have a header of that name."
	case code == "upgrade_pending":
		part.Reach = "Headers can be searched once all nodes are upgraded."
	case err != nil:
		return err
	case found.SearchedBackTo.IsZero() && found.NextCursor == "": // there are no events
		return nil
	default:
		part.Events = v.foundEvents(found.Events)
		part.Reach = v.sayReach(found, cursor != "")
		if found.NextCursor != "" {
			part.More = from(found.NextCursor)
		}
	}
	p.Parts = append(p.Parts, part)
	return nil
}

// sayReach says how many payloads one page of the search has covered, and which it has skipped. The parameter `again` is
// true on every page after the first.
func (v *visit) sayReach(found *types.FoundEvents, again bool) string {
	noun := "payload"
	if again {
		noun = "older payload"
	}
	text := "Searched " + count(found.Searched, noun, noun+"s")
	switch {
	case found.NextCursor == "":
		text += ", back to the oldest event"
	case !found.SearchedBackTo.IsZero():
		text += ", back to " + v.clock(found.SearchedBackTo)
	}
	text += "."
	if found.Masked {
		text += " Masked values are not searched."
	}
	if found.WithoutPayload > 0 {
		text += " " + count(found.WithoutPayload, "event", "events") + " had no kept payload to search."
	}
	if found.Unreadable > 0 {
		text += " " + count(found.Unreadable, "payload", "payloads") + " could not be searched: " + found.Note + "."
	}
	return text
}
