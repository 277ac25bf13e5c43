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

// maxSelected limits the events that one request replays or ignores.
const maxSelected = 10_000

// selection is one page of the events that a filter selects for a replay, or to be ignored.
type selection struct {
	query fsm.EventQuery
	limit int
	// nonce is the same on all pages, because the cursor carries it.
	nonce string
	// events are those to change, in the order of the query.
	events []selectedEvent
	// next is the Seq of the event that begins the next page; 0 on the last page.
	next uint64
	// These count what the page costs: the payloads that were decrypted, the webhooks that were looked up at a destination, and the
	// bytes that were decoded or will be copied.
	decrypted, lookedUp, bytes int
	// gone is how many events have lost their payload between their selection and their replay to one destination.
	gone int64
	// filters has the FilterVersion of each destination of such a replay, from before the first filter was asked.
	filters map[fsm.SourceID]uint64
}

// A page of a replay ends at the first of these limits, so that its request ends in time with a cursor.
const (
	maxExaminedBytes = 64 << 20 // of payloads
	maxDecrypted     = 2_000    // payloads for a filter on fields; each is a read of its own
	maxLookedUp      = 4_000    // each takes a turn between the log entries
)

// full reports whether the next event belongs to another page.
func (s *selection) full() bool {
	return len(s.events) == s.limit || s.bytes >= maxExaminedBytes || s.decrypted >= maxDecrypted || s.lookedUp >= maxLookedUp
}

type selectedEvent struct {
	id           fsm.EventID
	destination  fsm.SourceID // only in a replay to one destination
	payloadBytes int
	receivedAtMs int64
	copies       int // that the replay of an unmatched event makes for further destinations
}

// selectionCursor is a nonce, the Before of a page and, if the oldest events come first, its After.
var selectionCursor = regexp.MustCompile(`^(rpl_[0-9A-Za-z]{1,40})\.([0-9]{1,19})(?:\.([0-9]{1,19}))?$`)

// newSelection checks a filter, and takes the request's tokens.
func (req *request) newSelection(ctx context.Context, f *types.EventFilter, status string, limit int64, cursor string) (*selection, error) {
	return req.newSelectionAt(ctx, replaysCost, f, status, limit, cursor)
}

// newSelectionAt is newSelection at a cost in tokens.
func (req *request) newSelectionAt(ctx context.Context, cost int, f *types.EventFilter, status string, limit int64, cursor string) (*selection, error) {
	q, err := eventQueryFrom(f, status)
	if err != nil {
		return nil, err
	}
	s := &selection{query: q, limit: cmp.Or(int(limit), maxSelected), nonce: newReplayNonce()}
	if cursor != "" {
		parts := selectionCursor.FindStringSubmatch(cursor)
		if parts == nil {
			return nil, problem.InvalidField.New("cursor is no nextCursor of an earlier response")
		}
		s.nonce = parts[1]
		s.query.Before, _ = strconv.ParseUint(parts[2], 10, 64) // 19 digits fit
		s.query.After, _ = strconv.ParseUint(parts[3], 10, 64)
		s.query.OldestFirst = parts[3] != ""
	}
	t, err := req.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	s.query.Tenant, s.query.Limit = t.ID, maxListedEvents
	return s, req.takeReplays(t, cost)
}

// cursorAt returns the cursor of the page that a query begins.
func (s *selection) cursorAt(q *fsm.EventQuery) string {
	if q.OldestFirst {
		return fmt.Sprintf("%s.%d.%d", s.nonce, q.Before, q.After)
	}
	return fmt.Sprintf("%s.%d", s.nonce, q.Before)
}

// rest reports whether another page follows, and returns its cursor.
func (s *selection) rest() (more bool, cursor string) {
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

// again returns the response for a page that a changed filter has stopped. The next request asks the new filter, and counts the rest.
func (s *selection) again(replayed int64) *types.ReplayedEvents {
	return &types.ReplayedEvents{OK: true, Matched: replayed, Replayed: replayed, More: true, NextCursor: s.cursorAt(&s.query)}
}

// add adds an event, unless the page is full.
func (s *selection) add(e *fsm.Event, destination fsm.SourceID) (added bool) {
	if len(s.events) == s.limit {
		return false
	}
	s.events = append(s.events, selectedEvent{e.ID, destination, e.PayloadBytes(), e.ReceivedAtMs, 0})
	return true
}

// eachSelected calls visit for the events of the query, in its order. The first event for which visit returns false begins the
// next page.
func (req *request) eachSelected(ctx context.Context, s *selection, visit func(*fsm.Event, *fsm.Directory) (bool, error)) error {
	for q := s.query; ; {
		page, err := pipeline.FromLeader(ctx, &req.Caller, func() (fsm.EventPage, error) { return req.Node().ListEvents(ctx, q) })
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

// addWithCopies adds an event whose replay makes that many copies. The page must not be full.
func (s *selection) addWithCopies(e *fsm.Event, copies int) {
	s.events = append(s.events, selectedEvent{e.ID, 0, e.PayloadBytes(), e.ReceivedAtMs, copies})
	s.bytes += copies * e.PayloadBytes()
}

// commands returns the commands for the events, the oldest first. Unless it has only one event, a command writes at most
// fsm.MaxEventsPerCommand events with their copies, and copies at most fsm.MaxReplayToBytes.
func (s *selection) commands(of func([]fsm.EventID) fsm.Command) (cmds []fsm.Command) {
	var ids []fsm.EventID
	written, copied := 0, 0
	oldestFirst := slices.Clone(s.events)
	if !s.query.OldestFirst {
		slices.Reverse(oldestFirst)
	}
	for _, e := range oldestFirst {
		events, bytes := 1+e.copies, e.copies*e.payloadBytes
		if len(ids) > 0 && (written+events > fsm.MaxEventsPerCommand || copied+bytes > fsm.MaxReplayToBytes) {
			cmds, ids, written, copied = append(cmds, of(ids)), nil, 0, 0
		}
		ids, written, copied = append(ids, e.id), written+events, copied+bytes
	}
	if len(ids) > 0 {
		cmds = append(cmds, of(ids))
	}
	return cmds
}

// changeSelected commits each command in an entry of its own, and returns how many events were changed. full is the destination
// whose quota or new filter has stopped the commands, or nil. done says what happens to the events, such as "replayed".
//
// Once an event was changed, the error never says that nothing was changed, and never redirects the client to another node.
func (req *request) changeSelected(ctx context.Context, s *selection, cmds []fsm.Command, done string) (changed int64, full *fsm.Source, err error) {
	for _, cmd := range cmds {
		var r *fsm.Result
		if changed == 0 {
			if r, err = req.Commit(ctx, cmd, selectionRefusal); err != nil {
				return 0, nil, err
			}
		} else {
			results, receipt, err := req.Node().Propose(ctx, cluster.Call{Command: fsm.Audited{By: req.Actor(), Command: cmd}})
			if err != nil || results[0].Outcome != fsm.EventsChanged {
				req.NoteCause(err)
				return changed, nil, problem.OutcomeUnknown.New("%d of %d events are %s, perhaps more; for the rest, repeat the request",
					changed, len(s.events), done)
			}
			req.NoteReceipt(receipt)
			r = &results[0]
		}
		s.gone += r.Gone
		if changed += r.Count; r.Source != nil {
			return changed, r.Source, nil
		}
	}
	return changed, nil, nil
}

func selectionRefusal(r *fsm.Result) *problem.Problem {
	if r.Outcome == fsm.NotFound {
		return problem.NotFound.New("the destination was deleted meanwhile, or has lost its URL; nothing was changed")
	}
	return eventRefusal(r)
}
