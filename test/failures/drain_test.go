package failures

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	drainScope   = "drain"
	drainCallers = 8
	drainWaitMs  = 30_000
)

// TestStopLeavesNoLockWithoutAHolder sends SIGTERM to a node whose callers send waitMs, but no owner (L6). Such a caller cannot
// get a lock back after an error.
func TestStopLeavesNoLockWithoutAHolder(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for name, choose := range map[string]func(*harness.Cluster) *harness.Node{
		"leader":   (*harness.Cluster).Leader,
		"follower": func(c *harness.Cluster) *harness.Node { return c.Followers()[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewSteadyCluster(t, 3, "--followers=forward")
			apiKey := c.NewTenant("drain", 0).Key
			awaitSettled(c)
			stopped := choose(c)
			client := harness.NewClient(stopped.URL(), apiKey)
			client.Timeout = 2 * drainWaitMs * time.Millisecond

			batch := startWaitingBatch(t, client)
			var granted atomic.Int64
			var callers sync.WaitGroup
			last := make([]string, drainCallers)
			for i := range last {
				callers.Go(func() { last[i] = claimUntilItFails(t, client, fmt.Sprint("caller ", i), &granted) })
			}
			testcluster.Eventually(t, "the callers get locks", func() bool { return granted.Load() > 10*drainCallers })
			stopped.Terminate()
			callers.Wait()
			assert.Equal(t, "exit code", stopped.Process.ExitCode(), 0)

			var response struct{ Results []harness.Claimed }
			answer := harness.Decode(<-batch, &response)
			if assert.Equal(t, "results of the batch in "+answer.String(), len(response.Results), 2) {
				assert.Equal(t, "the batch holds the free key", response.Results[0].Locked, true)
				assert.Equal(t, "the batch holds the busy key", response.Results[1].Locked, false)
			}

			reader := harness.NewClient(c.Leader().URL(), apiKey)
			for _, key := range last {
				var view harness.View
				harness.UntilTold(func() harness.Answer {
					view = reader.Get(drainScope, key)
					return view.Answer
				})
				assert.Equal(t, "state of "+key, view.State, "absent")
			}
		})
	}
}

// startWaitingBatch returns when a batch has got one lock, and waits for another.
func startWaitingBatch(t *testing.T, client *harness.Client) <-chan harness.Answer {
	t.Helper()
	testcluster.Eventually(t, "the busy key is locked", func() bool {
		return client.Claim(harness.ClaimRequest{Scope: drainScope, Key: "busy", Owner: "holder"}).Locked
	})
	body := harness.Encode(map[string][]harness.ClaimRequest{"records": {
		{Scope: drainScope, Key: "free"},
		{Scope: drainScope, Key: "busy", WaitMs: drainWaitMs},
	}})
	answer := make(chan harness.Answer, 1)
	go func() { answer <- client.Call(http.MethodPost, "/v1/records", body) }()
	testcluster.Eventually(t, "the batch has its free key", func() bool { return client.Get(drainScope, "free").State == "locked" })
	return answer
}

// claimUntilItFails claims free keys until one is not granted, and returns that key. Only a closed port may end that.
func claimUntilItFails(t *testing.T, client *harness.Client, prefix string, granted *atomic.Int64) (key string) {
	for i := 0; ; i++ {
		key = fmt.Sprint(prefix, ".", i)
		claimed := client.Claim(harness.ClaimRequest{Scope: drainScope, Key: key, WaitMs: drainWaitMs})
		if !claimed.Locked {
			assert.Equal(t, "status of "+claimed.String(), claimed.Status, 0)
			return key
		}
		granted.Add(1)
	}
}
