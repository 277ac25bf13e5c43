package rowstore

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// deadlineSlices is the number of slices into which the deadline of a file operation is divided. With a single timer, a
// process that was frozen for a while would wrongly conclude that its disk hangs. So each slice has its own timer, which
// starts when the previous slice ends. A freeze then uses up at most one slice, however long it lasts, and the disk is
// blamed only for time in which the process ran.
const deadlineSlices = 10

// watch reports file operations that exceed the deadline. The report may be late by a tenth of the deadline.
//
// mu guards the fields below it, and the field `what` of each call. Each call is either running or in the list `free`. The
// function `fail` is called without mu.
type watch struct {
	deadline time.Duration // 0 means no limit
	fail     func(error)   // makes the store fail

	mu    sync.Mutex
	calls []*call // all calls, running or free
	free  []*call // calls to reuse
	armed bool    // a timer for tick is pending
}

// call is one watched operation.
type call struct {
	watch  *watch
	what   string       // names the operation; "" while the call is free
	slices atomic.Int64 // how many slices of the deadline have ended since watch.begin or call.resume
}

func (w *watch) begin(what string) *call {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.free) == 0 {
		c := &call{watch: w}
		w.calls = append(w.calls, c)
		w.free = append(w.free, c)
	}
	c := w.free[len(w.free)-1]
	w.free = w.free[:len(w.free)-1]
	c.what = what
	c.resume()
	w.arm()
	return c
}

// arm starts the timer of the next slice, unless one is pending. The caller holds w.mu.
func (w *watch) arm() {
	if !w.armed && w.deadline > 0 {
		w.armed = true
		time.AfterFunc(w.deadline/deadlineSlices, w.tick)
	}
}

// resume restarts the deadline, so that the next step of the operation gets the full time.
func (c *call) resume() { c.slices.Store(0) }

func (c *call) end() {
	c.watch.mu.Lock()
	defer c.watch.mu.Unlock()
	c.what = ""
	c.watch.free = append(c.watch.free, c)
}

func (w *watch) tick() {
	w.mu.Lock()
	var hung string
	for _, c := range w.calls {
		// The first slice does not count, because it may have begun before the operation did.
		if c.what != "" && c.slices.Add(1) > deadlineSlices {
			hung = c.what
		}
	}
	w.armed = false
	if hung == "" && len(w.free) < len(w.calls) {
		w.arm()
	}
	w.mu.Unlock()
	if hung != "" {
		w.fail(fmt.Errorf("it did not %s within %s: the disk is not responding", hung, w.deadline))
	}
}
