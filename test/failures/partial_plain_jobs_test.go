//go:build linux

package failures

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/test/internal/harness"
)

// Each of these jobs is a claim and a save with its token. Neither request is ever repeated.
const (
	keepAliveJob jobKind = "keep-alive job"
	// The caller connects for each request, so HAProxy opens a new connection to the node, too.
	connectingJob jobKind = "connecting job"
)

var plainJobKinds = []jobKind{keepAliveJob, connectingJob}

const (
	// plainCallers is the number of callers for each kind of job. With these few, a handshake is under way at most moments.
	plainCallers = 4
	// plainJobPause leaves the nodes some CPU time.
	plainJobPause = 10 * time.Millisecond
)

// startPlainJobs starts callers that run one job after another. The function stop waits for the jobs in progress.
func (e *entrance) startPlainJobs() (stop func()) {
	ctx, cancel := context.WithCancel(e.s.t.Context())
	var running sync.WaitGroup
	for _, kind := range plainJobKinds {
		for caller := range plainCallers {
			running.Go(func() {
				for i := 0; ctxtime.Sleep(ctx, plainJobPause); i++ {
					key := fmt.Sprint(kind, "-", caller, "-", i)
					e.call(kind, e.s.apiKey, key, kind.claimAndSave)
				}
			})
		}
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	e.s.t.Cleanup(stop)
	return stop
}

// claimAndSave returns the answer to the save, or to the claim if that has failed.
func (kind jobKind) claimAndSave(c *harness.Client, key string) harness.Answer {
	if kind == connectingJob {
		c = c.WithoutKeepAlive()
	}
	claim := c.Claim(harness.ClaimRequest{Scope: trafficScope, Key: key})
	if claim.Outcome != harness.OK {
		return claim.Answer
	}
	if claim.Token == "" {
		return harness.Answer{Outcome: harness.Unknown, Status: claim.Status, Code: "without a token"}
	}
	return c.Put(harness.PutRequest{Scope: trafficScope, Key: key, Token: claim.Token, Body: harness.Encode(key)})
}

func (e *entrance) wantNoPlainJobFailed() {
	e.s.t.Helper()
	for _, kind := range plainJobKinds {
		e.mu.Lock() // the other callers are still running
		jobs := e.since(e.s.brokenAt, kind)
		e.mu.Unlock()
		e.s.t.Logf("%-7s %d of %d %ss failed, latency %s", e.program, len(jobs.unfinished()), len(jobs), kind, jobs.latencies())
		if len(jobs) == 0 {
			e.s.t.Errorf("no %s was sent through %s", kind, e.program)
		}
		if failed := jobs.unfinished(); len(failed) > 0 {
			e.s.t.Errorf("%ss failed through %s: %v", kind, e.program, failed.failures())
		}
	}
}
