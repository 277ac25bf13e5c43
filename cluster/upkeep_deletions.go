package cluster

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// deletionPoll is how often an idle leader looks for a new deletion.
	deletionPoll = 100 * time.Millisecond
	// diskReportLag is how long it can take until a member has measured its free disk space, and the leader has learned the
	// result.
	diskReportLag = housekeepEvery + 2*pingEvery
	// deletedKeyCopies is how many times a step of a deletion writes the key of each deleted record. It writes the key once
	// to the Raft log, and twice to the store, where each of the record's two rows gets a tombstone.
	deletedKeyCopies = 3
	// deletedEventBytes estimates how many bytes a step writes to delete one event. An event has several rows in the store,
	// with short keys.
	deletedEventBytes = 512
)

// advanceDeletions carries out the running deletions until ctx ends. A deletion removes its data in steps, and each step is
// one log entry. The deletions take turns, with one step each.
//
// After each step, advanceDeletions pauses for as long as the step took. That leaves at least half of the time for the log
// entries of other tenants.
func (n *Node) advanceDeletions(ctx context.Context) {
	searches := make(map[int64]fsm.DeletionSearch)
	var debts stepDebts
	for ctx.Err() == nil {
		var running []int64
		n.read(func(m *fsm.Machine) { running = m.RunningDeletions() })
		if len(running) == 0 {
			ctxtime.Sleep(ctx, deletionPoll)
		}
		next := make(map[int64]fsm.DeletionSearch, len(running))
		for _, number := range running {
			start := time.Now()
			step, search, err := n.findStep(number, searches[number])
			if err == nil && step != nil {
				start = start.Add(n.awaitSpace(ctx, step, &debts)) // the wait does not count towards the pause
				search, err = n.commitStep(ctx, step, search)
				debts.noteStep(n.applied.get())
			}
			pause := time.Since(start)
			if err != nil {
				n.log.Debug("cannot commit a step of a deletion", "deletion", fsm.DeletionID(number), "error", err)
				search = searches[number]
				pause = deletionPoll
			}
			next[number] = search
			if !ctxtime.Sleep(ctx, pause) {
				return
			}
		}
		searches = next
	}
}

// awaitSpace waits until every member has the disk space for a step, or ctx ends. It returns how long it waited.
func (n *Node) awaitSpace(ctx context.Context, step *fsm.DeletionStep, debts *stepDebts) time.Duration {
	bytes := deletedEventBytes * len(step.Events)
	for _, r := range step.Records {
		bytes += deletedKeyCopies*(len(r.Scope)+len(r.Key)) + keyRowBytes
	}
	defer n.ownFacts.update(func(f *Facts) { f.DeletionsWait = "" })
	start := time.Now()
	for {
		why := debts.take(int64(bytes), n.awaitedMembers())
		// Warn only after having waited for diskReportLag, because the members' next measurements of their free space may
		// end the wait.
		if why != "" && why != n.ownFacts.get().DeletionsWait && time.Since(start) >= diskReportLag {
			n.log.Warn("deletions are paused", "reason", why)
			n.ownFacts.update(func(f *Facts) { f.DeletionsWait = why })
		}
		if why == "" || !ctxtime.Sleep(ctx, diskReportLag) {
			return time.Since(start)
		}
	}
}

// commitStep commits a step of a deletion, and returns the position from which the search continues.
func (n *Node) commitStep(ctx context.Context, step *fsm.DeletionStep, next fsm.DeletionSearch) (fsm.DeletionSearch, error) {
	if err := ctx.Err(); err != nil {
		return next, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTermTimeout)
	defer cancel()
	results, _, err := n.proposer.Propose(ctx, []Call{{Command: *step}})
	if err != nil || results[0].Outcome != fsm.OK {
		return fsm.DeletionSearch{}, err
	}
	if step.Last {
		n.log.Info("finished a deletion", "deletion", fsm.DeletionID(step.Deletion))
	}
	return next, nil
}

// findStep searches the store for the data that the next step of a deletion removes. The node keeps applying log entries
// during the search.
func (s *State) findStep(number int64, from fsm.DeletionSearch) (step *fsm.DeletionStep, next fsm.DeletionSearch, err error) {
	var pending fsm.PendingStep
	var running bool
	err = s.capture(func(m *fsm.Machine) { pending, running = m.NextStep(number, from) })
	defer s.catch(&err)
	if running {
		step, next = pending.Find()
	}
	return step, next, err
}

// Deletions returns the running deletions and the most recently finished ones, according to the entries that this node has
// applied.
func (s *State) Deletions() (all []fsm.Deletion) {
	s.read(func(m *fsm.Machine) { all = m.Deletions() })
	return all
}

// PreviewDeletion counts the locks and records that a deletion would remove. Like a request that lists records, it takes
// turns with other searches, and has a time limit. If it stops at that limit, `more` is true and the counts are incomplete.
// An error is ErrNotLeader, or an error of CatchUp.
func (q *requests) PreviewDeletion(ctx context.Context, of fsm.DeleteRecords) (p fsm.DeletionPreview, more bool, err error) {
	p.Of = of
	err = q.browse(ctx, func() (err error) {
		nowMs := q.state.clock.nowMs()
		moreLocks := false
		err = q.searches.run(ctx, of.Tenant, func() bool {
			q.state.read(func(m *fsm.Machine) { moreLocks = m.PreviewLocks(&p, nowMs) })
			return moreLocks
		})
		if err != nil {
			return err
		}
		var records fsm.RecordLog
		err = q.state.capture(func(m *fsm.Machine) { records = m.RecordLog() })
		defer records.Close()
		if err != nil {
			return err
		}
		defer q.state.catch(&err)
		err = q.searches.run(ctx, of.Tenant, func() bool {
			more = records.Preview(&p, nowMs)
			return more
		})
		more = more || moreLocks
		return err
	})
	return p, more, err
}
