package propose

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// ProposePaced is like Propose, but finishes started work before it starts more: see the type pacer. isNew reports whether a
// claim would get a new lock. Only such claims wait or are rejected.
//
// If all calls are rejected, it returns ErrOverloaded. Otherwise it proposes the remaining calls in their order, and the
// result of a rejected claim has the outcome fsm.NotProposed.
func (p *Proposer) ProposePaced(ctx context.Context, calls []Call, isNew func(fsm.Claim) bool) (_ []fsm.Result, _ Receipt, err error) {
	arrived := time.Now()
	if p.pacer.admitAll(arrived, calls) {
		return p.Propose(ctx, calls)
	}

	var claims []newClaim
	for i, c := range calls {
		if claim, ok := c.Command.(fsm.Claim); ok && !p.isInFlight(claim.ID) && isNew(claim) {
			claims = append(claims, newClaim{at: i, id: claim.ID})
		}
	}
	if len(claims) == 0 {
		return p.Propose(ctx, calls)
	}
	patient := len(calls) == 1 && calls[0].Patient
	d := p.pacer.admit(time.Now(), claims, patient)
	defer func() { p.pacer.settle(d, err) }()
	if len(d.rejected) > 0 {
		p.cfg.Rejected.Inc()
	}
	if len(d.rejected) == len(calls) {
		return nil, Receipt{}, ErrOverloaded
	}

	// A batch has a single response, so a wait would also delay its saves, renewals and replays.
	mustWait := d.wait > 0 && len(claims) == len(calls)
	if mustWait && !ctxtime.Sleep(ctx, d.wait) {
		return nil, Receipt{}, markIfOverdue(ctx, ErrOverloaded, arrived)
	}
	return p.proposeWithout(ctx, calls, d.rejected)
}

// isInFlight reports whether an entry without a known outcome concerns the record. A claim may repeat one in that entry, and
// must then learn its outcome.
func (p *Proposer) isInFlight(id fsm.RecordID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.batches {
		if slices.ContainsFunc(b.calls, func(c *pendingCall) bool { return c.id == id }) {
			return true
		}
	}
	return false
}

// proposeWithout proposes the calls, except for those at the given indexes, which must be in ascending order.
func (p *Proposer) proposeWithout(ctx context.Context, calls []Call, rejected []int) ([]fsm.Result, Receipt, error) {
	rest := slices.Clone(calls)
	for _, i := range slices.Backward(rejected) {
		rest = slices.Delete(rest, i, i+1)
	}
	results, receipt, err := p.Propose(ctx, rest)
	if err != nil {
		return nil, Receipt{}, err
	}
	for _, i := range rejected {
		results = slices.Insert(results, i, fsm.Result{Outcome: fsm.NotProposed})
	}
	return results, receipt, nil
}

const (
	// A tenant's new jobs start more slowly once its calls have been queued for usualBacklog, and not at all from maxBacklog
	// on. The clients give up on an attempt after five seconds.
	usualBacklog = time.Second
	maxBacklog   = 4 * time.Second
	// usualFill is the part of its share of the queue that a tenant may fill before its new jobs start more slowly.
	usualFill = 0.5
	// maxEventPressure lets a tenant start some jobs during a flood of its webhooks.
	maxEventPressure = 0.9
)

// pressures says how far behind the queue is for each tenant: from 0, which it omits, to 1 for the most that is tolerable.
// The pressure rises gradually. If claims were only switched on and off, all retries would enter together at each opening.
func (q *proposalQueue) pressures(now time.Time, entryTime time.Duration) (byTenant map[fsm.TenantID]float64) {
	// After a stall, the calls are old although the queue will be empty in a moment. So their age counts only up to the time
	// that the whole queue may take. Entries are at least half full on average.
	entries := 2 * max(q.shares.total.calls/maxBatchCalls, q.shares.total.bytes/maxBatchBytes)
	if entries == 0 {
		return nil
	}
	longest := time.Duration(entries) * entryTime

	seen := make(map[lane]bool)
	byTenant = make(map[fsm.TenantID]float64)
	for _, pr := range q.proposals {
		if seen[pr.lane] {
			continue
		}
		seen[pr.lane] = true
		backlog := min(now.Sub(pr.arrived), longest)
		byTime := float64(backlog-usualBacklog) / float64(maxBacklog-usualBacklog)
		bySpace := (q.shares.fill(pr.lane) - usualFill) / (1 - usualFill)
		pressure := min(max(byTime, bySpace), 1)
		if pr.lane.traffic == events {
			pressure = min(pressure, maxEventPressure)
		}
		if pressure > byTenant[pr.lane.tenant] {
			byTenant[pr.lane.tenant] = pressure
		}
		if len(seen) == len(q.shares.byLane) {
			break
		}
	}
	return byTenant
}
