package snapstore

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// reportEvery is how often a long task logs its progress.
const reportEvery = 5 * time.Second

// meter is a reader that counts the bytes of a long task, and logs its progress. Other goroutines read the fields `done` and
// `total` through Store.Task. Only the goroutine that calls Read uses the fields `reported` and `broken`.
type meter struct {
	store    *Store
	what     string
	src      io.Reader
	done     atomic.Int64
	total    atomic.Int64 // 0 while it is unknown
	reported time.Time    // when progress was last logged
	incoming bool         // the bytes count towards Store.Moved
	broken   error        // the last error of src other than io.EOF
}

// Logged returns a reader that logs the progress of a long task.
func (s *Store) Logged(what string, src io.Reader, total int64) io.Reader {
	return s.newMeter(what, src, total)
}

// Step is like Logged, but also registers the task, so that [Store.Task] describes it. The registration lasts until the
// returned function is called.
func (s *Store) Step(what string, src io.Reader, total int64) (_ io.Reader, end func()) {
	m := s.newMeter(what, src, total)
	s.task.Store(m)
	return m, m.end
}

func (s *Store) newMeter(what string, src io.Reader, total int64) *meter {
	m := &meter{store: s, what: what, src: src, reported: time.Now()}
	m.total.Store(total)
	return m
}

// meter is like Step, but is for a task that brings this node's state up to date. The bytes of such a task count towards
// [Store.Moved]. The caller must call the returned meter's method end.
func (s *Store) meter(what string, src io.Reader, total int64) *meter {
	m := s.newMeter(what, src, total)
	m.incoming = true
	s.task.Store(m)
	return m
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.src.Read(p)
	if err != nil && err != io.EOF {
		m.broken = err
	}
	done := m.done.Add(int64(n))
	if m.incoming {
		m.store.moved.Add(uint64(n))
	}
	if n > 0 && time.Since(m.reported) >= reportEvery {
		m.reported = time.Now()
		m.store.log.Info(m.what, "bytes", done, "totalBytes", m.total.Load())
	}
	return n, err
}

func (m *meter) end() { m.store.task.CompareAndSwap(m, nil) }

func (m *meter) String() string {
	if total := m.total.Load(); total > 0 {
		return fmt.Sprintf("%s: %d of %d MiB", m.what, m.done.Load()>>20, total>>20)
	}
	return fmt.Sprintf("%s: %d MiB", m.what, m.done.Load()>>20)
}

// Moved returns how many bytes of snapshots this node has received and loaded.
func (s *Store) Moved() uint64 { return s.moved.Load() }

// Task describes the snapshot or backup that is being received, verified or loaded; "" if there is none.
func (s *Store) Task() string {
	if m := s.task.Load(); m != nil {
		return m.String()
	}
	return ""
}
