package logstore

import (
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// removalPause is the pause between the removal of two segments. A snapshot frees dozens of segments at once, and the
// file system's work for each of them delays flushes of the log.
const removalPause = 100 * time.Millisecond

// segmentRemover removes unneeded segments in the background, one after the other. If raft-wal removed them itself, it would
// block its writes meanwhile. If segments are left when the node stops, the node removes them at its next start, before it writes
// anything.
//
// mu guards the fields paths, stopped and closed, and is not held during a removal. The field stopped is set once, before the
// first goroutine starts, so the method run reads it without mu. Until the method close is called, one goroutine works through
// the queue whenever the queue is not empty.
type segmentRemover struct {
	log hclog.Logger

	mu      sync.Mutex
	paths   []string      // the queue; paths[0] stays in it during its removal and the pause after that
	stopped chan struct{} // closed by the method close; nil until the first file is queued
	closed  bool
	task    sync.WaitGroup
}

// remove queues a file for removal.
func (r *segmentRemover) remove(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	r.paths = append(r.paths, path)
	if len(r.paths) > 1 {
		return // the goroutine is already running
	}
	if r.stopped == nil {
		r.stopped = make(chan struct{})
	}
	r.task.Go(r.run)
}

// run removes files until the queue is empty.
func (r *segmentRemover) run() {
	for path := r.first(); path != ""; path = r.done() {
		if err := os.Remove(path); err != nil {
			r.log.Warn("cannot remove an unneeded log segment", "error", err)
		}
		select {
		case <-time.After(removalPause):
		case <-r.stopped:
			return
		}
	}
}

func (r *segmentRemover) first() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paths[0]
}

// done drops the removed file from the queue and returns the next one, or "".
func (r *segmentRemover) done() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.paths = r.paths[1:]
	if len(r.paths) == 0 {
		r.paths = nil
		return ""
	}
	return r.paths[0]
}

// close stops the removal. The node removes the remaining files at its next start.
func (r *segmentRemover) close() {
	r.mu.Lock()
	if !r.closed && r.stopped != nil {
		close(r.stopped)
	}
	r.closed = true
	r.mu.Unlock()
	r.task.Wait()
}
