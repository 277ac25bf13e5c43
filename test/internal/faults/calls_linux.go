package faults

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

// Calls delays or fails some system calls of the processes that are started within [Calls.Do]. Unlike an attached strace, it
// does not slow down their other calls.
type Calls struct {
	thread testcluster.Thread
	delay  atomic.Pointer[func() time.Duration]
	fail   atomic.Bool
	harmed atomic.Int64
}

// NewFlushes returns the calls that flush a file.
func NewFlushes(t *testing.T) *Calls {
	t.Helper()
	return newCalls(t, flushCalls)
}

// NewFileReads returns the calls that read at an offset. Stores read their files that way, and sockets have no offsets.
func NewFileReads(t *testing.T) *Calls {
	t.Helper()
	return newCalls(t, []uint32{unix.SYS_PREAD64})
}

func newCalls(t *testing.T, numbers []uint32) *Calls {
	t.Helper()
	testcluster.NeedRoot(t)
	c := &Calls{thread: testcluster.NewThread()}
	c.Delay(0)
	t.Cleanup(func() { close(c.thread) })
	var delayed sync.WaitGroup
	t.Cleanup(delayed.Wait)
	err := intercept(t, c.thread, numbers, func(call heldCall) {
		nextDelay := *c.delay.Load()
		switch delay := nextDelay(); {
		case c.fail.Load():
			c.harmed.Add(1)
			call.finish(unix.EIO)
		case delay > 0:
			c.harmed.Add(1)
			delayed.Go(func() {
				select {
				case <-time.After(delay):
					call.proceed()
				case <-t.Context().Done(): // the listener is being closed, which fails the call
				}
			})
		default:
			call.proceed()
		}
	})
	if err != nil {
		testcluster.Missing(t, "needs seccomp of Linux 5.19: %v", err)
	}
	return c
}

// Do calls f on the thread whose processes are affected.
func (c *Calls) Do(f func() error) error { return c.thread.Do(f) }

// Delay makes each call take that much longer. Concurrent calls do not wait for each other.
func (c *Calls) Delay(d time.Duration) { c.DelayBy(func() time.Duration { return d }) }

// DelayBy is like Delay, but asks next for each call's delay, one call at a time.
func (c *Calls) DelayBy(next func() time.Duration) { c.delay.Store(&next) }

// Fail makes each call fail with EIO.
func (c *Calls) Fail() { c.fail.Store(true) }

// Heal lets new calls pass unchanged.
func (c *Calls) Heal() {
	c.fail.Store(false)
	c.Delay(0)
}

// Harmed returns how many calls were delayed or failed.
func (c *Calls) Harmed() int64 { return c.harmed.Load() }
