package propose

import (
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// waitQueues holds the claims that wait for a lock, in order of arrival for each key. The queues exist only in the leader's
// memory. They decide which claim is proposed next, but the log decides which claim is granted.
//
// Proposer.mu guards all queues. Callers hold it, except for the timer's callback leaseOver, which takes it. No queue in
// byKey is empty, and a call is in its key's queue exactly while pendingCall.queued is true.
type waitQueues struct {
	mu     *sync.Mutex // Proposer.mu
	nowMs  func() int64
	signal func() // wakes Proposer.Run
	byKey  map[fsm.RecordID]*waitQueue
	due    []fsm.RecordID // keys whose first waiting claim must be proposed again
	shares shares         // counts the waiting claims of all keys
}

// waitQueue holds the claims that wait for the lock of one key.
type waitQueue struct {
	calls      []*pendingCall
	leaseEndMs int64       // when the current holder's lease expires
	timer      *time.Timer // fires when the lease expires
}

func newWaitQueues(signal func(), mu *sync.Mutex, nowMs func() int64) waitQueues {
	return waitQueues{
		mu:     mu,
		nowMs:  nowMs,
		signal: signal,
		byKey:  make(map[fsm.RecordID]*waitQueue),
		shares: newShares(load{calls: maxWaiters}),
	}
}

// any reports whether at least one claim is waiting for the lock of a key.
func (w *waitQueues) any(id fsm.RecordID) bool { return w.byKey[id] != nil }

// hasFreeSlot reports whether one more claim of a tenant may wait.
func (w *waitQueues) hasFreeSlot(tenant fsm.TenantID) bool {
	return w.shares.allows(lane{tenant: tenant}, load{calls: 1})
}

// head returns the claim that has waited longest for a key, or nil.
func (w *waitQueues) head(id fsm.RecordID) *pendingCall {
	if q := w.byKey[id]; q != nil {
		return q.calls[0]
	}
	return nil
}

// add appends a call to its key's queue, unless it is there already.
func (w *waitQueues) add(c *pendingCall) {
	c.waiting = true
	if c.queued {
		return
	}
	c.queued = true
	q := w.byKey[c.id]
	if q == nil {
		q = &waitQueue{}
		w.byKey[c.id] = q
	}
	q.calls = append(q.calls, c)
	w.shares.add(lane{tenant: c.id.Tenant}, load{calls: 1}, 0)
}

// remove removes a call from its key's queue.
func (w *waitQueues) remove(c *pendingCall) {
	if !c.queued {
		return
	}
	c.queued = false
	q := w.byKey[c.id]
	i := slices.Index(q.calls, c)
	q.calls = slices.Delete(q.calls, i, i+1)
	w.shares.remove(lane{tenant: c.id.Tenant}, load{calls: 1})
	if len(q.calls) == 0 {
		w.take(c.id)
	}
}

// take removes the queue of a key, and returns its calls.
func (w *waitQueues) take(id fsm.RecordID) []*pendingCall {
	q := w.byKey[id]
	if q == nil {
		return nil
	}
	delete(w.byKey, id)
	w.shares.remove(lane{tenant: id.Tenant}, load{calls: len(q.calls)})
	if q.timer != nil {
		q.timer.Stop()
	}
	for _, c := range q.calls {
		c.queued = false
	}
	return q.calls
}

// clear removes all queues, and returns their calls.
func (w *waitQueues) clear() (all []*pendingCall) {
	for id := range w.byKey {
		all = append(all, w.take(id)...)
	}
	w.due = nil
	return all
}

// retryLater schedules the first waiting claim of a key to be proposed again in the next log entry.
func (w *waitQueues) retryLater(id fsm.RecordID) {
	if w.any(id) && !slices.Contains(w.due, id) {
		w.due = append(w.due, id)
		w.signal()
	}
}

// indexOf returns the place of an owner's first claim among those that wait for a key, or -1.
func (w *waitQueues) indexOf(id fsm.RecordID, owner string) int {
	q := w.byKey[id]
	if q == nil {
		return -1
	}
	return slices.IndexFunc(q.calls, func(c *pendingCall) bool { return c.owner() == owner })
}

// wakeOwner moves a waiting claim of the owner that has just got a key's lock to the front, and schedules it for the next entry.
// That claim gets the same lock. It repeats a claim whose response may never arrive, for example because a follower has frozen.
func (w *waitQueues) wakeOwner(id fsm.RecordID, owner string) {
	i := w.indexOf(id, owner)
	if i < 0 {
		return
	}
	q := w.byKey[id]
	repeated := q.calls[i]
	copy(q.calls[1:], q.calls[:i])
	q.calls[0] = repeated
	w.retryLater(id)
}

// takeDue removes up to `limit` keys from w.due and returns them. The first waiting claim of each must be proposed again.
func (w *waitQueues) takeDue(limit int) []fsm.RecordID {
	n := min(limit, len(w.due))
	due := w.due[:n:n]
	w.due = w.due[n:]
	if len(w.due) > 0 {
		w.signal()
	}
	return due
}

// watchLease sets a timer, so that the first waiting claim of a key is proposed again when the lock's lease expires.
func (w *waitQueues) watchLease(id fsm.RecordID, leaseEndMs int64) {
	q := w.byKey[id]
	if q == nil {
		return
	}
	if q.timer != nil && q.leaseEndMs == leaseEndMs {
		return // the timer is set already
	}
	if q.timer != nil {
		q.timer.Stop()
	}
	if q.leaseEndMs != leaseEndMs {
		for _, c := range q.calls {
			c.last.LeaseEndMs = leaseEndMs // a claim reports it when its wait ends
		}
	}
	q.leaseEndMs = leaseEndMs
	q.timer = nil
	if leaseEndMs == fsm.NeverMs {
		return
	}
	left := time.Duration(leaseEndMs-w.nowMs()) * time.Millisecond
	q.timer = time.AfterFunc(max(left, 0)+time.Millisecond, func() { w.leaseOver(id, q) })
}

func (w *waitQueues) leaseOver(id fsm.RecordID, q *waitQueue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byKey[id] == q {
		q.timer = nil
		w.retryLater(id)
	}
}
