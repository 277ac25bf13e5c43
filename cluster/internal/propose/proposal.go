package propose

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// Call is one command to propose.
type Call struct {
	Command fsm.Command
	// Wait lets a Claim that meets a live lock wait on the leader, first come first served: until it is granted, the
	// record completes, leadership moves or this time is over. At most MaxWait; 0 answers at once.
	Wait time.Duration
}

// Receipt is the log entry that applied a call.
type Receipt struct{ Index, Term uint64 }

// proposal holds the calls of one Propose, which share an entry. The proposer's lock guards its fields until done is
// closed.
type proposal struct {
	calls   []*pendingCall
	bytes   int
	work    int   // see Config.ExtraWork
	turn    int64 // see proposalQueue
	open    int   // calls without a result
	results []fsm.Result
	receipt Receipt
	err     error
	done    chan struct{}
	gone    bool   // nobody waits for the results any more
	waits   bool   // some of the calls may wait for a lock; never changes
	level   uint32 // the feature level that the cluster needs; never changes

	one       [1]*pendingCall // memory for calls, results and the call if there is only one
	oneCall   pendingCall
	oneResult [1]fsm.Result
}

// pendingCall is a call without a result yet.
type pendingCall struct {
	proposal *proposal
	at       int // its place in the proposal
	command  fsm.Command
	id       fsm.RecordID
	frame    []byte

	waitUntil time.Time   // of a claim that may wait; zero otherwise
	last      *fsm.Result // the last result, if that was InProgress
	claims    int         // number of times the call is in batches without an outcome
	waiting   bool        // the last result was InProgress, and the call waits for the lock
	queued    bool        // the call is in its key's queue
	settled   bool
}

// newProposal encodes the calls. It rejects a command that cannot be decoded again, because such a command in the log
// would stop every node.
func newProposal(calls []Call, now time.Time) (*proposal, error) {
	p := &proposal{open: len(calls), done: make(chan struct{})}
	var pending []pendingCall
	if len(calls) == 1 {
		p.calls, p.results = p.one[:], p.oneResult[:]
	} else {
		p.calls, p.results = make([]*pendingCall, len(calls)), make([]fsm.Result, len(calls))
		pending = make([]pendingCall, len(calls))
	}
	room := len(calls) * fsm.UsualCommandBytes
	for _, c := range calls {
		if save, ok := c.Command.(fsm.Complete); ok {
			room += len(save.Headers) + len(save.Body)
		}
	}
	frames := make([]byte, 0, room)
	for i, c := range calls {
		call := &p.oneCall
		if pending != nil {
			call = &pending[i]
		}
		frame := fsm.AppendEncoded(frames, c.Command)
		frames = frame[len(frame):]
		if err := fsm.Validate(frame); err != nil {
			return nil, fmt.Errorf("propose command %d of %d: %w", i+1, len(calls), err)
		}
		command := fsm.Bare(c.Command)
		*call = pendingCall{proposal: p, at: i, command: command, id: RecordOf(command), frame: slices.Clip(frame)}
		if _, ok := c.Command.(fsm.Claim); ok && c.Wait > 0 {
			call.waitUntil = now.Add(min(c.Wait, MaxWait))
			p.waits = true
		}
		p.calls[i] = call
		p.bytes += len(call.frame)
		p.level = max(p.level, fsm.RequiredLevel(c.Command))
	}
	return p, nil
}

func (p *proposal) load() load { return load{len(p.calls), p.bytes} }

// tenant returns the tenant that sent the calls; 0 for the cluster itself and its operators.
func (p *proposal) tenant() fsm.TenantID {
	if len(p.calls) == 0 {
		return 0
	}
	return p.calls[0].id.Tenant
}

// RecordOf returns the record that a command concerns. For an incoming event, only the tenant is set. For other
// commands, the result is zero.
func RecordOf(cmd fsm.Command) fsm.RecordID {
	switch c := cmd.(type) {
	case fsm.Claim:
		return c.ID
	case fsm.Complete:
		return c.ID
	case fsm.Renew:
		return c.ID
	case fsm.Release:
		return c.ID
	case fsm.Delete:
		return c.ID
	case fsm.AcceptEvent:
		return fsm.RecordID{Tenant: c.Tenant}
	}
	return fsm.RecordID{}
}

// owner returns the owner that a claim names.
func (c *pendingCall) owner() string {
	claim, _ := c.command.(fsm.Claim)
	return claim.Owner
}

// settle gives a call its result. The proposal is done when every call has one.
func (c *pendingCall) settle(r fsm.Result, at Receipt) {
	if c.settled || c.proposal.err != nil {
		return
	}
	c.settled = true
	c.proposal.results[c.at] = r
	if at.Index != 0 {
		c.proposal.receipt = at
	}
	c.proposal.open--
	c.proposal.finishIfSettled()
}

func (p *proposal) finishIfSettled() {
	if p.open == 0 && p.err == nil {
		close(p.done)
	}
}

// fail ends a proposal with an error, unless it has its results already.
func (p *proposal) fail(err error) {
	if p.err != nil || p.open == 0 && p.isDone() {
		return
	}
	p.err = err
	close(p.done)
}

func (p *proposal) isDone() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// nextWait returns the earliest instant at which a call stops waiting; zero if none waits.
func (p *proposal) nextWait() (next time.Time) {
	for _, c := range p.calls {
		if !c.settled && !c.waitUntil.IsZero() && (next.IsZero() || c.waitUntil.Before(next)) {
			next = c.waitUntil
		}
	}
	return next
}

// Records are those that the calls of an entry concern.
type Records []*pendingCall

// EndAt reports whether a lease or TTL of one of them ends in this millisecond.
func (r Records) EndAt(m *fsm.Machine, nowMs int64) bool {
	return slices.ContainsFunc(r, func(c *pendingCall) bool { return m.EndsAt(c.id, nowMs) })
}

// batch is the content of one log entry.
type batch struct {
	id        fsm.BatchID
	proposals []*proposal
	slots     []*pendingCall // one per command: the calls of the proposals, and waiting claims of others
	bytes     int
	usage     *fsm.RecordUsage // usage counts, after the slots; nil without any
	// first is, for each key, the first call of the batch that may wait for its lock.
	first map[fsm.RecordID]*pendingCall

	index     uint64    // in the log; set when raft gave up on the batch with an unknown outcome
	suspectAt time.Time // when that was
}

func (b *batch) add(c *pendingCall) {
	b.slots = append(b.slots, c)
	b.bytes += len(c.frame)
	c.claims++
}

// addBefore adds a call before another one, unless that would change the order of a proposal's own calls.
func (b *batch) addBefore(next, c *pendingCall) {
	b.add(c)
	if i := slices.Index(b.slots, next); i >= 0 && len(c.proposal.calls) == 1 {
		copy(b.slots[i+1:], b.slots[i:])
		b.slots[i] = c
	}
}

// sharesGrant reports whether another call also got the lock that was granted to c. Then c repeated its owner's claim,
// or the owner claimed twice.
func (b *batch) sharesGrant(c *pendingCall, results []fsm.Result) bool {
	for i, other := range b.slots {
		if other == c && results[i].Reentered {
			return true
		}
		sameOwner := other != c && other.id == c.id && other.owner() == c.owner()
		if sameOwner && results[i].Outcome == fsm.Granted && !other.proposal.gone {
			return true
		}
	}
	return false
}

func (b *batch) noteFirst(c *pendingCall) {
	if b.first == nil {
		b.first = make(map[fsm.RecordID]*pendingCall)
	}
	if b.first[c.id] == nil {
		b.first[c.id] = c
	}
}

func (b *batch) frames() [][]byte {
	frames := make([][]byte, len(b.slots), len(b.slots)+1)
	for i, c := range b.slots {
		frames[i] = c.frame
	}
	if b.usage != nil {
		frames = append(frames, fsm.Encode(*b.usage))
	}
	return frames
}

// callCost is a fixed cost in bytes for each call, besides its size. It lets maxBatchCalls small calls weigh as much as
// a full entry.
const callCost = maxBatchBytes / maxBatchCalls

// proposalQueue holds the proposals that wait for an entry. Tenants take turns (self-clocked fair queueing), so a claim
// does not wait for the megabytes of another tenant. Each tenant's proposals keep their order.
type proposalQueue struct {
	proposals []*proposal // in the order of their turns
	turn      int64       // of the one that was taken last
	shares    shares
}

func newProposalQueue() proposalQueue {
	return proposalQueue{shares: newShares(load{MaxQueuedCalls, maxQueuedBytes})}
}

// room reports whether the proposal fits into the queue.
func (q *proposalQueue) room(pr *proposal) bool { return q.shares.room(pr.tenant(), pr.load()) }

// add queues a proposal.
func (q *proposalQueue) add(pr *proposal) {
	tenant, l := pr.tenant(), pr.load()
	pr.turn = max(q.turn, q.shares.byTenant[tenant].turn) + int64(l.bytes+(l.calls+pr.work)*callCost)
	q.shares.add(tenant, l, pr.turn)
	at := len(q.proposals)
	if at > 0 && q.proposals[at-1].turn > pr.turn {
		at = sort.Search(at, func(i int) bool { return q.proposals[i].turn > pr.turn })
	}
	q.proposals = slices.Insert(q.proposals, at, pr)
}

// addFirst queues a proposal before all others.
func (q *proposalQueue) addFirst(pr *proposal) {
	tenant := pr.tenant()
	pr.turn = q.turn
	q.shares.add(tenant, pr.load(), max(q.turn, q.shares.byTenant[tenant].turn))
	q.proposals = slices.Insert(q.proposals, 0, pr)
}

// remove removes a proposal and reports whether it was in the queue.
func (q *proposalQueue) remove(pr *proposal) bool {
	i := slices.Index(q.proposals, pr)
	if i < 0 {
		return false
	}
	q.proposals = slices.Delete(q.proposals, i, i+1)
	q.shares.remove(pr.tenant(), pr.load())
	return true
}

// take removes the first n proposals.
func (q *proposalQueue) take(n int) {
	for _, pr := range q.proposals[:n] {
		q.turn = pr.turn
		q.shares.remove(pr.tenant(), pr.load())
	}
	q.proposals = slices.Delete(q.proposals, 0, n)
}

// clear empties the queue.
func (q *proposalQueue) clear() (all []*proposal) {
	all, q.proposals = q.proposals, nil
	q.shares.clear()
	return all
}
