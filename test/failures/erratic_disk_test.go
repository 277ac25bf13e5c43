//go:build linux

package failures

import (
	"crypto/rand"
	mathrand "math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// erraticDelays returns the delay of one flush after another.
func erraticDelays(isSlow func(flush int) bool) func() time.Duration {
	flush := 0
	return func() time.Duration {
		flush++
		if isSlow(flush) {
			return 500 * time.Millisecond
		}
		return 0
	}
}

func TestErraticDisk(t *testing.T) {
	testcluster.Nightly(t)
	every := func(n int) func(int) bool { return func(flush int) bool { return flush%n == 0 } }
	atRandom := func(int) bool { return mathrand.N(5) == 0 }
	for name, c := range map[string]struct {
		isSlow       func(flush int) bool
		onAll        bool
		pause        time.Duration // between writes
		wantTransfer bool
	}{
		"every second flush":         {isSlow: every(2), wantTransfer: true},
		"every third flush":          {isSlow: every(3), wantTransfer: true},
		"every tenth flush":          {isSlow: every(10), wantTransfer: true},
		"random flushes":             {isSlow: atRandom, wantTransfer: true},
		"all nodes":                  {isSlow: every(10), onAll: true},
		"hiccups on a quiet cluster": {isSlow: every(5), pause: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := harness.PlanCluster(t, 3)
			disks := make(map[*harness.Node]*faults.Calls)
			for _, n := range cluster.Nodes {
				disks[n] = faults.NewFlushes(t)
				n.Within = disks[n].Do
			}
			cluster.RestartAll()
			defer cluster.KillAll() // before the disks are gone
			key := cluster.NewTenant("acme", 0).Key
			leader := cluster.Leader()
			for n, disk := range disks {
				if n == leader || c.onAll {
					disk.DelayBy(erraticDelays(c.isSlow))
				}
			}

			caller := harness.NewClient(leader.URL(), key).Following()
			write := func() harness.Answer { return caller.Put(harness.PutRequest{Scope: "orders", Key: rand.Text()}) }
			began := time.Now()
			for time.Since(began) < time.Minute && cluster.Leader() == leader {
				write()
				time.Sleep(c.pause)
			}
			moved := cluster.Leader() != leader
			tried := strings.Contains(leader.LogText(), "transferring leadership to a node with a faster disk")
			t.Logf("after %v and %d slow flushes: tried %t, moved %t", time.Since(began), disks[leader].Harmed(), tried, moved)
			if c.wantTransfer && !moved {
				t.Errorf("%s still leads:\n%s", leader.Name, leader.LogTail())
			}
			if !c.wantTransfer && tried {
				t.Errorf("%s has tried to transfer leadership:\n%s", leader.Name, leader.LogTail())
			}
			if a := harness.UntilTold(write); a.Outcome != harness.OK {
				t.Errorf("the last write: got %v, want success", a)
			}
		})
	}
}
