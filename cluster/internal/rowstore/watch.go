package rowstore

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// deadlineSlices is into how many timers a deadline is divided. While the process is frozen, at most one slice passes, however
// long that takes. So only time in which the process ran counts against the disk.
const deadlineSlices = 10

// watch reports operations on files that hang, up to a tenth of the deadline late.
type watch struct {
	deadline time.Duration // 0 is none
	hung     func(error)

	mu    sync.Mutex
	calls []*call // running or free
	free  []*call
	armed bool
}

// call is a running call.
type call struct {
	watch  *watch
	what   string       // "" while it is free
	slices atomic.Int64 // that have ended during this step
}

func (w *watch) begin(what string) *call {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.free) == 0 {
		c := &call{watch: w}
		w.calls, w.free = append(w.calls, c), append(w.free, c)
	}
	c := w.free[len(w.free)-1]
	w.free = w.free[:len(w.free)-1]
	c.what = what
	c.resume()
	w.arm()
	return c
}

// arm needs w.mu.
func (w *watch) arm() {
	if !w.armed && w.deadline > 0 {
		w.armed = true
		time.AfterFunc(w.deadline/deadlineSlices, w.tick)
	}
}

// resume gives the next step the whole deadline.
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
		// The first slice had begun before the call, and does not count.
		if c.what != "" && c.slices.Add(1) > deadlineSlices {
			hung = c.what
		}
	}
	if w.armed = false; hung == "" && len(w.free) < len(w.calls) {
		w.arm()
	}
	w.mu.Unlock()
	if hung != "" {
		w.hung(fmt.Errorf("it did not %s within %s: the disk hangs", hung, w.deadline))
	}
}
