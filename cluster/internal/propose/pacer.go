package propose

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// creditTime is how much of the log's time may be promised to new jobs before claims have to wait.
	creditTime = 2 * time.Second
	// minCredit, in entries, keeps a very slow log busy. maxCredit keeps the promised saves within a tenant's share of the queue.
	minCredit = 2
	maxCredit = maxQueuedBytes / maxBatchBytes / 4
	// maxClaimDelay is how long a claim may wait for its turn. A claim that would wait longer is rejected at once.
	maxClaimDelay = 2 * time.Second
	// maxPatientDelay replaces it for a Patient call, and still leaves time for the queue within the default request timeout.
	// Each such call holds a connection, which saves need too. So it applies only below maxPatientClaims pending claims.
	maxPatientDelay  = 6 * time.Second
	maxPatientClaims = 2048
	// overloadLasts is how long after a rejection a tenant's claims do not wait. Waiting absorbs a burst, but under lasting
	// overload it would only make every job slower. This time exceeds the pause between the clients' retries.
	overloadLasts = 4 * time.Second
	// repayEvery limits how often claims make the pacer visit all accounts.
	repayEvery = 10 * time.Millisecond
)

// pacer lets jobs start only as fast as the log can save their results. A claim is cheap, and its save arrives only after
// the work. So by the time that the queue is long, too many locks have already been granted.
//
// The pacer resembles a token bucket for each tenant, in which a token is one log entry. It counts the missing tokens, and
// calls them the tenant's debt, so a full bucket needs no state. The bucket's size is the credit, and refilling it is repaying.
// Each new lock adds the cost of its job to the debt. Beyond the credit, a claim waits for its turn, or is rejected if that
// would take too long.
//
// It differs from a plain token bucket in these ways:
//   - The cost is an estimate, because the result does not exist yet: see jobCosts.
//   - The rate is measured. The log repays one entry in the time that a commit takes. For example, an entry holds 31 results
//     of 8 KB. If a commit takes 200 ms, 155 such jobs may start each second.
//   - The tenants that have debts share the rate evenly. They also share the credit: see shareOf.
//   - A tenant repays at least as fast as its jobs really finish, so a cluster that keeps up rejects nothing: see noteCommit.
//   - A tenant repays more slowly while its calls pile up in the queue: see proposalQueue.pressures.
//   - After a rejection, claims beyond the credit are rejected without a wait: see overloadLasts.
//
// mu guards all fields. Lock it after Proposer.mu.
type pacer struct {
	mu        sync.Mutex
	costs     jobCosts
	commits   commitTimes
	pressures map[fsm.TenantID]float64
	accounts  map[fsm.TenantID]account // omits the tenants without a debt
	totalDebt float64                  // the sum over accounts
	repaidAt  time.Time
	// pending counts the claims that the method admit has let in, and that have no result yet.
	pending map[fsm.RecordID]pendingJob
	// rejectedAt has the latest rejection of each tenant, for at least overloadLasts.
	rejectedAt map[fsm.TenantID]time.Time
}

type account struct {
	debt float64
	// unmatched is how much of the debt has been repaid by time since the last commit. Finished jobs repay only what exceeds it.
	unmatched float64
}

type pendingJob struct {
	claims int
	refund float64 // what the tenant was charged, until a claim may have been granted
}

// newClaim is a claim that would get a new lock.
type newClaim struct {
	at int // the index among the calls
	id fsm.RecordID
}

// decision says what becomes of the new claims of one proposal.
type decision struct {
	admitted []fsm.RecordID
	wait     time.Duration // until the turn of the admitted claims
	rejected []int         // indexes among the calls, ascending
}

func newPacer() *pacer {
	return &pacer{
		costs:      newJobCosts(),
		accounts:   make(map[fsm.TenantID]account),
		pending:    make(map[fsm.RecordID]pendingJob),
		rejectedAt: make(map[fsm.TenantID]time.Time),
	}
}

// reset forgets what the pacer has observed, which says little about this node's next term as leader.
func (p *pacer) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.costs = newJobCosts()
	p.commits = commitTimes{}
	p.pressures = nil
	p.totalDebt = 0
	clear(p.accounts)
}

// admitAll learns from the saves and releases among the calls, and admits the claims if their tenant is far from its limit.
// It treats every claim as new, which spares it a look at the state. If it returns false, it has admitted nothing.
func (p *pacer) admitAll(now time.Time, calls []Call) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.costs.expire(now)
	var tenant fsm.TenantID
	var cost float64
	for _, c := range calls {
		switch cmd := c.Command.(type) {
		case fsm.Claim:
			tenant = cmd.ID.Tenant
			cost += p.costs.ofScope(cmd.ID)
		case fsm.Complete:
			p.costs.learn(cmd.ID, len(cmd.Headers)+len(cmd.Body))
		case fsm.Release:
			p.costs.learn(cmd.ID, 0)
		}
	}
	if tenant == 0 { // there is no claim
		return true
	}

	if now.Sub(p.repaidAt) >= repayEvery {
		p.repayByTime(now)
	}
	nearLimit := p.accounts[tenant].debt+cost > p.shareOf(tenant, p.credit())/2
	if nearLimit || p.pressures[tenant] > 0 {
		return false
	}
	p.charge(tenant, cost)
	return true
}

// admit decides about the new claims of one tenant, of which there must be at least one. The caller passes the decision
// to settle when the proposal has ended.
func (p *pacer) admit(now time.Time, claims []newClaim, patient bool) (d decision) {
	p.mu.Lock()
	defer p.mu.Unlock()
	tenant := claims[0].id.Tenant
	maxDelay := maxClaimDelay
	if patient && len(p.pending) < maxPatientClaims {
		maxDelay = maxPatientDelay
	}
	limit := p.limit(now, tenant, maxDelay)
	d.wait = min(p.timeToTurn(tenant), maxDelay)
	for _, c := range claims {
		job := p.pending[c.id]
		switch {
		case job.claims > 0: // a repetition or a rival of an admitted claim starts no further job
		case p.accounts[tenant].debt < limit:
			job.refund = p.costOf(c.id)
			p.charge(tenant, job.refund)
		default:
			d.rejected = append(d.rejected, c.at)
			continue
		}
		job.claims++
		p.pending[c.id] = job
		d.admitted = append(d.admitted, c.id)
	}
	if len(d.rejected) > 0 {
		p.rejectedAt[tenant] = now
	}
	return d
}

// settle ends a decision, whose proposal has returned err. If all claims of a record have failed, no job starts, so its cost is
// refunded. That is common: clients send a copy of a slow request, and cancel the loser.
func (p *pacer) settle(d decision, err error) {
	mayBeGranted := err == nil || errors.Is(err, ErrOutcomeUnknown)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range d.admitted {
		job := p.pending[id]
		job.claims--
		if mayBeGranted {
			job.refund = 0
		}
		p.pending[id] = job
		if job.claims == 0 {
			p.charge(id.Tenant, -job.refund)
			delete(p.pending, id)
		}
	}
}

// noteQueue looks at the calls that did not fit into the next entry. The caller holds Proposer.mu.
func (p *pacer) noteQueue(now time.Time, q *proposalQueue) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pressures = q.pressures(now, p.commits.usual())
}

// noteCommit measures a committed entry, and repays the debts. Since the previous commit, each tenant has then repaid the
// larger of two amounts: its share of the elapsed time, or the cost of its jobs that this entry finishes.
func (p *pacer) noteCommit(now time.Time, took time.Duration, calls []*pendingCall) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commits.add(took)
	maps.DeleteFunc(p.rejectedAt, func(_ fsm.TenantID, at time.Time) bool { return now.Sub(at) >= overloadLasts })
	p.repayByTime(now)
	if len(p.accounts) == 0 {
		return
	}

	finished := make(map[fsm.TenantID]float64)
	for _, c := range calls {
		switch c.command.(type) {
		case fsm.Complete, fsm.Release:
			finished[c.id.Tenant] += p.costs.ofScope(c.id)
		}
	}
	for tenant, a := range p.accounts {
		extra := max(0, finished[tenant]*p.speed(tenant)-a.unmatched)
		a.unmatched = 0
		p.accounts[tenant] = a
		p.charge(tenant, -extra)
	}
}

// The caller of each of the following methods holds p.mu.

func (p *pacer) repayByTime(now time.Time) {
	elapsed := now.Sub(p.repaidAt)
	if elapsed <= 0 { // another caller has read the clock later, but got the mutex first
		return
	}
	p.repaidAt = now
	each := p.entriesIn(elapsed) / float64(max(1, len(p.accounts)))
	for tenant, a := range p.accounts {
		repaid := each * p.speed(tenant)
		a.unmatched += repaid
		p.accounts[tenant] = a
		p.charge(tenant, -repaid)
	}
}

// charge adds to a tenant's debt. A negative amount repays it, but never below zero.
func (p *pacer) charge(tenant fsm.TenantID, amount float64) {
	a := p.accounts[tenant]
	amount = max(amount, -a.debt)
	a.debt += amount
	p.totalDebt += amount
	if a.debt > 0 {
		p.accounts[tenant] = a
	} else {
		delete(p.accounts, tenant)
	}
}

// costOf returns the expected cost of a job. A scope without results may be new, or may have locks that never save anything.
// So its jobs are free, unless the queue shows that the tenant's costs are underestimated.
func (p *pacer) costOf(id fsm.RecordID) float64 {
	if p.pressures[id.Tenant] > 0 {
		return p.costs.ofScopeOrTenant(id)
	}
	return p.costs.ofScope(id)
}

// limit returns the debt from which a tenant's claims are rejected.
func (p *pacer) limit(now time.Time, tenant fsm.TenantID, maxDelay time.Duration) float64 {
	switch {
	case p.speed(tenant) == 0:
		return 0
	case now.Sub(p.rejectedAt[tenant]) < overloadLasts:
		return p.shareOf(tenant, p.credit())
	default:
		return p.shareOf(tenant, p.credit()+p.entriesIn(maxDelay))
	}
}

// timeToTurn estimates when a tenant's debt will be back within its credit.
func (p *pacer) timeToTurn(tenant fsm.TenantID) time.Duration {
	excess := max(0, p.accounts[tenant].debt-p.shareOf(tenant, p.credit()))
	wait := excess * float64(len(p.accounts)) * float64(p.commits.usual())
	return time.Duration(wait)
}

// shareOf returns a tenant's part of a total debt: what the other tenants leave, but at least an equal share.
func (p *pacer) shareOf(tenant fsm.TenantID, total float64) float64 {
	own, hasDebt := p.accounts[tenant]
	tenants := len(p.accounts)
	if !hasDebt {
		tenants++
	}
	ofOthers := p.totalDebt - own.debt
	return max(total-ofOthers, total/float64(tenants))
}

func (p *pacer) credit() float64 { return min(max(p.entriesIn(creditTime), minCredit), maxCredit) }

func (p *pacer) speed(tenant fsm.TenantID) float64 { return 1 - p.pressures[tenant] }

func (p *pacer) entriesIn(d time.Duration) float64 { return float64(d) / float64(p.commits.usual()) }
