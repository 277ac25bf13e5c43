package recordapi

import (
	"context"
	"errors"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// batchOutcome has the results of calls that do not depend on each other.
type batchOutcome struct {
	results []fsm.Result
	receipt cluster.Receipt
	// rejection is the error with which the node rejected the batch as a whole, for lack of space or because of overload. It is
	// nil if the node accepted the batch.
	rejection error
}

// whyNotProposed returns the error for the calls whose outcome is fsm.NotProposed.
func (b *batchOutcome) whyNotProposed() error {
	if b.rejection != nil {
		return b.rejection
	}
	return cluster.ErrOverloaded // only overload makes the node leave out calls by itself
}

// claimWhatFits is like Node.Claim, but does not fail the whole batch if the node lacks space for some of its calls. It
// leaves those calls out, so that the replays, renewals and releases in the batch still succeed.
//
// A node that is low on space refuses new locks first. It goes on saving results until a further save would make the node
// fail. So after a refusal, claimWhatFits tries again without the calls that would get a new lock. If that is refused too,
// it also leaves out the calls that would save a new result.
func (c *caller) claimWhatFits(ctx context.Context, calls []cluster.Call) (batchOutcome, error) {
	results, receipt, err := c.Node().Claim(ctx, calls...)
	switch {
	case err == nil:
		return batchOutcome{results: results, receipt: receipt}, nil
	case errors.Is(err, cluster.ErrOverloaded): // no call was proposed
		return batchOutcome{results: make([]fsm.Result, len(calls)), rejection: err}, nil
	case !errors.Is(err, cluster.ErrStorageFull):
		return batchOutcome{}, err
	}
	out := batchOutcome{results: make([]fsm.Result, len(calls)), rejection: err}
	for _, withSaves := range [...]bool{true, false} {
		var rest []cluster.Call
		var indexes []int
		for i, call := range calls {
			if !c.creates(call.Command, !withSaves) {
				rest = append(rest, call)
				indexes = append(indexes, i)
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
		for i, index := range indexes {
			out.results[index] = results[i]
		}
		out.receipt = receipt
		return out, nil
	}
	return batchOutcome{}, out.rejection
}

// creates reports whether a command would get a new lock, according to this node's state. If the parameter saves is true, it
// also returns true for a command that would save a new result.
func (c *caller) creates(cmd fsm.Command, saves bool) bool {
	if save, ok := cmd.(fsm.Complete); ok && saves {
		v, _, _ := c.Node().ReadStale(save.ID)
		return v.State != fsm.StateCompleted
	}
	return c.Node().MayGrant(cluster.Call{Command: cmd}) > 0
}
