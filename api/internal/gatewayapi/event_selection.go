package gatewayapi

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// maxSelected limits the events that one request replays, ignores or erases.
const maxSelected = 10_000

// selection is one page of the events that a request replays, ignores or erases. Only that request uses it, so it has no
// mutex.
//
// len(events) <= limit always holds. Events are ordered by their sequence numbers (Seq). If the field `next` is not 0, it is
// such a number, and the page covers all events that come before it in the query's order.
type selection struct {
	query fsm.EventQuery
	limit int
	// nonce identifies a replay that the client directs to one named destination (toDestination). The cursor carries the
	// nonce, so the nonce is the same on all pages.
	nonce string
	// events are the events to change. They are in the order of the query, until replayToCommands sorts them.
	events []selectedEvent
	// next is the Seq of the event that begins the next page. It is 0 on the last page.
	next uint64

	// The next three fields measure how much work it took to build the page. The method full compares them with their
	// limits.
	decrypted int // payloads that were decrypted
	lookedUp  int // lookups of whether a destination was given a webhook before; see needsNoReplay
	bytes     int // payload bytes that were decoded, or will be copied

	// gone is used in a replay to one destination. It counts the events that still had their payload when they were
	// selected, but had lost it when the replay was applied.
	gone int64
	// filterVersions is used in a replay to one destination, and holds the FilterVersion of each destination. The versions
	// are read before any filter is evaluated, so that a later change of a filter is noticed.
	filterVersions map[fsm.SourceID]uint64
}

// A page of a replay ends when it reaches any of these limits, so that the request returns a cursor before it times out.
const (
	// maxExaminedBytes limits selection.bytes.
	maxExaminedBytes = 64 << 20
	// maxDecrypted limits selection.decrypted. A filter on payload fields must read and decrypt each payload separately.
	maxDecrypted = 2_000
	// maxLookedUp limits selection.lookedUp. Each lookup locks the state machine, so it has to wait while a log entry is
	// being applied.
	maxLookedUp = 4_000
)

// full reports whether the page has reached a limit, so that the next event belongs to the next page.
func (s *selection) full() bool {
	return len(s.events) == s.limit || s.bytes >= maxExaminedBytes || s.decrypted >= maxDecrypted || s.lookedUp >= maxLookedUp
}

type selectedEvent struct {
	id           fsm.EventID
	destination  fsm.SourceID // set only in a replay to one destination
	payloadBytes int
	receivedAtMs int64
	// copies is the number of copies that the replay makes of the event. It is set only for an unmatched event, which is an
	// event that no destination took when it arrived. If several destinations take that event in the replay, each
	// destination after the first gets a copy.
	copies int
}

// selectionCursor matches the cursor of a selection. The cursor consists of the nonce and the query's field Before. If the
// oldest events come first, the query's field After follows as a third part.
var selectionCursor = regexp.MustCompile(`^(rpl_[0-9A-Za-z]{1,40})\.([0-9]{1,19})(?:\.([0-9]{1,19}))?$`)

// newSelection checks a filter and a cursor, and returns an empty selection for them. It counts the request against the
// tenant's rate limit for replays. The selection leaves out temporary destinations, unless the filter names one.
func (req *request) newSelection(
	ctx context.Context, f *types.EventFilter, status string, limit int64, cursor string,
) (*selection, error) {
	s, err := req.newSelectionWithCost(ctx, filterReplayCost, f, status, limit, cursor)
	if err == nil {
		s.query.OnlyLasting = true
	}
	return s, err
}

// newSelectionWithCost is like newSelection, but includes temporary destinations. The parameter cost says how many tokens the
// request takes from the rate limit.
func (req *request) newSelectionWithCost(
	ctx context.Context, cost int, f *types.EventFilter, status string, limit int64, cursor string,
) (*selection, error) {
	q, err := eventQueryFrom(f, status)
	if err != nil {
		return nil, err
	}
	s := &selection{query: q, limit: cmp.Or(int(limit), maxSelected), nonce: newReplayNonce()}
	if cursor != "" {
		parts := selectionCursor.FindStringSubmatch(cursor)
		if parts == nil {
			return nil, problem.InvalidField.New("cursor is invalid; use the nextCursor of an earlier response")
		}
		s.nonce = parts[1]
		s.query.Before, _ = strconv.ParseUint(parts[2], 10, 64) // 19 digits always fit into a uint64
		s.query.After, _ = strconv.ParseUint(parts[3], 10, 64)
		s.query.OldestFirst = parts[3] != ""
	}

	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	s.query.Tenant = t.ID
	s.query.Limit = maxListedEvents
	return s, req.takeReplayTokens(t, cost)
}

// cursorAt returns the cursor of the page that starts where q starts.
func (s *selection) cursorAt(q *fsm.EventQuery) string {
	if q.OldestFirst {
		return fmt.Sprintf("%s.%d.%d", s.nonce, q.Before, q.After)
	}
	return fmt.Sprintf("%s.%d", s.nonce, q.Before)
}

// nextPage reports whether another page follows, and returns its cursor.
func (s *selection) nextPage() (more bool, cursor string) {
	if s.next == 0 {
		return false, ""
	}
	q := s.query
	if q.OldestFirst {
		q.After = s.next - 1
	} else {
		q.Before = s.next + 1
	}
	return true, s.cursorAt(&q)
}

// repeatPage returns the response for a replay that stopped because a destination's filter has changed. The response's
// cursor points to the same page, so the next request selects the rest of that page with the new filter. Matched counts only
// the events that were replayed, because the next response counts the rest.
func (s *selection) repeatPage(replayed int64) *types.ReplayedEvents {
	return &types.ReplayedEvents{OK: true, Matched: replayed, Replayed: replayed, More: true, NextCursor: s.cursorAt(&s.query)}
}

// add adds an event, unless the page already has s.limit events.
func (s *selection) add(e *fsm.Event, destination fsm.SourceID) (added bool) {
	if len(s.events) == s.limit {
		return false
	}
	s.events = append(s.events, selectedEvent{
		id: e.ID, destination: destination, payloadBytes: e.PayloadBytes(), receivedAtMs: e.ReceivedAtMs,
	})
	return true
}

// addWithCopies adds an event whose replay makes the given number of copies. The page must not be full.
func (s *selection) addWithCopies(e *fsm.Event, copies int) {
	s.events = append(s.events, selectedEvent{
		id: e.ID, payloadBytes: e.PayloadBytes(), receivedAtMs: e.ReceivedAtMs, copies: copies,
	})
	s.bytes += copies * e.PayloadBytes()
}

// selectionVisitor examines an event for a selection. It returns false if the event no longer fits into the page.
type selectionVisitor func(e *fsm.Event, dir *fsm.Directory) (more bool, err error)

// eachSelected calls visit for the events of the query, in the query's order. The first event for which visit returns false
// begins the next page.
func (req *request) eachSelected(ctx context.Context, s *selection, visit selectionVisitor) error {
	q := s.query
	for {
		page, err := req.listFromLeader(ctx, q)
		if err != nil {
			return err
		}
		dir := req.Node().Directory()
		for _, e := range page.Events {
			if more, err := visit(e, dir); err != nil || !more {
				s.next = e.ID.Seq
				return err
			}
		}
		switch {
		case page.Next == 0:
			return nil
		case q.OldestFirst:
			q.After = page.Next
		default:
			q.Before = page.Next
		}
	}
}

// listFromLeader has the leader list a page of events, without their payloads.
func (req *request) listFromLeader(ctx context.Context, q fsm.EventQuery) (fsm.EventPage, error) {
	return pipeline.FromLeader(ctx, &req.Caller, func() (fsm.EventPage, error) { return req.Node().ListEvents(ctx, q) })
}

// commands divides the selected events among several commands, the oldest events first. It calls newCommand to make each
// command.
//
// One command writes at most fsm.MaxEventsPerCommand events, where each copy of an event counts too. It also copies at most
// fsm.MaxReplayToBytes bytes of payloads. Only a command with a single event may exceed these limits.
func (s *selection) commands(newCommand func([]fsm.EventID) fsm.Command) (cmds []fsm.Command) {
	oldestFirst := slices.Clone(s.events)
	if !s.query.OldestFirst {
		slices.Reverse(oldestFirst)
	}

	var ids []fsm.EventID
	var writtenEvents, copiedBytes int
	for _, e := range oldestFirst {
		events := 1 + e.copies
		bytes := e.copies * e.payloadBytes
		exceedsLimit := writtenEvents+events > fsm.MaxEventsPerCommand || copiedBytes+bytes > fsm.MaxReplayToBytes
		if len(ids) > 0 && exceedsLimit {
			cmds = append(cmds, newCommand(ids))
			ids = nil
			writtenEvents = 0
			copiedBytes = 0
		}
		ids = append(ids, e.id)
		writtenEvents += events
		copiedBytes += bytes
	}
	if len(ids) > 0 {
		cmds = append(cmds, newCommand(ids))
	}
	return cmds
}

// changeSelected commits each command in a log entry of its own, and returns how many events were changed. It stops early if a
// destination's quota is used up or its filter has changed, and returns that destination as stoppedBy. verb names the change
// in an error message, as in "replayed".
//
// As long as no event has been changed, an error may tell the client that nothing was changed, or redirect the client to
// another node. Once an event has been changed, both would be misleading. So every later failure is returned as
// problem.OutcomeUnknown, with the number of events changed so far.
func (req *request) changeSelected(
	ctx context.Context, s *selection, cmds []fsm.Command, verb string,
) (changed int64, stoppedBy *fsm.Source, err error) {
	for _, cmd := range cmds {
		var r *fsm.Result
		if changed == 0 {
			r, err = req.Commit(ctx, cmd, selectionRefusal)
			if err != nil {
				return 0, nil, err
			}
		} else {
			results, receipt, err := req.Node().Propose(ctx, cluster.Call{Command: fsm.Audited{By: req.Actor(), Command: cmd}})
			if err != nil || results[0].Outcome != fsm.EventsChanged {
				req.NoteCause(err)
				return changed, nil, problem.OutcomeUnknown.New(
					"at least %d of %d events were %s; repeat the request for the rest", changed, len(s.events), verb)
			}
			req.NoteReceipt(receipt)
			r = &results[0]
		}

		s.gone += r.Gone
		changed += r.Count
		if r.Source != nil {
			return changed, r.Source, nil
		}
	}
	return changed, nil, nil
}

func selectionRefusal(r *fsm.Result) *problem.Problem {
	if r.Outcome == fsm.NotFound {
		return problem.NotFound.New("the destination was deleted, or its URL was removed, during the request; nothing was changed")
	}
	return eventRefusal(r)
}
