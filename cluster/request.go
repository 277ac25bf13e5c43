package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/propose"
	"github.com/syllecta/syllecta/fsm"
)

// Call is one Command to propose. Its Wait lets a Claim wait for a live lock, for at most MaxWait.
type Call = propose.Call

// Receipt is the Index and Term of the log entry that applied a call.
type Receipt = propose.Receipt

// requests serves the calls of clients.
type requests struct {
	roster     *roster
	state      *State
	room       *roomWatch
	proposer   *propose.Proposer
	peers      *peers
	leadership *leadership
	searches   searchTurns
}

// Propose commits at most MaxCallsPerProposal calls in one log entry. It returns their results in order when the entry
// is applied and every call has stopped waiting for a lock. For its errors, see the errors of this package.
func (q *requests) Propose(ctx context.Context, calls ...Call) ([]fsm.Result, Receipt, error) {
	if len(calls) > MaxCallsPerProposal {
		return nil, Receipt{}, fmt.Errorf("%d calls in one proposal: at most %d", len(calls), MaxCallsPerProposal)
	}
	if q.roster.draining.Load() {
		return nil, Receipt{}, ErrNotLeader // it is transferring leadership, or has done so
	}
	if q.roster.suspended.Load() {
		return nil, Receipt{}, ErrUnavailable
	}
	if short := q.room.shortage(); short != noShortage {
		if err := q.refuseNew(ctx, calls, short); err != nil {
			return nil, Receipt{}, err
		}
		if short == outOfMemory { // a waiter could take the lock over, and then could not save its result
			calls = slices.Clone(calls)
			for i := range calls {
				calls[i].Wait = 0
			}
		}
	}
	return q.proposer.Propose(ctx, calls)
}

// refuseNew returns the shortage's error if a call would create something: a new lock, an event, or a result without
// a lock. Only a linearizable read can tell whether a record exists. A result for a lock is accepted until the node would
// die of it.
func (q *requests) refuseNew(ctx context.Context, calls []Call, short shortage) error {
	if !q.roster.IsLeader() {
		return ErrNotLeader // the leader may have room
	}
	var saved int64
	for _, c := range calls {
		switch cmd := fsm.Bare(c.Command).(type) {
		case fsm.AcceptEvent, fsm.ReplayTo:
			return short.err()
		case fsm.EraseEvents: // its caller takes the steps, so its caller must wait
			if deletionRoom(q.room.freeOfMajority(), q.room.disk.total.Load(), q.peers.facts.get()) <= 0 {
				return diskSpent("too little disk space is free to erase events; free some, and repeat the erasure")
			}
		case fsm.Claim:
			if q.state.MayGrant(Call{Command: cmd}) > 0 { // without Wait: a waiter gets a result, or takes a holder's place
				return short.err()
			}
		case fsm.Complete:
			if saved += savedBytes(&cmd); !cmd.Token.IsZero() && short != outOfMemory {
				continue
			}
			switch v, _, err := q.Read(ctx, cmd.ID); {
			case err != nil:
				return err
			case v.State == fsm.StateAbsent, short == outOfMemory && v.State != fsm.StateCompleted:
				return short.err()
			}
		}
	}
	if saved == 0 || q.room.lastSpace.take(saved, q.room.freeOfMajority()) {
		return nil
	}
	return q.refuseSaves(ctx, calls)
}

// refuseSaves returns ErrDiskSpent unless every result among the calls is for a completed record. The repetition of a save that has
// succeeded must not be refused.
func (q *requests) refuseSaves(ctx context.Context, calls []Call) error {
	for _, c := range calls {
		if save, ok := fsm.Bare(c.Command).(fsm.Complete); ok {
			if v, _, err := q.Read(ctx, save.ID); err != nil || v.State != fsm.StateCompleted {
				return cmp.Or(err, ErrDiskSpent)
			}
		}
	}
	return nil
}

// Read is a linearizable read of one record. Only the leader serves it. It returns ErrUnavailable if no majority
// responds before ctx ends, ErrNotLeader, or an error of Propose. The content of a large record is omitted: see [State.Load].
func (q *requests) Read(ctx context.Context, id fsm.RecordID) (fsm.View, Receipt, error) {
	if !q.roster.IsLeader() {
		return fsm.View{}, Receipt{}, ErrNotLeader
	}
	term := q.roster.readyTerm.Load()
	if err := q.leadership.confirmer.confirm(ctx); err != nil {
		return fsm.View{}, Receipt{}, err
	}
	v, at, err := q.state.view(id)
	if err != nil {
		return fsm.View{}, Receipt{}, err
	}
	if due := v.ChangesAtMs; due != fsm.NeverMs && due <= q.state.clock.nowMs() {
		// The record changes at a time that no entry has reached yet. Commit the time first, or a later leader could
		// disagree.
		if _, _, err := q.proposer.Propose(ctx, nil); err != nil {
			return fsm.View{}, Receipt{}, err
		}
		if v, at, err = q.state.view(id); err != nil {
			return fsm.View{}, Receipt{}, err
		}
	}
	if v.State == fsm.StateLapsed || v.State == fsm.StateAbsent {
		q.state.waitOut(func(m *fsm.Machine, nowMs int64) bool { return m.EndsAt(id, nowMs) })
	}
	if !q.leadership.servedBy(term) {
		return fsm.View{}, Receipt{}, ErrUnavailable
	}
	if v.State == fsm.StateLocked && v.LeaseEndMs != fsm.NeverMs {
		v.LeaseRemainingMs = max(1, v.LeaseEndMs-q.state.clock.nowMs())
	}
	return v, at, nil
}

// ReadStale reads this node's current state. It treats leases and TTLs as ended when this node's own clock says so,
// which is never ahead of the leader's, even if no log entry has ended them yet. The view is no answer unless
// its age is known.
func (q *requests) ReadStale(id fsm.RecordID) (v fsm.View, at Receipt, age Staleness) {
	q.state.prereadRecord(id)
	err := q.state.read(func(m *fsm.Machine) { // the age is that of the state that is read, which cannot be replaced meanwhile
		v, at = m.Peek(id, q.state.clock.nowMs()), Receipt{Index: m.Index(), Term: m.Term()}
		age = q.state.staleness.bound(q.state.applied.get())
		if asOf, ok := q.peers.quorumTime(); ok {
			age = Staleness{Known: true, Max: time.Since(asOf)}
		}
	})
	if err != nil {
		return fsm.View{}, Receipt{}, Staleness{Failed: true}
	}
	return v, at, age
}

// ListEvents lists a tenant's events. Only the leader can do it. It returns ErrNotLeader, or ErrUnavailable if no
// majority responds before ctx ends.
func (q *requests) ListEvents(ctx context.Context, query fsm.EventQuery) (page fsm.EventPage, err error) {
	events, err := q.eventLog(ctx)
	if err != nil {
		return fsm.EventPage{}, err
	}
	defer events.Close()
	defer q.state.catch(&err)
	return events.List(query), nil
}

// CountEvents counts the events of a query by provider and status. It ignores the query's status and position. Its
// errors are those of ListEvents.
func (q *requests) CountEvents(ctx context.Context, query fsm.EventQuery) (_ []fsm.EventCount, err error) {
	events, err := q.eventLog(ctx)
	if err != nil {
		return nil, err
	}
	defer events.Close()
	defer q.state.catch(&err)
	return events.Count(query), nil
}

// eventLog captures the events after a majority has confirmed that this node leads. Searching them may take long, and
// blocks nothing. The caller must close them.
func (q *requests) eventLog(ctx context.Context) (events fsm.EventLog, err error) {
	err = q.leadership.readLeading(ctx, func() { q.state.capture(func(m *fsm.Machine) { events = m.EventLog() }) })
	if err != nil {
		events.Close()
	}
	return events, err
}

// Event returns a tenant's event, or nil. Its errors are those of ListEvents.
func (q *requests) Event(ctx context.Context, tenant fsm.TenantID, id fsm.EventID) (e *fsm.Event, err error) {
	events, err := q.eventLog(ctx)
	if err != nil {
		return nil, err
	}
	defer events.Close()
	defer q.state.catch(&err)
	return events.Event(tenant, id), nil
}

// usageHour is the precision of an API key's last use (fsm.APIKey).
const usageHour = int64(time.Hour / time.Millisecond)

// NoteKeyUse notes that an API key was used now. Only the leader notes it, and only once per hour.
func (q *requests) NoteKeyUse(k *fsm.APIKey) {
	nowMs := q.state.date().UnixMilli()
	if k.LastUsedMs >= nowMs-nowMs%usageHour && k.LastUsedMs <= nowMs || !q.roster.IsLeader() {
		return
	}
	q.proposer.Usage.Use(k.Tenant, k.PublicID, nowMs)
}

// countReplays counts claims and results that were answered without the log.
func (q *requests) countReplays(calls []Call, results []fsm.Result) {
	for i := range results {
		if meter := fsm.ReplayMeter(results[i].Outcome); meter != 0 {
			q.proposer.Usage.Count(propose.RecordOf(calls[i].Command).Tenant, meter, 1)
		}
	}
}
