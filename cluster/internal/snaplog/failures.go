package snaplog

import (
	"strings"
	"sync"
	"time"
)

// MaxErrorBytes limits the length of the error message of a failed snapshot, because each response to a ping carries that
// message.
const MaxErrorBytes = 300

// snapshotFailures counts the snapshots that a node could not write or receive since its last complete one. Without
// snapshots, the node's log grows until the disk is full. mu guards all fields.
type snapshotFailures struct {
	mu    sync.Mutex
	count int64
	last  time.Time
	cause string
}

// note counts err unless it is nil, and returns it.
func (f *snapshotFailures) note(err error) error {
	if err == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	cause, _, _ := strings.Cut(err.Error(), "\n")
	cause = cause[:min(len(cause), MaxErrorBytes)]
	f.count++
	f.last = time.Now()
	f.cause = strings.ToValidUTF8(cause, "")
	return err
}

func (f *snapshotFailures) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count = 0
}

// Failures returns how many snapshots have failed since the last complete one, and the cause of the last failure. It returns
// 0 if that failure is longer ago than the duration `window`. A node that still needed a snapshot would have tried again in
// that time.
func (s *Store) Failures(window time.Duration) (count int64, cause string) {
	f := &s.failures
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count == 0 || time.Since(f.last) > window {
		return 0, ""
	}
	return f.count, f.cause
}
