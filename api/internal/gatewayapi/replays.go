package gatewayapi

import (
	"cmp"
	"context"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// Replays of events are limited per tenant, in tokens: a bucket holds replayWindow times as many as it gets in a second.
const (
	replayWindow          = 5
	replayTokensPerSecond = 10
	replayCost            = 1  // of one event
	replaysCost           = 10 // of all that a filter selects

	replaysInWords = "a tenant's events are replayed at most 10 times per second one by one, and once per second by a filter; ignoring by a filter counts as that, and erasing counts as replaying"
)

func (req *request) takeReplays(t *fsm.Tenant, cost int) error {
	return req.TakeOfTenant(req.api.perReplayer, t, replayTokensPerSecond, cost, pipeline.LimitedReplays, replaysInWords)
}

func newReplayNonce() string { return apikey.NewPublicID("rpl_") }

// replayEvent delivers an event again, with a new schedule. The next attempt for a queued event starts at once. The replay ends a
// pause of the event's destination.
func replayEvent(ctx context.Context, req *request, _ struct{}) (*types.ChangedEvents, error) {
	t, e, err := req.event(ctx)
	if err != nil {
		return nil, err
	}
	if err := req.takeReplays(t, replayCost); err != nil {
		return nil, err
	}
	if req.waitsForPause(e) {
		req.api.Resume(e.Source)
		return &types.ChangedEvents{OK: true, Changed: 1}, nil
	}
	cmd := fsm.ReplayEvents{Tenant: t.ID, Events: []fsm.EventID{e.ID}, Nonce: newReplayNonce(), Refused: eventRefusals{}}
	cmd.Filters = req.filterVersionOf(t.ID)
	if err := req.noteRefusals(ctx, e, cmd.Refused, new(selection)); err != nil {
		return nil, err
	}
	changed, err := req.changeEvent(ctx, cmd, func() string {
		if e.Unmatched() && cmd.Filters != req.filterVersionOf(t.ID) {
			return "a filter has changed meanwhile: repeat the request"
		}
		return notReplayed(e, req.Node().Directory(), cmd.Refused[e.ID])
	})
	if err != nil {
		return nil, err
	}
	served := destinationSet{}
	served.add(e, req.Node().Directory(), cmd.Refused[e.ID])
	req.resume(served)
	return changed, nil
}

// filterVersionOf returns the version of a tenant's filters. A replay reads it before it asks any filter.
func (req *request) filterVersionOf(tenant fsm.TenantID) uint64 {
	dir := req.Node().Directory()
	return dir.FilterVersion(dir.Sources(tenant)...)
}

func notReplayed(e *fsm.Event, dir *fsm.Directory, refused []fsm.FilterID) string {
	switch {
	case e.Erased():
		return "the event was erased, so it cannot be delivered again"
	case dir.SourceByID(e.Source) == nil && originOf(e, dir) != nil:
		return "the event's destination was deleted"
	case dir.SourceByID(e.Source) == nil:
		return "the event's source was deleted, so there is no destination"
	case e.StatusIn(dir) == fsm.EventQueued:
		return "the event is due already: the source's delivery tells what it waits for"
	case e.Status == fsm.EventQueued && dir.DeliveriesHeld:
		return "the event waits: all deliveries are held until an operator releases them"
	case e.Status == fsm.EventQueued:
		if e.Destination != "" {
			return "the event waits until its destination is enabled"
		}
		return "the event waits until its source is enabled"
	case !hasPayload(e):
		return "the event's payload is not there any more, so it cannot be delivered again" + policyInWords(e, dir) + resendHint(e, dir)
	case !hasTaker(e, dir, nil):
		return "no destination takes the event's type: give one a callbackUrl and eventTypes that match first"
	case !hasTaker(e, dir, refused):
		return "each destination that takes the event's type has a filter that refuses its payload: change a filter first"
	case e.Unmatched():
		return "the destinations that take the event have it already, or the tenant has no room for it"
	default:
		return changedMeanwhile
	}
}

// policyInWords names the tenant's payload policy if it is why a delivered or unmatched payload was removed.
func policyInWords(e *fsm.Event, dir *fsm.Directory) string {
	t := dir.Tenant(e.Tenant)
	if t == nil || e.Status != fsm.EventProcessed && !e.Unmatched() || t.PayloadPolicy.KeepsWhole() {
		return ""
	}
	return "; the tenant's payload policy is " + t.PayloadPolicy.String()
}

// hasPayload reports whether the complete payload is still stored.
func hasPayload(e *fsm.Event) bool { return e.Form == fsm.PayloadWhole || e.Detail != "" }

// replayEvents replays the newest events that a filter selects, or counts them. The replay ends the pauses of their destinations.
func replayEvents(ctx context.Context, req *request, in types.EventReplay) (*types.ReplayedEvents, error) {
	if in.ToDestination != "" {
		return req.replayToDestination(ctx, &in)
	}
	if in.MissingOnly {
		return nil, problem.MissingField.New("missingOnly needs toDestination")
	}
	if in.OldestFirst {
		if err := req.RequireLevel(ctx, fsm.Level8, "oldestFirst without toDestination"); err != nil {
			return nil, err
		}
	}
	s, err := req.newReplaySelection(ctx, &in, cmp.Or(in.Status, fsm.EventFailed.String()))
	if err != nil {
		return nil, err
	}
	out := &types.ReplayedEvents{OK: true, DryRun: in.DryRun}
	filters := req.filterVersionOf(s.query.Tenant)
	page, err := req.selectReplayable(ctx, s, out)
	if err != nil {
		return nil, err
	}
	out.Matched = int64(len(s.events))
	out.More, out.NextCursor = s.rest()
	if out.Matched+out.PassedOver == 0 {
		out.Note = whyNoEvents(req.Node().Directory(), &s.query)
	} else if out.Matched == 0 {
		out.Note = whyNoSource(req.Node().Directory(), &s.query)
	}
	if in.DryRun {
		return out, nil
	}
	nonce := newReplayNonce()
	cmds := s.commands(func(ids []fsm.EventID) fsm.Command {
		return fsm.ReplayEvents{Tenant: s.query.Tenant, Events: ids, Nonce: nonce, Refused: page.refused, Filters: filters}
	})
	if out.Replayed, _, err = req.changeSelected(ctx, s, cmds, "replayed"); err != nil {
		return nil, err
	}
	req.resume(page.served)
	out.Replayed = min(out.Replayed+page.waiting, out.Matched)
	// The replayed events are not ignored any more, so the same page now has only the rest.
	mayBeUnmatched := s.query.Unmatched || s.query.Status == fsm.EventIgnored
	if mayBeUnmatched && out.Replayed < out.Matched && filters != req.filterVersionOf(s.query.Tenant) {
		return s.again(out.Replayed), nil
	}
	return out, nil
}

// newReplaySelection is newSelection for a replay, which may begin with the oldest events.
func (req *request) newReplaySelection(ctx context.Context, in *types.EventReplay, status string) (*selection, error) {
	s, err := req.newSelection(ctx, &in.EventFilter, status, in.Limit, in.Cursor)
	if err != nil || !in.OldestFirst || in.Cursor != "" {
		return s, err
	}
	return s, req.beginWithOldest(ctx, &s.query)
}

// replayPage is what a replay learns about its events while it selects them.
type replayPage struct {
	refused eventRefusals
	served  destinationSet
	// waiting counts the events that wait only for a pause. The commands do not change them, but the end of the pause starts them.
	waiting int64
}

// selectReplayable selects the events that can be replayed, and counts the others in out.
func (req *request) selectReplayable(ctx context.Context, s *selection, out *types.ReplayedEvents) (*replayPage, error) {
	page := &replayPage{refused: eventRefusals{}, served: destinationSet{}}
	err := req.eachSelected(ctx, s, func(e *fsm.Event, dir *fsm.Directory) (bool, error) {
		if replayable(e, dir) {
			if s.full() {
				return false, nil
			}
			if err := req.noteRefusals(ctx, e, page.refused, s); err != nil {
				return false, err
			}
			if refused := page.refused[e.ID]; hasTaker(e, dir, refused) {
				s.addWithCopies(e, copiesOf(e, dir, refused))
				page.served.add(e, dir, refused)
				if req.waitsForPause(e) {
					page.waiting++
				}
				return true, nil
			}
		}
		delete(page.refused, e.ID)
		out.PassedOver++
		if e.Status != fsm.EventQueued && !hasPayload(e) {
			out.WithoutPayload++
		}
		return true, nil
	})
	return page, err
}

// replayable reports whether an event can be delivered again, or earlier.
func replayable(e *fsm.Event, dir *fsm.Directory) bool {
	if e.Status == fsm.EventQueued {
		return e.StatusIn(dir) == fsm.EventQueued
	}
	return hasPayload(e) && dir.SourceByID(e.Source) != nil && hasTaker(e, dir, nil)
}

// hasTaker reports whether an event, whose source exists, has a destination or would get one by a replay.
func hasTaker(e *fsm.Event, dir *fsm.Directory, refused []fsm.FilterID) bool {
	return !e.Unmatched() || len(dir.Takers(dir.SourceByID(e.Source), e.Kind(), refused)) > 0
}

// copiesOf returns how many copies the replay of an event makes, at most. The event must have a taker.
func copiesOf(e *fsm.Event, dir *fsm.Directory, refused []fsm.FilterID) int {
	if !e.Unmatched() {
		return 0
	}
	return len(dir.Takers(dir.SourceByID(e.Source), e.Kind(), refused)) - 1
}
