package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	// simThrottledFlush allows five log entries each second.
	simThrottledFlush = 200 * time.Millisecond
	// simRequestTimeout is the default of the API.
	simRequestTimeout = 10 * time.Second
)

// simCapacity has the jobs per second that fit into those entries, by the size of a result.
var simCapacity = map[int]float64{1000: 1000, 8000: 155, 100_000: 10}

// simJobs are callers that arrive at a fixed rate, whether or not earlier ones have been served. mu guards ended.
type simJobs struct {
	c        *simCluster
	leader   *simNode
	tenant   fsm.TenantID
	result   []byte
	work     time.Duration
	attempts int // of a claim; a save has only one

	running sync.WaitGroup
	mu      sync.Mutex
	ended   []simJob
}

type simJob struct {
	start, end time.Time
	ran, saved bool
}

// withThrottledDisks runs f with jobs whose results have that size, after ten seconds of light load.
func withThrottledDisks(t *testing.T, nodes, resultBytes int, work time.Duration, f func(*testing.T, *simJobs)) {
	inSimulation(t, nodes, 1, func(t *testing.T, c *simCluster) {
		j := &simJobs{c: c, leader: c.waitLeader(), tenant: simTenant, result: bytes.Repeat([]byte("1"), resultBytes), work: work, attempts: 3}
		setFlush(simThrottledFlush, c.nodes...)
		c.wantElections(0, func() {
			j.offer(0.3, 10*time.Second)
			f(t, j)
			j.running.Wait()
		})
		setFlush(0, c.nodes...)
	})
}

// ofNewTenant returns jobs of the same kind for another tenant.
func (j *simJobs) ofNewTenant(slug string) *simJobs {
	created := j.send(fsm.CreateTenant{PublicID: "ten_" + slug, Slug: slug})
	return &simJobs{c: j.c, leader: j.leader, tenant: created.result.Tenant.ID, result: j.result, work: j.work, attempts: j.attempts}
}

func (j *simJobs) send(cmd fsm.Command) *simOp {
	return j.c.proposeCall(j.leader, simRequestTimeout, Call{Command: cmd, Patient: true})
}

// offer starts jobs at a multiple of the capacity.
func (j *simJobs) offer(load float64, length time.Duration) {
	pause := time.Duration(float64(time.Second) / (load * simCapacity[len(j.result)]))
	for range length / pause {
		j.running.Go(j.run)
		time.Sleep(pause)
	}
}

func (j *simJobs) run() {
	job := simJob{start: time.Now()}
	claim := simClaim(fmt.Sprint(simUnique.Add(1)), "owner", time.Minute)
	claim.ID.Tenant = j.tenant
	for attempt := 0; attempt < j.attempts && !job.ran; attempt++ {
		time.Sleep(time.Duration(attempt) * time.Second)
		job.ran = j.send(claim).result.Outcome == fsm.Granted
	}
	if job.ran {
		time.Sleep(j.work)
		save := simComplete(claim.ID.Key, claim.Token)
		save.ID = claim.ID
		save.Body = j.result
		job.saved = j.send(save).result.Outcome == fsm.Stored
	}
	job.end = time.Now()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ended = append(j.ended, job)
}

// count waits for all jobs, and counts those that match.
func (j *simJobs) count(matches func(simJob) bool) int {
	j.running.Wait()
	return len(j.ended) - len(slices.DeleteFunc(slices.Clone(j.ended), matches))
}

func (j *simJobs) wantNone(what string, matches func(simJob) bool) {
	j.c.t.Helper()
	if got := j.count(matches); got > 0 {
		j.c.t.Errorf("tenant %d: %d of %d jobs %s, want none", j.tenant, got, len(j.ended), what)
	}
}

func (j *simJobs) wantResultsSaved() {
	j.c.t.Helper()
	j.wantNone("ran without being saved", func(job simJob) bool { return job.ran && !job.saved })
}

func (j *simJobs) wantNoFailure() {
	j.c.t.Helper()
	j.wantNone("failed", func(job simJob) bool { return !job.saved })
}

// wantThroughput requires that part of the capacity in each 30 seconds.
func (j *simJobs) wantThroughput(want float64, from, to time.Time) {
	j.c.t.Helper()
	const window = 30 * time.Second
	var parts []float64
	for ; !from.Add(window).After(to); from = from.Add(5 * time.Second) {
		saved := j.count(func(job simJob) bool { return job.saved && job.end.After(from) && job.end.Sub(from) <= window })
		parts = append(parts, float64(saved)/window.Seconds()/simCapacity[len(j.result)])
	}
	j.c.t.Logf("tenant %d got at least %.2f of the capacity", j.tenant, slices.Min(parts))
	if slices.Min(parts) < want {
		j.c.t.Errorf("tenant %d got these parts of the capacity: %.2f; want at least %.2f", j.tenant, parts, want)
	}
}

// keepOldJobs renews a short lease, repeats its claim and replays a result, for that long.
func (j *simJobs) keepOldJobs(length time.Duration) {
	const lease = 15 * time.Second
	held := simClaim("held", "owner", lease)
	j.send(held)
	done := simComplete("done", fsm.Token{})
	j.send(done)
	want := func(cmd fsm.Command, outcome fsm.Outcome) {
		if o := j.send(cmd); o.result.Outcome != outcome {
			j.c.t.Errorf("got %v, want %v", o, outcome)
		}
	}
	j.running.Go(func() {
		for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(lease / 3) {
			want(fsm.Renew{ID: held.ID, Token: held.Token, LeaseMs: lease.Milliseconds()}, fsm.Renewed)
			want(held, fsm.Granted)
			want(simClaim("held", "rival", lease), fsm.InProgress)
			want(simClaim("done", "rival", lease), fsm.Cached)
		}
	})
}

// surge offers a multiple of the capacity, and checks that the cluster finishes started work before it starts more.
func (j *simJobs) surge(load float64, length time.Duration) {
	neighbor := j.ofNewTenant("neighbor")
	neighbor.attempts = 1
	j.keepOldJobs(length)
	neighbor.running.Go(func() { neighbor.offer(0.05, length) })
	began := time.Now()
	j.offer(load, length)
	ended := time.Now()
	j.offer(0.3, 15*time.Second)
	recovered := time.Now()
	j.offer(0.3, 2*time.Second)

	j.wantResultsSaved()
	j.wantThroughput(0.75, began, ended)
	neighbor.wantNoFailure()
	usual := j.work + 5*simThrottledFlush
	j.wantNone("were slow after the surge", func(job simJob) bool { return job.start.After(recovered) && job.end.Sub(job.start) > usual })
}

func TestSimSurge(t *testing.T) {
	t.Parallel()
	withThrottledDisks(t, 3, 8000, 2*time.Second, func(_ *testing.T, j *simJobs) { j.surge(5, 35*time.Second) })
}

func TestSimSurgesOfAllShapes(t *testing.T) {
	testcluster.Nightly(t)
	testcluster.NotUnderRace(t, "it makes millions of calls")
	for size := range simCapacity {
		for _, load := range []float64{2, 5} {
			for _, work := range []time.Duration{0, 2 * time.Second} {
				t.Run(fmt.Sprintf("%d bytes, %v times, work %v", size, load, work), func(t *testing.T) {
					withThrottledDisks(t, 1, size, work, func(_ *testing.T, j *simJobs) { j.surge(load, 2*time.Minute) })
				})
			}
		}
	}
}

func TestSimSurgeOfSeveralTenants(t *testing.T) {
	t.Parallel()
	withThrottledDisks(t, 1, 8000, 2*time.Second, func(_ *testing.T, j *simJobs) {
		const length = 40 * time.Second
		tenants := []*simJobs{j, j.ofNewTenant("second"), j.ofNewTenant("third"), j.ofNewTenant("fourth")}
		began := time.Now()
		for _, tenant := range tenants {
			tenant.running.Go(func() {
				tenant.offer(0.1, 5*time.Second)
				tenant.offer(1.25, length)
			})
		}
		for _, tenant := range tenants {
			tenant.wantResultsSaved()
			tenant.wantThroughput(0.75/float64(len(tenants)), began.Add(5*time.Second), began.Add(length))
		}
	})
}

// These callers never retry.
func TestSimBearableLoadIsNotRejected(t *testing.T) {
	t.Parallel()
	for name, load := range map[string]func(*simJobs){
		"nine tenths of the capacity, and a stall": func(j *simJobs) {
			j.offer(0.9, 10*time.Second)
			setFlush(2*time.Second, j.leader)
			j.offer(0.9, time.Second)
			setFlush(simThrottledFlush, j.leader)
			j.offer(0.9, 30*time.Second)
		},
		"the jobs of seven seconds at once": func(j *simJobs) { j.offer(700, 10*time.Millisecond) },
		"a burst beside locks that save nothing": func(j *simJobs) {
			j.offer(200, 10*time.Millisecond)
			for i := range 1000 {
				for k := range 6 {
					lock := simClaim(fmt.Sprint(i, "/", k), "owner", time.Second)
					lock.ID.Scope = "locks"
					j.running.Go(func() { j.send(lock) })
				}
				j.running.Go(j.run)
				time.Sleep(20 * time.Millisecond)
			}
		},
		"five rivals for each key": func(j *simJobs) {
			for i := range 1000 {
				for rival := range 5 {
					j.running.Go(func() { j.send(simClaim(fmt.Sprint("contested-", i), fmt.Sprint(rival), time.Minute)) })
				}
				j.running.Go(j.run)
				time.Sleep(20 * time.Millisecond)
			}
		},
		"1,000 workers without a pause": func(j *simJobs) {
			for range 1000 {
				j.running.Go(func() {
					for range 10 {
						j.run()
					}
				})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withThrottledDisks(t, 1, 8000, 0, func(_ *testing.T, j *simJobs) {
				j.running.Wait()
				j.attempts = 1
				load(j)
				j.wantNoFailure()
			})
		})
	}
}

func TestSimWebhooksBesideJobs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ webhooks, jobs float64 }{
		"a flood of webhooks": {webhooks: 3, jobs: 0.3},
		"a surge of jobs":     {webhooks: 0.85, jobs: 3},
	} {
		t.Run(name, func(t *testing.T) {
			withThrottledDisks(t, 1, 8000, 0, func(t *testing.T, j *simJobs) {
				const length = 40 * time.Second
				began := time.Now()
				j.running.Go(func() { j.offer(c.jobs, length) })
				var failed simHistory
				pause := time.Duration(float64(time.Second) / (c.webhooks * simCapacity[len(j.result)]))
				for range length / pause {
					j.running.Go(func() {
						event := fsm.AcceptEvent{Tenant: j.tenant, Source: 1, Nonce: 1, ProviderID: "evt_1", Payload: j.result}
						if o := j.send(event); o.err != nil {
							failed.add(o)
						}
					})
					time.Sleep(pause)
				}
				j.wantResultsSaved()
				j.wantThroughput(0.08, began, began.Add(length))
				if c.webhooks < 1 && len(failed.ops) > 0 {
					t.Errorf("%d webhooks were not committed, want none", len(failed.ops))
				}
			})
		})
	}
}
