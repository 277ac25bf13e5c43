package gatewayapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// maxExaminedWebhooks ends a page of a replay to one destination. It counts the skipped webhooks, too.
const maxExaminedWebhooks = 5 * maxSelected

// webhookKey is equal for the events that the destinations of a source have of one webhook. It only keeps the counts right and the
// commands short: the state machine decides whether a destination has a webhook.
type webhookKey struct {
	destination fsm.SourceID
	nonce       uint64
	providerID  string
}

// replayToDestination replays the webhooks of the selected events to the destination that the request names, or counts them.
func (req *request) replayToDestination(ctx context.Context, in *types.EventReplay) (*types.ReplayedEvents, error) {
	if err := req.RequireLevel(ctx, fsm.Level6, "toDestination"); err != nil {
		return nil, err
	}
	if in.MissingOnly || in.OldestFirst {
		if err := req.RequireLevel(ctx, fsm.Level7, "missingOnly or oldestFirst"); err != nil {
			return nil, err
		}
	}
	s, err := req.newReplaySelection(ctx, in, in.Status)
	if err != nil {
		return nil, err
	}
	dir := req.Node().Directory()
	if p := refuseReplayTo(dir, &s.query, in.ToDestination); p != nil {
		return nil, p
	}
	out := &types.ReplayedEvents{OK: true, DryRun: in.DryRun}
	if err := req.selectWebhooks(ctx, s, dir, in, out); err != nil {
		return nil, err
	}
	out.Matched = int64(len(s.events))
	out.More, out.NextCursor = s.rest()
	if out.Matched+out.PassedOver == 0 {
		out.Note = whyNoEvents(req.Node().Directory(), &s.query)
	}
	if in.DryRun {
		return out, nil
	}
	var full *fsm.Source
	if out.Replayed, full, err = req.changeSelected(ctx, s, s.replaysTo(), "replayed"); err != nil {
		return nil, err
	}
	// Later pages may wait for the quota, and must not end each pause that the destination asks for meanwhile.
	if in.Cursor == "" {
		for id := range s.filters {
			req.api.Resume(id)
		}
	}
	out.Matched, out.PassedOver, out.WithoutPayload = out.Matched-s.gone, out.PassedOver+s.gone, out.WithoutPayload+s.gone
	if full == nil {
		return out, nil
	}
	// The next request takes the same page again, and its nonce leaves out what is replayed already.
	out.More, out.NextCursor = true, s.cursorAt(&s.query)
	if dir.FilterVersion(full) != s.filters[full.ID] {
		return s.again(out.Replayed), nil
	}
	out.QuotaFull = true
	out.Note = fmt.Sprintf("the destination %q of %s/%s has used up its quota; continue when it has delivered some events, or the plan allows more",
		full.DestinationName(), full.Provider, full.Name)
	return out, nil
}

// beginWithOldest turns a query around, and lets it end with the tenant's present events.
func (req *request) beginWithOldest(ctx context.Context, q *fsm.EventQuery) error {
	newest, err := pipeline.FromLeader(ctx, &req.Caller, func() (fsm.EventPage, error) {
		return req.Node().ListEvents(ctx, fsm.EventQuery{Tenant: q.Tenant, Limit: 1})
	})
	if len(newest.Events) > 0 {
		q.OldestFirst, q.Before = true, newest.Events[0].ID.Seq+1
	}
	return err
}

// refuseReplayTo says why no selected source can replay to a destination of that name. It returns nil if one can.
func refuseReplayTo(dir *fsm.Directory, q *fsm.EventQuery, name string) *problem.Problem {
	if why := cmp.Or(whyNoSource(dir, q), whyNoDestination(dir, q, name)); why != "" {
		return problem.NotFound.New("%s; nothing was changed", why)
	}
	if !slices.ContainsFunc(selectedDestinations(dir, q), func(s *fsm.Source) bool { return s.DestinationName() == name && s.CallbackURL != "" }) {
		return problem.Conflict.New("the destination %q has no callbackUrl; nothing was changed", name)
	}
	return nil
}

// webhookFate is what a replay to one destination does with a webhook.
type webhookFate uint8

const (
	fateUnseen         webhookFate = iota
	fateWithoutPayload             // an event of another destination may still have the payload
	fateFiltered
	fateSelected
	fateDone // the destination needs no replay of it
)

// selectWebhooks selects one event with a payload of each webhook that the destination takes, and counts the other webhooks in out.
func (req *request) selectWebhooks(ctx context.Context, s *selection, dir *fsm.Directory, in *types.EventReplay, out *types.ReplayedEvents) error {
	fates := make(map[webhookKey]webhookFate)
	s.filters = make(map[fsm.SourceID]uint64)
	err := req.eachSelected(ctx, s, func(e *fsm.Event, _ *fsm.Directory) (bool, error) {
		var to *fsm.Source
		if origin := dir.Origin(e); origin != nil {
			to = dir.Destination(origin, in.ToDestination)
		}
		if to == nil || to.CallbackURL == "" {
			return true, nil // the event is of another source
		}
		key := webhookKey{to.ID, e.ID.Nonce, e.ProviderID}
		full := s.full() || len(fates) == maxExaminedWebhooks
		switch {
		case fates[key] >= fateFiltered:
			return true, nil
		case full && fates[key] == fateUnseen:
			return false, nil
		case !to.Takes(e.Kind(), nil):
			fates[key] = fateFiltered
			return true, nil
		case req.needsNoReplay(s, in, e, to):
			fates[key] = fateDone
			return true, nil
		case !hasPayload(e):
			fates[key] = fateWithoutPayload
			return true, nil
		}
		if to.Filter.ID != 0 {
			if refused, err := req.refusalsOf(ctx, e, s); err != nil || !to.Takes(e.Kind(), refused) {
				fates[key] = fateFiltered
				return true, err
			}
		}
		fates[key], s.filters[to.ID] = fateSelected, dir.FilterVersion(to)
		s.bytes += e.PayloadBytes()
		return s.add(e, to.ID), nil
	})
	for _, fate := range fates {
		switch fate {
		case fateWithoutPayload:
			out.WithoutPayload++
		case fateFiltered:
			out.Filtered++
		}
	}
	out.PassedOver = out.WithoutPayload + out.Filtered
	return err
}

// needsNoReplay reports whether missingOnly leaves a webhook out, or an earlier page has replayed it.
func (req *request) needsNoReplay(s *selection, in *types.EventReplay, e *fsm.Event, to *fsm.Source) bool {
	if in.MissingOnly && !hasPayload(e) || !in.MissingOnly && (in.Cursor == "" || !s.query.OldestFirst) {
		return false
	}
	if e.Source != to.ID {
		s.lookedUp++
	}
	own, has := req.Node().EventAt(e, to)
	return in.MissingOnly && has || own != nil && own.Replay == s.nonce
}

// replaysTo returns the commands for the selected webhooks, each destination's in the order of their arrival.
func (s *selection) replaysTo() (cmds []fsm.Command) {
	slices.SortFunc(s.events, func(a, b selectedEvent) int {
		return cmp.Or(cmp.Compare(a.destination, b.destination), cmp.Compare(a.receivedAtMs, b.receivedAtMs), cmp.Compare(a.id.Seq, b.id.Seq))
	})
	for rest := s.events; len(rest) > 0; {
		cmd := fsm.ReplayTo{Tenant: s.query.Tenant, Destination: rest[0].destination, Nonce: s.nonce, Filters: s.filters[rest[0].destination]}
		for len(rest) > 0 && rest[0].destination == cmd.Destination && len(cmd.Events) < fsm.MaxEventsPerReplayTo &&
			cmd.PayloadBytes+int64(rest[0].payloadBytes) <= fsm.MaxReplayToBytes {
			cmd.Events, cmd.PayloadBytes = append(cmd.Events, rest[0].id), cmd.PayloadBytes+int64(rest[0].payloadBytes)
			rest = rest[1:]
		}
		cmds = append(cmds, cmd)
	}
	return cmds
}
