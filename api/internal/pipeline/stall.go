package pipeline

import (
	"sync"
	"time"
)

// stallWatch ends the connection of a client that holds memory and makes no progress, but only if another request waits for memory.
type stallWatch struct {
	after time.Duration
	timer *time.Timer

	// mu guards done, and is held while the timer cuts the connection. So the connection is never touched after stop has returned.
	mu   sync.Mutex
	done bool
}

// watchStall returns a watch that calls the function cut to end the connection of a stalled client. It does so only if the
// function wanted reports that another request waits for memory. The watch starts with the first call of its method
// progress.
func (s *Server) watchStall(wanted func() bool, cut func()) *stallWatch {
	w := &stallWatch{after: s.stalledAfter}
	w.timer = time.AfterFunc(time.Hour, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case w.done:
		case wanted():
			cut()
		default:
			w.timer.Reset(w.after / 4)
		}
	})
	return w
}

func (w *stallWatch) progress() { w.timer.Reset(w.after) }

func (w *stallWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = true
	w.timer.Stop()
}
