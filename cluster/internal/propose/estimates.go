package propose

import (
	"cmp"
	"hash/maphash"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// costWeight is the weight of the latest job in the moving average of costs.
	costWeight = 1.0 / 16
	// A scope's cost is forgotten if it has finished no job for one to two times costsLast. Its claims may now be of a kind
	// that saves nothing.
	costsLast = time.Minute
	// maxCosts is the number of scopes after which costs are forgotten sooner.
	maxCosts = 4096
)

// jobCosts estimates which part of a log entry a job will need for its claim and its result. It goes by the recent jobs of
// the same scope, because one tenant may have both plain locks and large results. pacer.mu guards it.
type jobCosts struct {
	seed          maphash.Seed
	recent, older map[costKey]float64
	recentSince   time.Time
}

// costKey has a hash of the scope, because the scope's bytes may be part of a large request. The hash 0 stands for all scopes.
type costKey struct {
	tenant uint64
	scope  uint64
}

func newJobCosts() jobCosts {
	return jobCosts{seed: maphash.MakeSeed(), recent: make(map[costKey]float64)}
}

func (j *jobCosts) keyOf(id fsm.RecordID) costKey {
	return costKey{uint64(id.Tenant), maphash.String(j.seed, id.Scope)}
}

func (j *jobCosts) get(key costKey) float64 {
	if cost, ok := j.recent[key]; ok {
		return cost
	}
	return j.older[key]
}

// ofScope returns 0 if the record's scope has not finished a job recently.
func (j *jobCosts) ofScope(id fsm.RecordID) float64 { return j.get(j.keyOf(id)) }

// ofScopeOrTenant falls back to the average of the tenant, who may use a new scope for each job.
func (j *jobCosts) ofScopeOrTenant(id fsm.RecordID) float64 {
	return cmp.Or(j.ofScope(id), j.get(costKey{tenant: uint64(id.Tenant)}))
}

// learn notes that a job ends with a result of that size.
func (j *jobCosts) learn(id fsm.RecordID, resultBytes int) {
	const callsPerJob = 2
	jobBytes := resultBytes + callsPerJob*fsm.UsualCommandBytes
	jobsPerEntry := min(maxBatchBytes/jobBytes, maxBatchCalls/callsPerJob)
	cost := 1 / float64(max(1, jobsPerEntry))
	for _, key := range [...]costKey{j.keyOf(id), {tenant: uint64(id.Tenant)}} {
		average := cmp.Or(j.get(key), cost)
		j.recent[key] = average + (cost-average)*costWeight
	}
}

func (j *jobCosts) expire(now time.Time) {
	if now.Sub(j.recentSince) < costsLast && len(j.recent) < maxCosts {
		return
	}
	j.older = j.recent
	j.recent = make(map[costKey]float64)
	j.recentSince = now
}

// minCommitTime stands in for the time of a commit until some have been measured.
const minCommitTime = 50 * time.Microsecond

// commitTimes estimates how long the next entry will take. pacer.mu guards it.
type commitTimes struct {
	latest [16]time.Duration // a ring
	count  int
	mean   time.Duration
}

// add notes a commit. The mean leaves out the slowest one, because a single stall says nothing about the capacity.
func (c *commitTimes) add(took time.Duration) {
	c.latest[c.count%len(c.latest)] = took
	c.count++
	known := c.latest[:min(c.count, len(c.latest))]
	var sum time.Duration
	for _, d := range known {
		sum += d
	}
	c.mean = (sum - slices.Max(known)) / time.Duration(max(1, len(known)-1))
}

func (c *commitTimes) usual() time.Duration { return max(c.mean, minCommitTime) }
