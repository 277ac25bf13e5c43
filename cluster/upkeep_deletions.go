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
	// diskReportLag is the time within which a member measures its disk, and the leader learns the result.
	diskReportLag = housekeepEvery + 2*pingEvery
	// A step writes a record's key to the log, and to two tombstones. An event has several rows with short keys.
	deletedKeyCopies, deletedEventBytes = 3, 512
)

// advanceDeletions takes the steps of the running deletions in turn, until ctx ends. It rests after each step for as long as the step
// took, so that the entries of other tenants get at least half of the time.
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
				start = start.Add(n.awaitRoom(ctx, step, &debts))
				search, err = n.commitStep(ctx, step, search)
				debts.last, debts.lastAt = n.applied.get(), time.Now()
			}
			pause := time.Since(start)
			if err != nil {
				n.log.Debug("cannot commit a step of a deletion", "deletion", fsm.DeletionID(number), "error", err)
				search, pause = searches[number], deletionPoll
			}
			if next[number] = search; !ctxtime.Sleep(ctx, pause) {
				return
			}
		}
		searches = next
	}
}

// awaitRoom waits until every member has room for a step, or ctx ends. It returns how long that took.
func (n *Node) awaitRoom(ctx context.Context, step *fsm.DeletionStep, debts *stepDebts) time.Duration {
	bytes := deletedEventBytes * len(step.Events)
	for _, r := range step.Records {
		bytes += deletedKeyCopies*(len(r.Scope)+len(r.Key)) + keyRowBytes
	}
	defer n.ownFacts.update(func(f *Facts) { f.DeletionsWait = "" })
	for start := time.Now(); ; {
		why := debts.take(int64(bytes), n.awaitedMembers())
		// The first pause only waits for new reports.
		if why != "" && why != n.ownFacts.get().DeletionsWait && time.Since(start) >= diskReportLag {
			n.log.Warn("deletions wait", "reason", why)
			n.ownFacts.update(func(f *Facts) { f.DeletionsWait = why })
		}
		if why == "" || !ctxtime.Sleep(ctx, diskReportLag) {
			return time.Since(start)
		}
	}
}

// commitStep commits a step of a deletion, and returns where the search goes on.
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

// findStep reads the rows for a step while entries are applied.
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

// Deletions returns the running deletions that this node has applied, and the latest ended ones.
func (s *State) Deletions() (all []fsm.Deletion) {
	s.read(func(m *fsm.Machine) { all = m.Deletions() })
	return all
}

// PreviewDeletion counts what a deletion would remove. It takes turns with the listings of records, and more says that it has stopped
// at their limit. It returns ErrNotLeader, or an error of CatchUp.
func (q *requests) PreviewDeletion(ctx context.Context, of fsm.DeleteRecords) (p fsm.DeletionPreview, more bool, err error) {
	p.Of = of
	err = q.browse(ctx, func() (err error) {
		nowMs, moreLocks := q.state.clock.nowMs(), false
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
