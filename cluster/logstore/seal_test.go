package logstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestSealLetsTheOldFileGo(t *testing.T) {
	t.Parallel()
	dir, m := t.TempDir(), &storeModel{entries: make(map[uint64]*raft.Log)}
	var store Store
	reopen := func() {
		t.Helper()
		var err error
		if store != nil {
			err = store.Close()
		}
		if err == nil {
			store, err = openStore(dir, WAL)
		}
		if err != nil {
			t.Fatal(err)
		}
		m.check(t, guardedBy(t, store), store)
	}
	write := func(indexes ...uint64) {
		t.Helper()
		for _, index := range indexes {
			m.entries[index] = walEntry(index)
			if err := guardedBy(t, store).StoreLog(walEntry(index)); err != nil {
				t.Fatal(err)
			}
		}
	}
	reopen()
	defer func() { _ = store.Close() }()
	write(1, 2)
	if next := store.(Sealer).Seal(2); next != 0 {
		t.Fatalf("a file begins at %d before the next write", next)
	}
	write(3, 4, 5)
	reopen()
	if next := store.(Sealer).Seal(2); next != 4 || store.(Sealer).CheckGone(2) == nil {
		t.Fatalf("the next file begins at %d, want 4, with the old one beside it", next)
	}
	if err := store.DeleteRange(1, 3); err != nil {
		t.Fatal(err)
	}
	m.deleteRange(1, 3)
	reopen() // which ends the removal in the background
	if err := store.(Sealer).CheckGone(3); err != nil {
		t.Error(err)
	}
}
