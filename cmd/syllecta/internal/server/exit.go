package server

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// exitWithin is how long a process that must end waits for its log and its disk. Until the process has ended, its
// heartbeats keep the other nodes from electing a leader.
const exitWithin = 750 * time.Millisecond

// emergencyExit ends the process without closing the node. The cause is most likely a disk, so closing could hang, and so
// could any deferred call between here and main.
type emergencyExit struct {
	log      *slog.Logger
	handOver func() // see Run
	exit     func(code int)
}

// now logs the reason, hands over root's files, and exits with 1. Either step may block forever, because the log may be a
// full pipe or a file on a stalled disk. So neither waits for the other, and the exit waits for both only briefly.
func (e emergencyExit) now(reason string, attrs ...any) {
	done := make(chan struct{})
	go func() { // the end of the process ends these goroutines
		var steps sync.WaitGroup
		steps.Go(func() {
			e.log.Error(reason, attrs...)
			cli.FlushLog(e.log)
		})
		steps.Go(e.handOver)
		steps.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(exitWithin):
	}
	e.exit(1)
}

// onFailure ends the process when the node fails, until stop is called. It watches in a goroutine of its own, because the
// caller may be blocked in the log or on the disk at that moment.
//
// A removal from the cluster is no emergency. Its error goes to the returned channel, so that the caller stops the node in
// order.
func (e emergencyExit) onFailure(fatal <-chan error) (removed <-chan error, stop func()) {
	removal := make(chan error, 1)
	stopped := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-stopped:
		case err := <-fatal:
			if errors.Is(err, cluster.ErrRemoved) {
				removal <- err
				return
			}
			e.now("the node cannot continue", "error", err)
		}
	})
	return removal, func() {
		close(stopped)
		watching.Wait()
	}
}

// after ends the process if the shutdown takes longer than limit.
func (e emergencyExit) after(limit time.Duration) {
	time.AfterFunc(limit, func() { e.now("shutdown timed out; exiting now", "limitMs", limit.Milliseconds()) })
}
