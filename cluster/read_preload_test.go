package cluster

import (
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestColdReplayHoldsUpNoEntry(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{DataDir: t.TempDir(), BootstrapExpect: 1}))
	ids := saveRandom(t, n, newTenant(t, n), "", 5)
	mustSnapshot(t, n)
	saved, err := n.snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	_, content, err := n.snapshots.Open(saved[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer content.Close()

	// Only the reads of this test's goroutine count: Pebble reads in the background, too.
	var free, locked atomic.Int64
	cold, l := &State{clock: n.State.clock, slots: newReadSlots(0)}, n.applier.loader
	l.options.FS = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case op.Kind != errorfs.OpFileReadAt || !strings.Contains(string(debug.Stack()), "cluster.(*State)."):
		case cold.mu.TryLock():
			cold.mu.Unlock()
			free.Add(1)
		default:
			locked.Add(1)
		}
		return nil
	}))
	m, rows, err := l.load(content, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		rows.Close()
		<-rows.Closed()
	}()
	cold.machine = m
	cold.rows.Store(rows)
	for i, id := range ids {
		var rec fsm.Record
		if calls := []Call{{Command: claim(id, "retry")}}; i%2 == 0 {
			grants := cold.MayGrant(calls...)
			results, _, ok := cold.replay(calls)
			if grants != 0 || !ok {
				t.Fatalf("%s is not replayed", id.Key)
			}
			rec = results[0].Record
		} else {
			v, _, _ := cold.view(id)
			rec = v.Record
		}
		if rec.Body != nil {
			t.Fatalf("%s has a body of %d bytes before it is loaded, want nil", id.Key, len(rec.Body))
		}
		assert.MustEqual(t, id.Key+": loaded", cold.Load(&rec), true)
		assert.MustEqual(t, id.Key+": bytes of the body", len(rec.Body), 64<<10)
	}
	if free.Load() < int64(len(ids)) || locked.Load() > 0 {
		t.Errorf("%d reads of the disk without the lock, and %d with it", free.Load(), locked.Load())
	}
}

// The other operations of a batch wait for its last read, so no read may wait for another.
func TestReadAllBeginsItsReadsAtOnce(t *testing.T) {
	t.Parallel()
	for _, records := range []int{1, 2, 3, maxWarmers} {
		var begun atomic.Int64
		together := make(chan struct{})
		readAll(make([]int, records), maxReadSlots, func(int) error {
			if begun.Add(1) == int64(records) {
				close(together)
			}
			select {
			case <-together:
			case <-time.After(10 * time.Second):
				t.Errorf("only %d of %d reads have begun", begun.Load(), records)
			}
			return nil
		})
		if t.Failed() {
			return
		}
	}
}
