package api

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// bodyCopies is about how many times its size a body takes on its way through buffers and log into the state.
	bodyCopies = 4
	// minBodyRoom lets a few of the largest requests through, so that a full node still saves results for locks.
	minBodyRoom = 8 << 20
)

// bodyRoom lowers a limit of the bytes of bodies in progress to what the memory allows. A body is read before the node can
// refuse it, so a burst of large ones would end a node that is nearly full.
func (s *Server) bodyRoom(most int64) int64 {
	if s.cfg.Memory == nil {
		return most
	}
	m := s.cfg.Memory()
	if m.Budget == 0 {
		return most
	}
	return min(most, max(minBodyRoom, (m.Budget*cluster.MemoryFullPercent/100-m.Used)/bodyCopies))
}

// batchOutcome is what became of calls that do not depend on each other.
type batchOutcome struct {
	results []fsm.Result
	receipt cluster.Receipt
	// full is why the calls whose result has no outcome were left out.
	full error
}

// claimWhatFits is node.Claim, except that a call which finds no room does not fail the replays, renewals and releases beside it.
// A node that is short of room refuses new locks first, and saves only when it would die of them.
func (c *caller) claimWhatFits(ctx context.Context, calls []cluster.Call) (batchOutcome, error) {
	results, receipt, full := c.node.Claim(ctx, calls...)
	if !errors.Is(full, cluster.ErrStorageFull) {
		return batchOutcome{results: results, receipt: receipt}, full
	}
	out := batchOutcome{results: make([]fsm.Result, len(calls)), full: full}
	for _, withSaves := range [...]bool{true, false} {
		var rest []cluster.Call
		var places []int
		for i, call := range calls {
			if !c.creates(call.Command, !withSaves) {
				rest, places = append(rest, call), append(places, i)
			}
		}
		if len(rest) == 0 {
			break
		}
		results, receipt, err := c.node.Claim(ctx, rest...)
		if errors.Is(err, cluster.ErrStorageFull) {
			continue
		}
		if err != nil {
			return batchOutcome{}, err
		}
		for i, place := range places {
			out.results[place] = results[i]
		}
		out.receipt = receipt
		return out, nil
	}
	return batchOutcome{}, full
}

// creates reports whether a command would get a new lock in this node's state or, with saves, store a new result.
func (c *caller) creates(cmd fsm.Command, saves bool) bool {
	if save, ok := cmd.(fsm.Complete); ok && saves {
		v, _, _ := c.node.ReadStale(save.ID)
		return v.State != fsm.StateCompleted
	}
	return c.node.MayGrant(cluster.Call{Command: cmd}) > 0
}
