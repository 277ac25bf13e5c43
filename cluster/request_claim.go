package cluster

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/fsm"
)

// Claim is like Propose, but skips the write to the log if no call can change anything. These calls change nothing:
//
//   - a claim of a completed record;
//   - a claim that finds a live lock, unless the caller wants to wait for that lock;
//   - a release of another holder's lock;
//   - a request to save a result (fsm.Complete) that cannot succeed, because the record is completed, the token holds no
//     lock, or the tenant may not create a record.
//
// The leader answers such calls from its state, after a majority has confirmed that it still leads. If at least one call may
// change something, the calls go to the log together, in one entry. But a call that changes nothing stays out of that entry if
// it involves a large result (the response that a record saves):
//
//   - A Complete that will be rejected would only fill the log with its large result.
//   - A claim of a completed record would make every node read the large result from disk, because each node needs it to
//     update its digest (the hash of its state).
//
// The returned values lack the headers and body of a large record. [State.Load] fills them in.
func (q *requests) Claim(ctx context.Context, calls ...Call) ([]fsm.Result, Receipt, error) {
	largeBytes := q.state.preread(calls)
	// Most claims are for new keys. They go to the log anyway, so they need not wait for a confirmation.
	if _, _, allIdle := q.state.replay(calls); !allIdle {
		worthSplitting := len(calls) != 1 && largeBytes+q.state.idleBytes(calls) > maxIdleBytes
		if !worthSplitting {
			return q.Propose(ctx, calls...)
		}
	}
	if !q.clusterView.IsLeader() || q.clusterView.draining.Load() {
		return nil, Receipt{}, ErrNotLeader
	}
	term := q.clusterView.readyTerm.Load()
	switch err := q.leadership.confirmer.confirm(ctx); {
	case errors.Is(err, ErrUnavailable) && ctx.Err() == nil:
		return q.Propose(ctx, calls...) // the log may still answer in time
	case err != nil:
		return nil, Receipt{}, err
	}

	results, at, ok := q.state.replay(calls)
	if !q.leadership.servedBy(ctx, term) {
		return nil, Receipt{}, ErrUnavailable
	}
	if !ok {
		return q.proposeWithoutIdle(ctx, term, calls)
	}
	q.countReplays(calls, results)
	return results, at, nil
}

// maxIdleBytes decides what Claim does with a mix of idle calls, which change nothing, and other calls. To keep the idle
// calls out of the log, Claim needs an extra confirmation by a majority, which pays off only for large results. So Claim
// adds up the sizes of the results that the idle calls try to save or would replay. If the sum is at most maxIdleBytes, the
// idle calls go to the log with the other calls.
const maxIdleBytes = 16 << 10

// idleBytes finds the fsm.Complete calls that would change nothing in this node's current state, and returns the total size
// of their headers and bodies.
func (s *State) idleBytes(calls []Call) (bytes int) {
	nowMs := s.clock.nowMs()
	s.read(func(m *fsm.Machine) {
		for _, c := range calls {
			if save, ok := c.Command.(fsm.Complete); ok {
				if _, idle := m.ReplayResult(save, nowMs); idle {
					bytes += len(save.Headers) + len(save.Body)
				}
			}
		}
	})
	return bytes
}

// proposeWithoutIdle answers two kinds of calls from the state: claims of completed records, and fsm.Complete calls that
// would change nothing. It proposes the other calls. A majority must have just confirmed that this node is the leader in the
// given term.
func (q *requests) proposeWithoutIdle(ctx context.Context, term uint64, calls []Call) ([]fsm.Result, Receipt, error) {
	results := make([]fsm.Result, len(calls))
	var readAt Receipt
	var rest []Call
	var restIndexes []int // the index in calls of each call in rest
	// deletes is true once the loop has passed a Delete. That command may remove a completed record, so the claims after it
	// must go to the log. No other command can change what a claim of a completed record returns.
	deletes := false
	for i, c := range calls {
		switch cmd := fsm.Bare(c.Command).(type) {
		case fsm.Delete:
			deletes = true
		case fsm.Claim:
			replayed, at, idle := q.state.replay(calls[i : i+1])
			if idle && !deletes && replayed[0].Outcome == fsm.Cached {
				readAt = at
				results[i] = replayed[0]
				continue
			}
		case fsm.Complete:
			// A Complete without a token always goes to the log. Saving a result without a lock counts as a claim in the
			// tenant's usage, and the state machine checks and counts that usage when it applies the entry.
			replayed, at, idle := q.state.replay(calls[i : i+1])
			if idle && !cmd.Token.IsZero() {
				readAt = at
				results[i] = replayed[0]
				continue
			}
		}
		rest = append(rest, c)
		restIndexes = append(restIndexes, i)
	}
	if !q.leadership.servedBy(ctx, term) {
		return nil, Receipt{}, ErrUnavailable
	}

	proposed, at, err := q.Propose(ctx, rest...)
	if errors.Is(err, ErrOverloaded) && len(rest) < len(calls) {
		q.countReplays(calls, results)
		return results, readAt, nil
	}
	if err != nil {
		return nil, Receipt{}, err
	}
	q.countReplays(calls, results)
	for i, index := range restIndexes {
		results[index] = proposed[i]
	}
	return results, at, nil
}

// MayGrant returns how many of the calls are claims that would get a lock in this node's current state. The state may
// change a moment later.
func (s *State) MayGrant(calls ...Call) (count int) {
	s.preread(calls)
	nowMs := s.clock.nowMs()
	s.read(func(m *fsm.Machine) {
		for _, c := range calls {
			if claim, ok := c.Command.(fsm.Claim); ok && m.MayGrant(claim, c.Wait > 0, nowMs) {
				count++
			}
		}
	})
	return count
}

// replay answers the calls from this node's current state. ok is false if one of them must go to the log.
func (s *State) replay(calls []Call) (results []fsm.Result, at Receipt, ok bool) {
	nowMs := s.clock.nowMs()
	err := s.read(func(m *fsm.Machine) {
		at = Receipt{Index: m.Index(), Term: m.Term()}
		for _, c := range calls {
			var r fsm.Result
			settled := false
			switch cmd := c.Command.(type) {
			case fsm.Claim:
				r, settled = m.Replay(cmd, nowMs)
			case fsm.Release:
				r, settled = m.ReplayRelease(cmd, nowMs)
			case fsm.Complete:
				r, settled = m.ReplayResult(cmd, nowMs)
			}
			mustWait := r.Outcome == fsm.InProgress && c.Wait > 0
			if !settled || mustWait {
				return
			}
			results = append(results, r)
		}
		ok = len(calls) > 0
	})
	return results, at, ok && err == nil
}
