package cluster

import "sync"

// tasks is a group of goroutines that its owner can close and wait for. mu guards the field `closed`. No goroutine starts
// after that field is set.
type tasks struct {
	mu     sync.Mutex
	closed bool
	wg     sync.WaitGroup
}

// start runs f in a goroutine and returns true, unless the tasks are closed.
func (t *tasks) start(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// close rejects new tasks, and waits for the running tasks to end. It does not stop them.
func (t *tasks) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
}
