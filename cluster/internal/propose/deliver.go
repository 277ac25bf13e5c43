package propose

import (
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// deliver passes the results of an applied batch to its calls. The caller holds p.mu.
func (p *Proposer) deliver(b *batch, at Receipt, results []fsm.Result) {
	for _, pr := range b.proposals {
		pr.receipt = at
		if len(pr.calls) == 0 {
			pr.finishIfSettled()
		}
	}
	now := time.Now()
	for i, c := range b.calls {
		c.inFlight--
		waiterLeft := c.waiting && c.proposal.abandoned
		p.deliverCall(c, results[i], at, now)
		if !waiterLeft || results[i].Outcome != fsm.Granted {
			continue
		}
		ownerWaits := p.waits.indexOf(c.id, c.owner()) >= 0 // see wakeOwner
		if !ownerWaits && !b.sharesGrant(c, results) {
			p.giveBack(c.id, &results[i])
		}
	}
	for i, c := range b.calls {
		holdsLock := results[i].Outcome == fsm.Granted || results[i].Outcome == fsm.Renewed
		if holdsLock && c.proposal.waits && !c.proposal.isDone() {
			p.shortenWaits(c, &results[i], now)
		}
	}
}

// shortenWaits limits the waits of a proposal whose call `holder` has just got or renewed a lock. The caller of a proposal can
// neither use nor renew that lock before it has all results. So the waits end when half of the lease has passed.
//
// A rival claim of a granted key stops waiting at once. It would wait for its own caller, and then take the lock over.
func (p *Proposer) shortenWaits(holder *pendingCall, lock *fsm.Result, now time.Time) {
	halfway := now.Add(MaxWait)
	if lock.LeaseEndMs != fsm.NeverMs {
		halfwayMs := lock.LeaseEndMs - lock.LeaseMs/2 // the lease began before the commit, at the entry's timestamp
		halfway = now.Add(time.Duration(halfwayMs-p.cfg.NowMs()) * time.Millisecond)
	}

	pr := holder.proposal
	for _, c := range pr.calls {
		if c.settled {
			continue
		}
		until := halfway
		if lock.Outcome == fsm.Granted && c.id == holder.id && c.owner() != holder.owner() {
			until = now
		}
		if until.Before(c.waitUntil) {
			c.waitUntil = until
		}
	}
	p.endDueWaits(pr, now)
	select {
	case pr.shortened <- struct{}{}:
	default: // a signal is pending already
	}
}

// mayWait reports whether a claim that has met a live lock may start or continue to wait.
func (p *Proposer) mayWait(c *pendingCall, now time.Time) bool {
	if !p.leading || p.paused {
		return false
	}
	if c.settled || c.proposal.abandoned || !now.Before(c.waitUntil) {
		return false
	}
	return c.waiting || p.waits.hasFreeSlot(c.id.Tenant)
}

// deliverCall finishes a call with its result, or makes the call wait for the lock.
func (p *Proposer) deliverCall(c *pendingCall, r fsm.Result, at Receipt, now time.Time) {
	switch {
	case r.Outcome == fsm.InProgress && p.mayWait(c, now):
		c.last = new(r)
		p.waits.add(c)
	case r.Outcome == fsm.InProgress && c.inFlight > 0 && !c.settled:
		// The claim is also part of another entry in flight, and gets its result from that entry.
	case c.waiting:
		p.leaveQueue(c, r, at)
	default:
		c.settle(r, at)
	}
	p.noteLock(c, r, at)
}

// leaveQueue ends a call's wait with a result.
func (p *Proposer) leaveQueue(c *pendingCall, r fsm.Result, at Receipt) {
	p.waits.remove(c)
	c.waiting = false
	if r.Outcome != fsm.Granted && r.Outcome != fsm.InProgress {
		p.waits.retryLater(c.id) // the lock is free, and this call did not take it
	}
	c.settle(r, at)
}

// giveBack releases a lock that was granted to a waiting claim whose caller has given up. The caller was told that the
// outcome is unknown, so it may claim again with the same owner, and would then get this same lock. A release that came
// after that claim would take the lock away from the caller. The release therefore goes to the front of the proposal queue.
//
// The claim may have taken the lock over from an earlier holder whose lease had expired. The next holder must learn that this
// earlier holder may have done the work, and a release would erase that fact. So in this case giveBack does not release the
// lock. It sets the shortest lease instead, which soon expires too.
func (p *Proposer) giveBack(id fsm.RecordID, grant *fsm.Result) {
	if !p.leading || p.paused {
		return // the lease expires by itself
	}
	var cmd fsm.Command = fsm.Release{ID: id, Token: grant.Token}
	if grant.Attempt > 1 {
		cmd = fsm.Renew{ID: id, Token: grant.Token, LeaseMs: fsm.MinLeaseMs}
	}
	pr, err := newProposal([]Call{{Command: cmd}}, time.Now())
	if err != nil {
		return
	}
	p.queue.addFirst(pr)
	p.signal()
}

// noteLock tells the claims that wait for the key of call c how that call has changed the key's lock.
func (p *Proposer) noteLock(c *pendingCall, r fsm.Result, at Receipt) {
	if !p.waits.any(c.id) {
		return
	}
	switch r.Outcome {
	case fsm.Granted:
		p.waits.watchLease(c.id, r.LeaseEndMs)
		p.waits.wakeOwner(c.id, c.owner())
	case fsm.InProgress, fsm.Renewed:
		p.waits.watchLease(c.id, r.LeaseEndMs)
	case fsm.OK, fsm.Deleted:
		p.waits.retryLater(c.id)
	case fsm.Stored:
		// The call has saved a result, but a later call in the same entry may have deleted the record.
		if p.cfg.Machine().Peek(c.id, 0).State != fsm.StateCompleted {
			p.waits.retryLater(c.id)
			return
		}
		for _, w := range p.waits.take(c.id) {
			if w.inFlight > 0 {
				continue // the claim is in an entry, where it may have taken effect, so it gets that entry's result
			}
			w.waiting = false
			answer, _ := p.cfg.Machine().Replay(w.command.(fsm.Claim), 0) // checks the waiter's own fingerprint
			if answer.Outcome == fsm.Cached && w.proposal.err == nil {
				p.Usage.Count(w.id.Tenant, fsm.MeterReplays, 1) // the state machine has seen this claim only as a conflict
			}
			w.settle(answer, at)
		}
	}
}
