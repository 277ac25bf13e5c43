package gatewayapi

import (
	"context"
	"slices"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// eraseEvents removes the payloads, headers and answers of events and of their copies for other destinations, or counts the events.
// An erased event is never delivered again, and the provider's resend stays a duplicate. The request can be repeated.
func eraseEvents(ctx context.Context, req *request, in types.EventErasure) (*types.ErasedEvents, error) {
	switch filtered := in.EventFilter != (types.EventFilter{}) || in.Status != ""; {
	case len(in.EventIDs) == 0 && !filtered:
		return nil, problem.MissingField.New(`give eventIds, or provider, source, destination, type, status, from or to; ` +
			`to erase all events, give the type "*"; nothing was changed`)
	case in.EventIDs != nil && (filtered || in.Limit != 0 || in.Cursor != ""):
		return nil, problem.InvalidField.New("eventIds cannot be combined with a filter, status, limit or cursor; nothing was changed")
	}
	cost := replaysCost
	if len(in.EventIDs) == 1 {
		cost = replayCost
	}
	s, err := req.newSelectionAt(ctx, cost, &in.EventFilter, in.Status, in.Limit, in.Cursor)
	if err != nil {
		return nil, err
	}
	if err := req.CheckLevelOf(fsm.EraseEvents{}, "erasing events"); err != nil {
		return nil, err
	}
	out := &types.ErasedEvents{OK: true, DryRun: in.DryRun}
	// Erased events count towards the limit, so that a repeated request covers the same events, and its work is bounded.
	visit := func(e *fsm.Event, _ *fsm.Directory) (bool, error) {
		if len(s.events)+int(out.AlreadyErased) == s.limit {
			return false, nil
		}
		if e.Erased() {
			out.AlreadyErased++
			return true, nil
		}
		if !e.Status.Settled() {
			out.Undelivered++
		}
		return s.add(e, 0), nil
	}
	if len(in.EventIDs) > 0 {
		err = req.eachNamed(ctx, s.query.Tenant, in.EventIDs, visit)
	} else {
		err = req.eachSelected(ctx, s, visit)
	}
	if err != nil {
		return nil, err
	}
	out.Matched = int64(len(s.events))
	out.More, out.NextCursor = s.rest()
	if out.Matched+out.AlreadyErased == 0 {
		out.Note = whyNoEvents(req.Node().Directory(), &s.query)
	}
	if !in.DryRun {
		if out.Erased, _, err = req.changeSelected(ctx, s, s.erasures(req.Node().Directory()), "erased"); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// eachNamed calls visit for each event with one of the ids. An unknown id is a problem, so that a typing error does not pass
// for an erasure.
func (req *request) eachNamed(ctx context.Context, tenant fsm.TenantID, ids []string, visit func(*fsm.Event, *fsm.Directory) (bool, error)) error {
	for _, text := range ids {
		id, ok := fsm.ParseEventID(text)
		var page fsm.EventPage
		if ok {
			var err error
			q := fsm.EventQuery{Tenant: tenant, Name: text, Before: id.Seq + 1, Limit: 1} // unlike node.Event, it reads no payload
			if page, err = pipeline.FromLeader(ctx, &req.Caller, func() (fsm.EventPage, error) { return req.Node().ListEvents(ctx, q) }); err != nil {
				return err
			}
		}
		if len(page.Events) == 0 || page.Events[0].ID != id {
			return problem.NotFound.New("the tenant has no event with the eventId %q; nothing was changed", text)
		}
		if _, err := visit(page.Events[0], req.Node().Directory()); err != nil {
			return err
		}
	}
	return nil
}

// erasures returns the commands that erase the events.
func (s *selection) erasures(dir *fsm.Directory) (cmds []fsm.Command) {
	for some := range slices.Chunk(s.events, dir.EventsPerErasure(s.query.Tenant)) {
		cmd := fsm.EraseEvents{Tenant: s.query.Tenant}
		for _, e := range some {
			cmd.Events = append(cmd.Events, e.id)
		}
		cmds = append(cmds, cmd)
	}
	return cmds
}
