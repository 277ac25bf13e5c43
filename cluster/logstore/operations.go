package logstore

import (
	"os"
	"sync/atomic"
	"time"
)

// stepwise is a store whose calls consist of several disk operations. For example, the first write after a segment has
// become full waits for five flushes. A [Guard] reports calls that hang. For a stepwise store, it applies its deadline to
// each operation separately, and not to the call as a whole.
type stepwise interface{ watchOperations(watcher) }

// A watcher starts watching an operation, and returns the function that stops watching it. If the operation is a bbolt
// commit, file is the path of the database, see [watch.follow]. Otherwise file is "".
type watcher func(what, file string) (end func())

// operations reports a store's disk operations to a watcher. The operations run unwatched until watchOperations is called.
// The field watcher is atomic, because the store's background goroutines may already be running when watchOperations sets
// it.
type operations struct{ watcher atomic.Pointer[watcher] }

func (o *operations) watchOperations(w watcher) { o.watcher.Store(&w) }

// do runs one operation under the watcher. o may be nil.
func (o *operations) do(what string, operation func() error) error {
	return o.doIn("", what, operation)
}

// doIn is like do, and also passes the path of a bbolt file to the watcher.
func (o *operations) doIn(file, what string, operation func() error) error {
	if o != nil {
		if w := o.watcher.Load(); w != nil {
			defer (*w)(what, file)()
		}
	}
	return operation()
}

// operation is the watcher function that the guard gives to a stepwise store. It only watches the operation's deadline, and
// not its error. The guard reports that error later, when the enclosing call to the store returns it.
func (w *watch) operation(what, file string) (end func()) {
	slot := w.begin(what)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[slot].operation = true
	if file != "" {
		w.running[slot].commit = &boltCommit{file: file}
	}
	w.progress()
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.running[slot] = watchedCall{}
		w.progress()
	}
}

// progress is called when a disk operation begins or ends. It restarts the deadline of each running call to the store,
// because the call may have been waiting for that operation. It does not restart the deadlines of operations, so an
// operation that hangs is still reported. The caller holds w.mu.
func (w *watch) progress() {
	for i := range w.running {
		if call := &w.running[i]; call.what != "" && !call.operation {
			call.slices = deadlineSlices + 1
		}
	}
}

// boltCommit is a running bbolt commit whose progress the guard follows. watch.mu guards the fields modified and checking.
// The field file never changes.
type boltCommit struct {
	file     string
	modified time.Time // the file's modification time at the last check; zero before the first
	checking bool      // a goroutine is running watch.follow for this commit
}

// follow restarts the deadline of a commit if the commit has reached its next disk operation. bbolt flushes up to three
// times in a commit, and has no hook that reports these flushes. But bbolt changes the file before each flush, so a new
// modification time shows progress.
//
// If the disk hangs, os.Stat may hang too. So follow runs in its own goroutine, and each commit has at most one such
// goroutine.
func (w *watch) follow(slot int, c *boltCommit) {
	info, err := os.Stat(c.file)

	w.mu.Lock()
	defer w.mu.Unlock()
	c.checking = false
	call := &w.running[slot]
	ended := call.commit != c
	if err != nil || ended || info.ModTime().Equal(c.modified) {
		return
	}

	call.slices = deadlineSlices
	if !c.modified.IsZero() {
		// The deadline is counted in time slices, and each call of watch.tick subtracts one. tick does that before it starts
		// follow, which would see the file's next change. One extra slice makes up for that.
		call.slices++
	}
	c.modified = info.ModTime()
	w.progress()
}
