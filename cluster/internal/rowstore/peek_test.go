package rowstore

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/syllecta/syllecta/fsm/store"
)

func TestPeekNeverPassesForTheWholeRow(t *testing.T) {
	t.Parallel()
	d, key := open(t, vfs.NewMem(), "rows"), row(store.KindRecord, 1)
	for i := range 2 {
		large := bytes.Repeat(value(i), 100)
		d.Commit([]store.Write{{Key: key, Value: large}}, nil)
		if _, _, known := d.PeekRecent(key, 100); known {
			t.Error("a changed row is still known")
		}
		for _, n := range []int{100, 200} {
			if head, ok := d.Peek(key, n); !ok || !bytes.Equal(head, large[:n]) {
				t.Errorf("Peek returned %d bytes for %d", len(head), n)
			}
		}
		if _, _, known := d.PeekRecent(key, 100); !known {
			t.Error("the beginning is not remembered")
		}
		if whole, _ := d.Get(key); !bytes.Equal(whole, large) {
			t.Errorf("Get returned %d bytes", len(whole))
		}
	}
}

// TestWarmingALargeRowCachesNothing covers Peek with a length of 0, which only loads Pebble's block. A cached empty beginning
// would keep the next call from loading that block again.
func TestWarmingALargeRowCachesNothing(t *testing.T) {
	t.Parallel()
	d, key := open(t, vfs.NewMem(), "rows"), row(store.KindRecord, 1)
	d.Commit([]store.Write{{Key: key, Value: make([]byte, WholeRowBytes+1)}}, nil)
	if _, ok := d.Peek(key, 0); !ok {
		t.Fatal("Peek did not find the row")
	}
	if _, _, known := d.PeekRecent(key, 0); known {
		t.Error("the next Peek would not ask Pebble")
	}
}
