package pipeline

import (
	"sync"
	"time"
)

// stallWatch ends the connection of a client that holds memory and makes no progress, but only if another request waits for memory.
type stallWatch struct {
	after time.Duration
	timer *time.Timer

	mu   sync.Mutex // the connection must not be touched once the handler has gone on
	done bool
}

// watchStall returns a watch that calls cut if wanted is true when the client has stalled. It begins with the first progress.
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
