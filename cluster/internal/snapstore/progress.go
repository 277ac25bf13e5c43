package snapstore

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// reportEvery is how often a long task logs its progress.
const reportEvery = 5 * time.Second

// meter counts what a task reads, and logs it.
type meter struct {
	store    *Store
	what     string
	src      io.Reader
	done     atomic.Int64
	total    atomic.Int64 // 0 while it is unknown
	reported time.Time
	incoming bool  // it counts for Moved
	broken   error // the error of src, unless that is its end
}

// Logged returns a reader that logs the progress of a long task.
func (s *Store) Logged(what string, src io.Reader, total int64) io.Reader {
	return s.newMeter(what, src, total)
}

// Step is like Logged, and Task describes it until the caller ends it.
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

// meter is like Step, for a task that brings this node's state up to date. The caller must end it.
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
