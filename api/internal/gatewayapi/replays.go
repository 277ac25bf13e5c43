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

// replayEvent delivers an event again, with a new schedule. The next attempt for a queued event starts at once.
func replayEvent(ctx context.Context, req *request, _ struct{}) (*types.ChangedEvents, error) {
	t, e, err := req.event(ctx)
	if err != nil {
		return nil, err
	}
	if err := req.takeReplays(t, replayCost); err != nil {
		return nil, err
	}
	cmd := fsm.ReplayEvents{Tenant: t.ID, Events: []fsm.EventID{e.ID}, Nonce: newReplayNonce(), Refused: eventRefusals{}}
	cmd.Filters = req.filterVersionOf(t.ID)
	if err := req.noteRefusals(ctx, e, cmd.Refused, new(selection)); err != nil {
		return nil, err
	}
	return req.changeEvent(ctx, cmd, func() string {
		if e.Unmatched() && cmd.Filters != req.filterVersionOf(t.ID) {
			return "a filter has changed meanwhile: repeat the request"
		}
		return notReplayed(e, req.Node().Directory(), cmd.Refused[e.ID])
	})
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

// replayEvents replays the newest events that a filter selects, or counts them.
func replayEvents(ctx context.Context, req *request, in types.EventReplay) (*types.ReplayedEvents, error) {
	if in.ToDestination != "" {
		return req.replayToDestination(ctx, &in)
	}
	if in.MissingOnly || in.OldestFirst {
		return nil, problem.MissingField.New("missingOnly and oldestFirst need toDestination")
	}
	s, err := req.newSelection(ctx, &in.EventFilter, cmp.Or(in.Status, fsm.EventFailed.String()), in.Limit, in.Cursor)
	if err != nil {
		return nil, err
	}
	out := &types.ReplayedEvents{OK: true, DryRun: in.DryRun}
	refused, filters := eventRefusals{}, req.filterVersionOf(s.query.Tenant)
	err = req.eachSelected(ctx, s, func(e *fsm.Event, dir *fsm.Directory) (bool, error) {
		if replayable(e, dir) {
			if s.full() {
				return false, nil
			}
			if err := req.noteRefusals(ctx, e, refused, s); err != nil {
				return false, err
			}
			if hasTaker(e, dir, refused[e.ID]) {
				s.addWithCopies(e, copiesOf(e, dir, refused[e.ID]))
				return true, nil
			}
		}
		delete(refused, e.ID)
		if out.PassedOver++; e.Status != fsm.EventQueued && !hasPayload(e) {
			out.WithoutPayload++
		}
		return true, nil
	})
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
	if !in.DryRun {
		nonce := newReplayNonce()
		cmds := s.commands(func(ids []fsm.EventID) fsm.Command {
			return fsm.ReplayEvents{Tenant: s.query.Tenant, Events: ids, Nonce: nonce, Refused: refused, Filters: filters}
		})
		if out.Replayed, _, err = req.changeSelected(ctx, s, cmds, "replayed"); err != nil {
			return nil, err
		}
		// The replayed events are not ignored any more, so the same page now has only the rest.
		if (s.query.Unmatched || s.query.Status == fsm.EventIgnored) && out.Replayed < out.Matched && filters != req.filterVersionOf(s.query.Tenant) {
			return s.again(out.Replayed), nil
		}
	}
	return out, nil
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
