package gatewayapi

import (
	"context"

	"github.com/syllecta/syllecta/api/internal/limiter"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/fsm"
)

// The events of one batch can need 130 MiB while they are split, encrypted and committed, however small the body is. So a node
// works on only a few large batches at a time: one for each budgetPerBatch of its memory budget, within these bounds. One tenant
// gets at most half of those slots.
const (
	minBatches, maxBatches = 2, 16
	budgetPerBatch         = 512 << 20
)

// waitingForBatches is the argument of outOfTime for a batch that has got no slot.
const waitingForBatches = "waiting for other large batches; nothing was accepted, so send the webhook again"

// newBatchSlots returns the slots for large batches. Each slot counts as one byte of the pool.
func newBatchSlots(p *pipeline.Server) *limiter.Memory {
	return limiter.NewMemory(func() int64 {
		var budget int64
		if memory := p.Config().Memory; memory != nil {
			budget = memory().Budget
		}
		if budget == 0 { // the node has no limit
			return maxBatches
		}
		return min(max(budget/budgetPerBatch, minBatches), maxBatches)
	})
}

// batchSlot is the slot of one webhook, which it takes only if it turns out to be a large batch.
type batchSlot struct {
	slots          *limiter.Memory
	tenant         fsm.TenantID
	isWanted, held bool
}

// take waits for the slot, or until ctx ends. Further calls do nothing.
func (s *batchSlot) take(ctx context.Context) {
	if !s.isWanted {
		s.isWanted = true
		s.held = s.slots.Take(ctx, s.tenant, 1)
	}
}

// timedOut reports whether the webhook has waited for its slot in vain.
func (s *batchSlot) timedOut() bool { return s.isWanted && !s.held }

func (s *batchSlot) release() {
	if s.held {
		s.slots.Add(s.tenant, -1)
	}
}
