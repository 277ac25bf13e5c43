package failures

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestPause freezes a node under load for longer than its store deadline. Time in which the process stood still says
// nothing about its disk, so it goes on where it was.
func TestPause(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 1, "--store-deadline=2s")
	n, key := c.Nodes[0], c.NewTenant("pause", 0).Key
	done := make(chan struct{})
	var load sync.WaitGroup
	for i := range 8 {
		load.Go(func() {
			client := harness.NewClient(n.URL(), key)
			for j := 0; ; j++ {
				select {
				case <-done:
					return
				default:
					client.Claim(harness.ClaimRequest{Scope: "pause", Key: fmt.Sprint(i, "-", j)})
				}
			}
		})
	}
	for range 3 {
		time.Sleep(200 * time.Millisecond) // the load runs, so that a write is most likely in flight
		n.Pause()
		time.Sleep(2200 * time.Millisecond) // what is tested is a pause of this length
		n.Resume()
	}
	close(done)
	load.Wait()
	n.WaitReady()
	testcluster.Eventually(t, "the log tells of the pause", func() bool { return strings.Contains(n.LogText(), "is starved of CPU time") })
	a := harness.NewClient(n.URL(), key).Claim(harness.ClaimRequest{Scope: "pause", Key: "after"})
	if a.Status != http.StatusOK || !a.Locked {
		t.Errorf("after the pauses: %v", a.Answer)
	}
}
