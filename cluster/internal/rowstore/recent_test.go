package rowstore

import (
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
)

// A row that a request has read concurrently with a commit must be remembered, or the request reads it again under the state's lock.
func TestOnlyItsOwnChangeKeepsARowFromBeingRemembered(t *testing.T) {
	t.Parallel()
	d := open(t, vfs.NewMem(), "rows")
	key := row('a', 0)
	other := row('a', 1)
	for i := 2; d.recent.stripeOf(other) == d.recent.stripeOf(key); i++ {
		other = row('a', i)
	}
	for _, c := range []struct {
		name       string
		writes     []store.Write
		dropped    []store.Range
		remembered bool
	}{
		{"a write of another row", []store.Write{{Key: other, Value: value(1)}}, nil, true},
		{"a drop of another kind", nil, []store.Range{{From: row('c', 0), To: row('c', 9)}}, true},
		{"a write of the row", []store.Write{{Key: key, Value: value(2)}}, nil, false},
		{"a deletion of the row", []store.Write{{Key: key, Deleted: true}}, nil, false},
		{"a drop of its kind", nil, []store.Range{{From: row('a', 0), To: row('a', 9)}}, false},
	} {
		d.recent.clear()
		version := d.recent.version.Load()
		d.Commit(c.writes, c.dropped)
		d.recent.add(key, recentRow{value: value(0), ok: true}, version)
		if _, known := d.recent.get(key); known != c.remembered {
			t.Errorf("after %s, remembered is %t", c.name, known)
		}
	}
}

func TestReadsBesideCommitsLeaveNoOldRow(t *testing.T) {
	t.Parallel()
	d := open(t, vfs.NewMem(), "rows")
	key, done := row('a', 0), make(chan struct{})
	var readers sync.WaitGroup
	defer readers.Wait()
	defer close(done)
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					d.Get(key)
				}
			}
		})
	}
	for i := range 1000 {
		want := row('v', i)
		if i%10 == 9 {
			want = nil
			d.Commit(nil, []store.Range{{From: key, To: row('a', 1)}})
		} else {
			d.Commit([]store.Write{{Key: key, Value: want}}, nil)
		}
		if got, _ := d.Get(key); string(got) != string(want) {
			t.Fatalf("after commit %d, the row is %q", i, got)
		}
	}
}
