package recordapi

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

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
	results, receipt, full := c.Node().Claim(ctx, calls...)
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
		results, receipt, err := c.Node().Claim(ctx, rest...)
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
		v, _, _ := c.Node().ReadStale(save.ID)
		return v.State != fsm.StateCompleted
	}
	return c.Node().MayGrant(cluster.Call{Command: cmd}) > 0
}
