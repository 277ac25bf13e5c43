package cluster

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// deletionPoll is how often an idle leader looks for a new deletion.
const deletionPoll = 100 * time.Millisecond

// advanceDeletions takes the steps of the running deletions in turn, until ctx ends. It rests after each step for as long as the step
// took, so that the entries of other tenants get at least half of the time.
func (l *leadership) advanceDeletions(ctx context.Context) {
	searches := make(map[int64]fsm.DeletionSearch)
	for ctx.Err() == nil {
		var running []int64
		l.state.read(func(m *fsm.Machine) { running = m.RunningDeletions() })
		if len(running) == 0 {
			ctxtime.Sleep(ctx, deletionPoll)
		}
		next := make(map[int64]fsm.DeletionSearch, len(running))
		for _, number := range running {
			start := time.Now()
			search, err := l.stepDeletion(ctx, number, searches[number])
			pause := time.Since(start)
			if err != nil {
				l.log.Debug("cannot commit a step of a deletion", "deletion", fsm.DeletionID(number), "error", err)
				search, pause = searches[number], deletionPoll
			}
			if next[number] = search; !ctxtime.Sleep(ctx, pause) {
				return
			}
		}
		searches = next
	}
}

// stepDeletion commits the next step of a deletion, and returns where the search goes on.
func (l *leadership) stepDeletion(ctx context.Context, number int64, from fsm.DeletionSearch) (fsm.DeletionSearch, error) {
	step, next, err := l.state.findStep(number, from)
	if err != nil || step == nil {
		return next, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTermTimeout)
	defer cancel()
	results, _, err := l.proposer.Propose(ctx, []Call{{Command: *step}})
	if err != nil || results[0].Outcome != fsm.OK {
		return fsm.DeletionSearch{}, err
	}
	if step.Last {
		l.log.Info("finished a deletion", "deletion", fsm.DeletionID(number))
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
