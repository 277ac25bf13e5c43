package cluster

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestCallsBehindAFlush: each call that depends on a flush waits for it, and fails with it.
func TestCallsBehindAFlush(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*overlappedLog) error{
		"next command": func(l *overlappedLog) error { return l.StoreLog(&raft.Log{Index: 9}) },
		"barrier":      func(l *overlappedLog) error { return l.StoreLog(&raft.Log{Index: 9, Type: raft.LogBarrier}) },
		"truncation":   func(l *overlappedLog) error { return l.DeleteRange(7, 8) },
		"last index":   func(l *overlappedLog) error { _, err := l.LastIndex(); return err },
		"apply":        func(l *overlappedLog) error { return l.await(7) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := newSimDisk()
				disk.flush.Store(int64(time.Second))
				disk.off.Store(true)
				l := &overlappedLog{LogStore: disk, mayOverlap: func() bool { return true }}
				var read raft.Log
				err := errors.Join(l.StoreLogs([]*raft.Log{{Index: 7}, {Index: 8}}), l.GetLog(8, &read), l.await(6))
				if err != nil || read.Index != 8 {
					t.Errorf("during the flush: entry %d, %v", read.Index, err)
				}
				for _, when := range []string{"during the flush", "when the disk works again"} {
					if err := call(l); !errors.Is(err, errSimPowerCut) || l.flushed(8) != 6 {
						t.Errorf("%s: %v, flushed up to %d", when, err, l.flushed(8))
					}
					time.Sleep(time.Second)
					disk.off.Store(false)
				}
			})
		})
	}
}
