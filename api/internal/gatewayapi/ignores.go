package gatewayapi

import (
	"context"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// ignoreEvents stops delivering events in bulk. It ignores the newest undelivered events that match a filter. A dry run only
// counts them.
func ignoreEvents(ctx context.Context, req *request, in types.EventIgnore) (*types.IgnoredEvents, error) {
	if in.EventFilter == (types.EventFilter{}) && in.Status == "" {
		return nil, problem.MissingField.New(`specify provider, source, destination, type, status, from or to; ` +
			`to ignore all undelivered events, set type to "*"; nothing was changed`)
	}
	s, err := req.newSelection(ctx, &in.EventFilter, in.Status, in.Limit, in.Cursor)
	if err != nil {
		return nil, err
	}
	s.query.Unsettled = true
	err = req.eachSelected(ctx, s, func(e *fsm.Event, _ *fsm.Directory) (bool, error) { return s.add(e, 0), nil })
	if err != nil {
		return nil, err
	}

	out := &types.IgnoredEvents{OK: true, Matched: int64(len(s.events)), DryRun: in.DryRun}
	out.More, out.NextCursor = s.nextPage()
	if out.Matched == 0 {
		out.Note = whyNoEvents(req.Node().Directory(), &s.query)
	}
	if in.DryRun {
		return out, nil
	}

	cmds := s.commands(func(ids []fsm.EventID) fsm.Command { return fsm.IgnoreEvents{Tenant: s.query.Tenant, Events: ids} })
	out.Ignored, _, err = req.changeSelected(ctx, s, cmds, "ignored")
	if err != nil {
		return nil, err
	}
	return out, nil
}
