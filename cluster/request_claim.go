package cluster

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/fsm"
)

// Claim is like Propose, but saves the log write if no call can change anything. Such calls are claims of a completed
// record, claims of a live lock that do not wait for it, releases of another holder's lock, and results that cannot be saved: the
// record is completed, the token holds no lock, or the tenant may not create a record.
//
// The leader answers them from its state, after a majority has confirmed that it still leads. If one call may change
// something, they go to the log in one entry. Large results that are rejected stay out of it, so that they do not fill the log.
// So do replays of large results, which each node would have to read for its digest.
//
// The contents of large records are omitted: see [State.Load].
func (q *requests) Claim(ctx context.Context, calls ...Call) ([]fsm.Result, Receipt, error) {
	largeBytes := q.state.preread(calls)
	// Most claims are of new keys, and are not to wait for a confirmation that they have no use for.
	if _, _, ok := q.state.replay(calls); !ok && (len(calls) == 1 || largeBytes+q.state.idleBytes(calls) <= maxIdleBytes) {
		return q.Propose(ctx, calls...)
	}
	if !q.roster.IsLeader() || q.roster.draining.Load() {
		return nil, Receipt{}, ErrNotLeader
	}
	term := q.roster.readyTerm.Load()
	switch err := q.leadership.confirmer.confirm(ctx); {
	case errors.Is(err, ErrUnavailable) && ctx.Err() == nil:
		return q.Propose(ctx, calls...) // the log may still answer in time
	case err != nil:
		return nil, Receipt{}, err
	}
	results, at, ok := q.state.replay(calls)
	if !q.leadership.servedBy(term) {
		return nil, Receipt{}, ErrUnavailable
	}
	if !ok {
		return q.proposeWithoutIdle(ctx, term, calls)
	}
	q.countReplays(calls, results)
	return results, at, nil
}

// maxIdleBytes bounds the results, sent or replayed, in one Claim that go to the log although they change nothing. To leave them out takes a
// confirmation, which is not worth it for fewer.
const maxIdleBytes = 16 << 10

// idleBytes is the size of the results among the calls that change nothing in this node's current state.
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

// proposeWithoutIdle answers the replays, and the results that change nothing, from the state, and proposes the other calls. A majority has just
// confirmed that this node leads in term.
func (q *requests) proposeWithoutIdle(ctx context.Context, term uint64, calls []Call) ([]fsm.Result, Receipt, error) {
	results := make([]fsm.Result, len(calls))
	var rest []Call
	var places []int
	deletes := false // only a deletion changes what a later claim of a completed record gets
	for i, c := range calls {
		switch cmd := fsm.Bare(c.Command).(type) {
		case fsm.Delete:
			deletes = true
		case fsm.Claim:
			if replayed, _, idle := q.state.replay(calls[i : i+1]); idle && !deletes && replayed[0].Outcome == fsm.Cached {
				results[i] = replayed[0]
				continue
			}
		case fsm.Complete:
			if replayed, _, idle := q.state.replay(calls[i : i+1]); idle && !cmd.Token.IsZero() { // the log counts the usage of one without a token
				results[i] = replayed[0]
				continue
			}
		}
		rest, places = append(rest, c), append(places, i)
	}
	if !q.leadership.servedBy(term) {
		return nil, Receipt{}, ErrUnavailable
	}
	proposed, at, err := q.Propose(ctx, rest...)
	if err != nil {
		return nil, Receipt{}, err
	}
	q.countReplays(calls, results)
	for i, place := range places {
		results[place] = proposed[i]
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
			if !settled || r.Outcome == fsm.InProgress && c.Wait > 0 {
				return
			}
			results = append(results, r)
		}
		ok = len(calls) > 0
	})
	return results, at, ok && err == nil
}
