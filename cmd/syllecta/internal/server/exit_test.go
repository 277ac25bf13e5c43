package server

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/cluster"
)

// fakeProcess records what an emergencyExit does. Its log and its walk of the data directory can block.
type fakeProcess struct {
	logBlocks, walkBlocks bool
	unblock               chan struct{}

	logged, handedOver atomic.Bool
	exited             chan int
}

func newFakeProcess(t *testing.T, logBlocks, walkBlocks bool) (*fakeProcess, emergencyExit) {
	p := &fakeProcess{logBlocks: logBlocks, walkBlocks: walkBlocks, unblock: make(chan struct{}), exited: make(chan int, 1)}
	t.Cleanup(func() { close(p.unblock) })
	log := slog.New(slog.NewTextHandler(p, nil))
	return p, emergencyExit{log: log, handOver: p.handOver, exit: func(code int) { p.exited <- code }}
}

func (p *fakeProcess) Write(line []byte) (int, error) {
	if p.logBlocks {
		<-p.unblock
	}
	p.logged.Store(true)
	return len(line), nil
}

func (p *fakeProcess) handOver() {
	if p.walkBlocks {
		<-p.unblock
	}
	p.handedOver.Store(true)
}

func (p *fakeProcess) wantExit(t *testing.T, within time.Duration) {
	t.Helper()
	select {
	case code := <-p.exited:
		if code != 1 {
			t.Errorf("exit code: got %d, want 1", code)
		}
	case <-time.After(within):
		t.Fatalf("the process still runs after %v", within)
	}
}

func TestFailureEndsTheProcessWithinASecond(t *testing.T) {
	for name, c := range map[string]struct{ logBlocks, walkBlocks bool }{
		"nothing blocks":  {},
		"the log blocks":  {logBlocks: true},
		"the walk blocks": {walkBlocks: true},
		"both block":      {logBlocks: true, walkBlocks: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, exit := newFakeProcess(t, c.logBlocks, c.walkBlocks)
				fatal := make(chan error, 1)
				_, stop := exit.onFailure(fatal)
				defer stop()

				fatal <- errors.New("the disk hangs")
				p.wantExit(t, time.Second)
				if got, want := p.logged.Load(), !c.logBlocks; got != want {
					t.Errorf("logged the reason: got %t, want %t", got, want)
				}
				if got, want := p.handedOver.Load(), !c.walkBlocks; got != want {
					t.Errorf("handed over the files: got %t, want %t", got, want)
				}
			})
		})
	}
}

func TestRemovalLeavesTheStopToTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, exit := newFakeProcess(t, false, false)
		fatal := make(chan error, 1)
		removed, stop := exit.onFailure(fatal)
		defer stop()

		fatal <- fmt.Errorf("%w: its id is never used again", cluster.ErrRemoved)
		if err := <-removed; !errors.Is(err, cluster.ErrRemoved) {
			t.Errorf("got %v, want ErrRemoved", err)
		}
		time.Sleep(time.Minute)
		if len(p.exited) > 0 {
			t.Errorf("the process exited with %d, want an orderly stop", <-p.exited)
		}
	})
}

func TestLongShutdownEndsAlthoughTheLogBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, exit := newFakeProcess(t, true, true)
		exit.after(shutdownTimeout)
		p.wantExit(t, shutdownTimeout+time.Second)
	})
}
