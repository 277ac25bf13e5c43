package logstore

import (
	"os"
	"sync/atomic"
	"time"
)

// stepwise is a store whose calls consist of several operations on the disk. A write that follows a full segment waits for five
// flushes. The guard gives each operation the whole deadline.
type stepwise interface{ watchOperations(watcher) }

// watcher watches an operation until end. file is "" unless the operation is a commit of bbolt, see [watch.follow].
type watcher func(what, file string) (end func())

// operations tells a watcher of a store's operations, once there is one.
type operations struct{ watcher atomic.Pointer[watcher] }

func (o *operations) watchOperations(w watcher) { o.watcher.Store(&w) }

// do runs one operation. It may be called on nil.
func (o *operations) do(what string, operation func() error) error {
	return o.doIn("", what, operation)
}

func (o *operations) doIn(file, what string, operation func() error) error {
	if o != nil {
		if w := o.watcher.Load(); w != nil {
			defer (*w)(what, file)()
		}
	}
	return operation()
}

// operation is the guard's watcher. The errors of operations are reported by the calls that return them.
func (w *watch) operation(what, file string) (end func()) {
	place := w.begin(what)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[place].operation = true
	if file != "" {
		w.running[place].commit = &boltCommit{file: file}
	}
	w.progress()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.running[place] = watchedCall{}
		w.progress()
	}
}

// progress gives each call the whole deadline again, because it may have waited for the operation that begins or ends. An operation
// that hangs is reported by itself. The caller holds w.mu.
func (w *watch) progress() {
	for i := range w.running {
		if call := &w.running[i]; call.what != "" && !call.operation {
			call.slices = deadlineSlices + 1
		}
	}
}

// boltCommit is a commit of bbolt that the guard follows. The watch's mutex guards it.
type boltCommit struct {
	file     string
	modified time.Time // zero before the first look
	looking  bool
}

// follow looks whether a commit has come to its next operation. bbolt flushes up to three times in a commit, and tells nobody.
// But it changes the file before each flush. The look may hang with the disk, so it has a goroutine of its own, at most one for each
// commit.
func (w *watch) follow(place int, c *boltCommit) {
	info, err := os.Stat(c.file)
	w.mu.Lock()
	defer w.mu.Unlock()
	c.looking = false
	if call := &w.running[place]; err == nil && call.commit == c && !info.ModTime().Equal(c.modified) {
		call.slices = deadlineSlices
		if !c.modified.IsZero() {
			call.slices++ // the look that sees the next change comes after its tick
		}
		c.modified = info.ModTime()
		w.progress()
	}
}
