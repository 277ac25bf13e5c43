package faults

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/testcluster"
)

// A starved process may run for starvedShare of each starvedPeriod. That is the period of a container's CPU limit.
const (
	starvedPeriod = 100 * time.Millisecond
	starvedShare  = starvedPeriod / 20
)

// Starve lets a process run for only a twentieth of the time, until resume is called or the test ends. It uses signals,
// because a control group would outlive a test process that is killed.
func Starve(t *testing.T, p *testcluster.Process) (resume func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var starving sync.WaitGroup
	starving.Go(func() {
		for ctx.Err() == nil {
			p.Signal(syscall.SIGSTOP)
			time.Sleep(starvedPeriod - starvedShare)
			p.Signal(syscall.SIGCONT)
			time.Sleep(starvedShare)
		}
	})
	resume = func() {
		cancel()
		starving.Wait()
	}
	t.Cleanup(resume)
	return resume
}
