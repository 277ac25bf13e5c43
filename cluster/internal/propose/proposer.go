// Package propose turns the calls that a leader receives into log entries, and gives each call its result.
//
// The leader has one proposer. It collects the calls that arrive while an entry is in flight and proposes them together as
// the next entry (group commit). Tenants take turns in the queue and share its capacity (proposal.go). Each call
// gets the result that this node's own state machine computed when it applied the entry.
//
// If leadership is lost while an entry is in flight, raft cannot say whether the entry was committed, but the log can. The
// node waits until its state machine has applied the entry's index. If it finds its own entry there, it returns the results
// as usual. If it finds another entry, nothing was applied, and the call may go to the new leader. If neither shows in time,
// the outcome is reported as unknown.
package propose

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Bounds of the proposer.
const (
	// MaxQueuedCalls and maxQueuedBytes bound the calls that wait to be proposed. Further calls get ErrBusy. See
	// shares.
	MaxQueuedCalls = 16_384
	maxQueuedBytes = 64 << 20
	// maxWaiters bounds the claims that wait for a lock. Further claims are answered at once. See shares.
	maxWaiters = 16_384
	// maxBatchCalls and maxBatchBytes bound a log entry. A larger proposal gets an entry of its own. A follower that is
	// behind receives many entries in one request. Leader and follower hold that request in memory, and it
	// must arrive within the transport's timeout.
	maxBatchCalls = 512
	maxBatchBytes = 256 << 10
	// MaxCallsPerProposal bounds one Propose.
	MaxCallsPerProposal = 256
	// MaxWait bounds Call.Wait.
	MaxWait = 30 * time.Second
	// enqueueTimeout bounds how long raft may take to accept an entry.
	enqueueTimeout = time.Second
	// refusedPause is the pause after raft rejected an entry. Without it, claims that wait for a lock would be proposed
	// in a busy loop.
	refusedPause = 10 * time.Millisecond
	// SettleTimeout bounds how long a call waits for the outcome of an entry that raft gave up on.
	SettleTimeout = 3 * time.Second
)

// The errors of a proposal. Package cluster exports them, and says what they mean.
var (
	ErrNotLeader      = errors.New("this node is not the leader")
	ErrBusy           = errors.New("the proposal queue is full")
	ErrUnavailable    = errors.New("the cluster could not answer in time")
	ErrOutcomeUnknown = errors.New("the outcome is unknown")
)

// Config is what a Proposer needs of its node.
type Config struct {
	NowMs      func() int64             // the cluster clock
	Machine    func() *fsm.Machine      // only called by OnApply, on the goroutine that applies
	CheckLevel func(level uint32) error // refuses a feature level that the cluster has not reached
	ExtraWork  func(fsm.Command) int    // see fsm.Directory.ExtraWork; nil counts none

	BatchCalls, CommitSeconds prometheus.Observer
	Rejected, Unknown         prometheus.Counter
}

// Apply is raft.Raft.Apply.
type Apply func(entry []byte, timeout time.Duration) raft.ApplyFuture

// Proposer turns concurrent calls into log entries. Only one entry is in flight at a time, and the next one fills
// meanwhile. So the slower a commit is, the more calls share it.
type Proposer struct {
	cfg   Config
	Usage *UsageBuffer // goes into the next entry

	mu      sync.Mutex
	leading bool
	paused  bool // while the state is replaced
	held    bool // while leadership is transferred
	queue   proposalQueue
	wake    chan struct{}
	batches map[fsm.BatchID]*batch // in flight, or with an unknown outcome
	applied uint64                 // last log index applied
	jumped  uint64                 // index of the last snapshot that replaced the state
	waits   waitQueues

	batchPrefix [8]byte
	batchCount  uint64
}

// New returns a Proposer that rejects calls until Open.
func New(cfg Config) *Proposer {
	p := &Proposer{
		cfg: cfg, Usage: newUsageBuffer(), queue: newProposalQueue(),
		wake: make(chan struct{}, 1), batches: make(map[fsm.BatchID]*batch),
	}
	_, _ = rand.Read(p.batchPrefix[:]) // never fails (crypto/rand)
	p.waits = newWaitQueues(p.signal, &p.mu, cfg.NowMs)
	return p
}

// Propose queues the calls and waits for their results.
func (p *Proposer) Propose(ctx context.Context, calls []Call) ([]fsm.Result, Receipt, error) {
	pr, err := newProposal(calls, time.Now())
	if err != nil {
		return nil, Receipt{}, err
	}
	if err := p.enqueue(pr); err != nil {
		return nil, Receipt{}, err
	}
	if err := p.await(ctx, pr); err != nil {
		return nil, Receipt{}, err
	}
	return pr.results, pr.receipt, nil
}

func (p *Proposer) enqueue(pr *proposal) error {
	if p.cfg.ExtraWork != nil {
		for _, c := range pr.calls {
			pr.work += p.cfg.ExtraWork(c.command)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leading {
		return ErrNotLeader
	}
	if p.paused {
		return ErrUnavailable
	}
	if err := p.cfg.CheckLevel(pr.level); err != nil {
		return err
	}
	if !p.queue.room(pr) {
		p.cfg.Rejected.Inc()
		return ErrBusy
	}
	p.queue.add(pr)
	p.signal()
	return nil
}

// signal tells Run that there is something to propose.
func (p *Proposer) signal() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// await waits until the proposal is done, its calls have waited long enough, or ctx ends.
func (p *Proposer) await(ctx context.Context, pr *proposal) error {
	if pr.waits && p.awaitWaiters(ctx, pr) {
		return pr.err
	}
	select {
	case <-pr.done:
		return pr.err
	case <-ctx.Done():
		return p.abandon(pr)
	}
}

// awaitWaiters waits as long as calls of the proposal may wait for a lock, and reports whether it got done.
func (p *Proposer) awaitWaiters(ctx context.Context, pr *proposal) bool {
	for {
		p.mu.Lock()
		next := pr.nextWait()
		p.mu.Unlock()
		if next.IsZero() {
			return pr.isDone()
		}
		timer := time.NewTimer(time.Until(next))
		select {
		case <-pr.done:
			timer.Stop()
			return true
		case <-ctx.Done():
			timer.Stop()
			return false
		case now := <-timer.C:
			p.stopWaiting(pr, now)
		}
	}
}

// stopWaiting ends the waits whose time is over. If the call's claim is in an entry in flight, the call gets the result
// of that claim.
func (p *Proposer) stopWaiting(pr *proposal, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range pr.calls {
		if c.waitUntil.IsZero() || now.Before(c.waitUntil) {
			continue
		}
		c.waitUntil = time.Time{}
		if c.waiting && c.claims == 0 {
			p.waits.remove(c)
			p.settleInProgress(c)
		}
	}
}

// abandon gives up on a proposal whose caller has left. The error says what is known now: nothing was proposed, all
// open calls only waited for a lock, or the outcome is unknown.
func (p *Proposer) abandon(pr *proposal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pr.isDone() {
		return pr.err
	}
	pr.gone = true
	if p.queue.remove(pr) {
		pr.fail(ErrUnavailable)
		return pr.err
	}
	for _, c := range pr.calls {
		if c.waiting && c.claims == 0 {
			p.waits.remove(c)
			p.settleInProgress(c)
		}
	}
	if !pr.isDone() {
		p.cfg.Unknown.Inc()
		pr.fail(ErrOutcomeUnknown)
	}
	return pr.err
}

// settleInProgress answers a waiting call with its last result from the log, with the remaining times updated.
func (p *Proposer) settleInProgress(c *pendingCall) {
	c.waiting = false
	c.settle(progressAt(*c.last, p.cfg.NowMs()), Receipt{})
}

func progressAt(r fsm.Result, nowMs int64) fsm.Result {
	if r.LeaseEndMs != fsm.NeverMs {
		r.LeaseRemainingMs = max(1, r.LeaseEndMs-nowMs)
		r.RetryAfterMs = min(fsm.RetryDelayMs, r.LeaseRemainingMs)
	}
	return r
}

// Open makes the proposer accept calls. The caller must also start Run.
func (p *Proposer) Open() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leading = true
}

// Revoke makes the proposer reject calls. Queued proposals fail, and waiting claims return at once. Calls whose entry
// is in flight stay until its outcome is known.
func (p *Proposer) Revoke() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leading = false
	p.Usage.Clear()
	p.dismiss(ErrNotLeader)
}

// Hold keeps calls in the queue until release is called. They fail only if this node steps down meanwhile.
func (p *Proposer) Hold() (release func()) {
	set := func(held bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held = held
		p.signal()
	}
	set(true)
	return func() { set(false) }
}

// Pause rejects new calls and answers those that wait. Entries in flight continue.
func (p *Proposer) Pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = true
	p.dismiss(ErrUnavailable)
}

// Resume ends a pause.
func (p *Proposer) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = false
}

// Idle reports whether no entry is in flight.
func (p *Proposer) Idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.batches) == 0
}

// dismiss fails all queued proposals with err and answers the claims that wait for a lock.
func (p *Proposer) dismiss(err error) {
	for _, pr := range p.queue.clear() {
		pr.fail(err)
	}
	for _, c := range p.waits.clear() {
		if c.claims == 0 {
			p.settleInProgress(c)
		}
	}
}

// Run proposes until ctx ends. stamp gives each entry its time.
func (p *Proposer) Run(ctx context.Context, apply Apply, stamp func(Records) int64) {
	for ctx.Err() == nil {
		b := p.nextBatch()
		switch {
		case b == nil:
			select {
			case <-p.wake:
			case <-ctx.Done():
			}
		case !p.commit(apply, b, stamp(b.slots)):
			ctxtime.Sleep(ctx, refusedPause)
		}
	}
}

// nextBatch takes as many proposals from the queue as fit into an entry. It returns nil if there is nothing to propose.
func (p *Proposer) nextBatch() *batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held {
		return nil
	}
	b := &batch{id: p.nextBatchID()}
	taken, work := 0, 0
	for _, pr := range p.queue.proposals {
		work += pr.work
		full := len(b.slots)+len(pr.calls) > maxBatchCalls || b.bytes+pr.bytes > maxBatchBytes || work > fsm.MaxEntryWork
		if full && len(b.slots) > 0 {
			break
		}
		taken++
		b.proposals = append(b.proposals, pr)
		for _, c := range pr.calls {
			p.addCall(b, c)
		}
	}
	p.queue.take(taken)
	for _, id := range p.waits.takeDue(maxBatchCalls) {
		p.addHead(b, id)
	}
	if len(b.slots) == 0 && len(b.proposals) == 0 {
		return nil
	}
	if c, ok := p.Usage.take(); ok {
		b.usage = &c
	}
	p.batches[b.id] = b
	return b
}

func (p *Proposer) nextBatchID() (id fsm.BatchID) {
	p.batchCount++
	copy(id[:], p.batchPrefix[:])
	binary.LittleEndian.PutUint64(id[8:], p.batchCount)
	return id
}

// addCall adds a call to the batch so that claims get a lock in order of arrival. The first waiting claim goes before a
// new claim of the same key, and after a release or delete that may free the lock. All calls of a batch are concurrent,
// so a release may go first. No claim may stand in a batch twice: both could get the lock, and the caller would learn
// of one only.
func (p *Proposer) addCall(b *batch, c *pendingCall) {
	switch c.command.(type) {
	case fsm.Claim:
		p.addHead(b, c.id)
		b.add(c)
		if !c.waitUntil.IsZero() {
			b.noteFirst(c)
		}
	case fsm.Release, fsm.Delete:
		b.addBefore(b.first[c.id], c)
		p.addHead(b, c.id)
	default:
		b.add(c)
	}
}

// addHead adds the first waiting claim of a key, unless there is none or the batch has it already.
func (p *Proposer) addHead(b *batch, id fsm.RecordID) {
	if head := p.waits.head(id); head != nil && b.first[id] == nil {
		b.add(head)
		b.noteFirst(head)
	}
}

// commit proposes a batch and waits for raft's result. It returns false if raft rejected the entry.
func (p *Proposer) commit(apply Apply, b *batch, stampMs int64) bool {
	p.cfg.BatchCalls.Observe(float64(len(b.slots)))
	start := time.Now()
	future := apply(fsm.EncodeEntry(stampMs, b.id, b.frames()...), enqueueTimeout)
	err := future.Error()
	p.cfg.CommitSeconds.Observe(time.Since(start).Seconds())
	switch {
	case err == nil: // delivered when it was applied
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		p.discard(b, ErrNotLeader)
		return false
	case errors.Is(err, raft.ErrEnqueueTimeout):
		p.discard(b, ErrBusy)
		return false
	default:
		p.suspect(b, future.Index())
	}
	return true
}

// discard fails a batch that was not applied.
func (p *Proposer) discard(b *batch, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failBatch(b, err)
}

// suspect keeps a batch that raft gave up on until the log shows its outcome.
func (p *Proposer) suspect(b *batch, index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.batches[b.id] == nil: // delivered
	case index == 0: // raft shut down before it assigned an index
		p.failBatch(b, ErrOutcomeUnknown)
	case index <= p.jumped: // it may be part of the snapshot
		p.failBatch(b, ErrOutcomeUnknown)
	case index <= p.applied:
		p.failBatch(b, ErrNotLeader)
	default:
		b.index, b.suspectAt = index, time.Now()
	}
}

// failBatch ends a batch without results. Its waiting claims still have an answer: that they wait.
func (p *Proposer) failBatch(b *batch, err error) {
	if p.batches[b.id] == nil {
		return
	}
	delete(p.batches, b.id)
	if errors.Is(err, ErrOutcomeUnknown) {
		p.cfg.Unknown.Inc()
	} else if b.usage != nil && p.leading {
		p.Usage.putBack(*b.usage)
	}
	for _, c := range b.slots {
		c.claims--
		switch {
		case !c.waiting:
			c.proposal.fail(err)
		case errors.Is(err, ErrOutcomeUnknown):
			p.waits.remove(c)
			c.proposal.fail(err)
		case c.queued:
			p.waits.retryLater(c.id)
		case c.claims == 0:
			p.settleInProgress(c)
		}
	}
	for _, pr := range b.proposals {
		if len(pr.calls) == 0 {
			pr.fail(err)
		}
	}
}

// OnApply delivers the results of an applied entry. It recognises this node's entries by their batch id, even if
// another leader committed them. If another entry has taken the index of a batch, that batch was not applied.
func (p *Proposer) OnApply(index, term uint64, e fsm.Entry, results []fsm.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied = index
	if b := p.batches[e.BatchID]; b != nil {
		delete(p.batches, b.id)
		p.deliver(b, Receipt{index, term}, results)
	}
	p.failUpTo(index, ErrNotLeader)
}

// OnRestore notes that a snapshot replaced the state up to index. The outcome of earlier entries cannot be seen any
// more.
func (p *Proposer) OnRestore(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applied, p.jumped = max(p.applied, index), index
	p.Usage.Clear() // the tenants may be others now
	p.failUpTo(index, ErrOutcomeUnknown)
}

func (p *Proposer) failUpTo(index uint64, err error) {
	for _, b := range p.batches {
		if b.index != 0 && b.index <= index {
			p.failBatch(b, err)
		}
	}
}

// Expire gives up on batches whose outcome has been unknown for SettleTimeout.
func (p *Proposer) Expire(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.batches {
		if b.index != 0 && now.Sub(b.suspectAt) > SettleTimeout {
			p.failBatch(b, ErrOutcomeUnknown)
		}
	}
}

// Close gives up on all batches, because no more entries will be applied.
func (p *Proposer) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.batches {
		p.failBatch(b, ErrOutcomeUnknown)
	}
}

func (p *Proposer) deliver(b *batch, at Receipt, results []fsm.Result) {
	for _, pr := range b.proposals {
		pr.receipt = at
		if len(pr.calls) == 0 {
			pr.finishIfSettled()
		}
	}
	now := time.Now()
	for i, c := range b.slots {
		c.claims--
		left := c.waiting && c.proposal.gone
		p.deliverCall(c, results[i], at, now)
		if left && results[i].Outcome == fsm.Granted && !b.sharesGrant(c, results) {
			p.giveBack(c.id, &results[i])
		}
	}
}

func (p *Proposer) deliverCall(c *pendingCall, r fsm.Result, at Receipt, now time.Time) {
	mayWait := p.leading && !p.paused && now.Before(c.waitUntil) && !c.proposal.gone && !c.settled && (c.waiting || p.waits.room(c.id.Tenant))
	switch {
	case r.Outcome == fsm.InProgress && mayWait:
		c.last = new(r)
		p.waits.add(c)
	case r.Outcome == fsm.InProgress && c.claims > 0 && !c.settled:
		// The call claims again further down the log; that answer is the later one.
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

// giveBack releases a lock that was granted to a waiting claim whose caller has left. The release goes before
// everything in the queue: the caller was told that the outcome is unknown, so it may claim again with the same owner,
// and the release must not take that lock away.
//
// A lock that was taken over gets the shortest lease instead, and lapses again. A release would hide from the next holder that
// the work may be done.
func (p *Proposer) giveBack(id fsm.RecordID, grant *fsm.Result) {
	if !p.leading || p.paused {
		return // the lease expires by itself
	}
	var cmd fsm.Command = fsm.Release{ID: id, Token: grant.Token}
	if grant.Attempt > 1 {
		cmd = fsm.Renew{ID: id, Token: grant.Token, LeaseMs: fsm.MinLeaseMs}
	}
	pr, err := newProposal([]Call{{Command: cmd}}, time.Time{})
	if err != nil {
		return
	}
	p.queue.addFirst(pr)
	p.signal()
}

// noteLock tells the claims that wait for a key how a command changed its lock.
func (p *Proposer) noteLock(c *pendingCall, r fsm.Result, at Receipt) {
	if !p.waits.any(c.id) {
		return
	}
	switch r.Outcome {
	case fsm.Granted, fsm.InProgress, fsm.Renewed:
		p.waits.watchLease(c.id, r.LeaseEndMs)
	case fsm.OK, fsm.Deleted:
		p.waits.retryLater(c.id)
	case fsm.Stored:
		if p.cfg.Machine().Peek(c.id, 0).State != fsm.StateCompleted { // deleted again by the same entry
			p.waits.retryLater(c.id)
			return
		}
		for _, w := range p.waits.take(c.id) {
			w.waiting = false
			answer, _ := p.cfg.Machine().Replay(w.command.(fsm.Claim), 0) // its fingerprint may be another
			w.settle(answer, at)
		}
	}
}

// Queued returns the number of calls and bytes that wait to be proposed.
func (p *Proposer) Queued() (calls, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queue.shares.total.calls, p.queue.shares.total.bytes
}

// Waiting returns the number of claims that wait for the lock of a record.
func (p *Proposer) Waiting(id fsm.RecordID) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.waits.byKey[id]; q != nil {
		return len(q.calls)
	}
	return 0
}
