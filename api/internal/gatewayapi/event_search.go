package gatewayapi

import (
	"bytes"
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/api/webhook/redact"
	"github.com/syllecta/syllecta/fsm"
)

// searchCursorMark stands before the Before of a search's next page.
const searchCursorMark = "s."

// searchEvents finds the events whose kept payload contains a text. Each page searches a bounded part of the events, so it may be
// empty and still have a cursor.
func searchEvents(ctx context.Context, req *request, in types.EventSearch) (*types.FoundEvents, error) {
	req.Unreserve() // a search must not keep memory from replays while it waits for its turns
	if in.PayloadContains == "" {
		return nil, problem.MissingField.New("payloadContains is required")
	}
	q, err := eventQueryFrom(&in.EventFilter, in.Status)
	if err != nil {
		return nil, err
	}
	if in.Cursor != "" {
		before, marked := strings.CutPrefix(in.Cursor, searchCursorMark)
		if q.Before, err = strconv.ParseUint(before, 10, 64); !marked || err != nil || q.Before == 0 {
			return nil, problem.InvalidField.New("cursor is none that a search in payloads has returned")
		}
	}
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	if err := req.TakeSearch(t); err != nil {
		return nil, err
	}
	q.Tenant = t.ID
	// An erasure begins with the admin's search for a masked value. The result has no payloads, and the admin could change the policy anyway.
	masked := masksPayloads(t, in.Raw) && (!in.Raw || req.Role() != pipeline.RoleAdmin)
	var s payloadSearch
	next, err := pipeline.FromLeader(ctx, &req.Caller, func() (uint64, error) {
		s = payloadSearch{req: req, tenant: t, text: []byte(in.PayloadContains), limit: cmp.Or(int(in.Limit), defaultListedEvents)}
		s.found = types.FoundEvents{Events: []types.Event{}, Masked: masked}
		return req.Node().ScanEvents(ctx, q, s.visit)
	})
	if err != nil {
		return nil, err
	}
	if s.large != nil {
		if err := s.searchLarge(ctx); err != nil {
			return nil, err
		}
	}
	if next != 0 {
		s.found.NextCursor = searchCursorMark + strconv.FormatUint(next, 10)
	}
	if dir := req.Node().Directory(); s.found.SearchedBackTo.IsZero() {
		s.found.Note = cmp.Or(whyNoSource(dir, &q), whyNoDestination(dir, &q, q.Destination))
	}
	return &s.found, nil
}

// payloadSearch fills one page of a search.
type payloadSearch struct {
	req    *request
	tenant *fsm.Tenant
	text   []byte
	limit  int
	found  types.FoundEvents
	// large is an event whose payload, largePlain, needs memory of its own. It ends the page, because waiting for that memory would
	// hold up the searches of all tenants.
	large      *fsm.Event
	largePlain []byte
}

// visit is an fsm.EventVisitor.
func (s *payloadSearch) visit(e *fsm.Event) (decodedBytes int, more bool) {
	s.found.SearchedBackTo = types.TimeOf(e.ReceivedAtMs)
	switch {
	case e.Detail != "":
		s.compare(e, []byte(e.Detail))
	case e.Form == fsm.PayloadNone:
		s.found.WithoutPayload++
	default:
		plain, fault := s.req.decryptPayload(s.tenant, e)
		if fault != "" {
			s.skip(fault)
			break
		}
		if webhook.IsOversize(plain) {
			s.large, s.largePlain = e, plain
			return 0, false
		}
		s.search(e, plain)
		decodedBytes = webhook.DecodedSize(plain)
	}
	return decodedBytes, len(s.found.Events) < s.limit
}

// searchLarge passes a payload for which the node has no memory, so that the search can go on behind it. It takes its turn
// only when it has the memory.
func (s *payloadSearch) searchLarge(ctx context.Context) error {
	if s.req.reserveToDecode(ctx, s.largePlain) != nil {
		s.skip("the node had no memory for the large payload of " + s.large.ID.String())
		return nil
	}
	return s.req.Node().InSearchTurn(ctx, s.tenant.ID, func() { s.search(s.large, s.largePlain) })
}

// search looks into a decrypted payload as showPayload would show it. It masks every payload, and not only one that has the text:
// otherwise the time of a search would tell whether a masked value matches.
func (s *payloadSearch) search(e *fsm.Event, plain []byte) {
	stored, err := webhook.DecodeStored(plain)
	if err != nil {
		s.skip(s.req.unopenedPayload(e, err))
		return
	}
	if s.found.Masked {
		if stored.Payload = redact.JSON(stored.Payload); string(stored.Payload) == `"`+redact.Redacted+`"` {
			s.skip("the payload is masked as a whole, as is any that is not JSON")
			return
		}
	}
	s.compare(e, stored.Payload)
}

func (s *payloadSearch) compare(e *fsm.Event, payload []byte) {
	s.found.Searched++
	if containsText(payload, s.text) {
		s.found.Events = append(s.found.Events, eventOf(e, s.req.Node().Directory()))
	}
}

// skip counts a kept payload that cannot be searched. The page gives the first reason.
func (s *payloadSearch) skip(why string) {
	s.found.Unreadable++
	s.found.Note = cmp.Or(s.found.Note, why)
}

// containsText reports whether a payload has a text, as it is written or in the value of a JSON string: providers write a/b as a\/b,
// and ü as \u00fc.
func containsText(payload, text []byte) bool {
	if found := bytes.Contains(payload, text); found || bytes.IndexByte(payload, '\\') < 0 {
		return found
	}
	in := jsontext.NewDecoder(bytes.NewBuffer(payload), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for wanted := string(text); ; {
		token, err := in.ReadToken()
		if err != nil { // the end, or no JSON
			return false
		}
		if token.Kind() == jsontext.KindString && strings.Contains(token.String(), wanted) {
			return true
		}
	}
}
