package cluster

import (
	"testing"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/fsm/store"
)

// spiedDisk reports each Get, also those of its views.
type spiedDisk struct {
	store.Disk
	onGet func()
}

func (d *spiedDisk) Get(key []byte) ([]byte, bool) { return spiedReader{d.Disk, d}.Get(key) }

func (d *spiedDisk) Freeze() (store.Reader, func()) {
	rows, release := d.Disk.Freeze()
	return spiedReader{rows, d}, release
}

type spiedReader struct {
	store.Reader
	disk *spiedDisk
}

func (r spiedReader) Get(key []byte) ([]byte, bool) {
	r.disk.onGet()
	return r.Reader.Get(key)
}

func TestPayloadIsReadWithoutTheLock(t *testing.T) {
	t.Parallel()
	db, err := rowstore.Open(t.TempDir(), rowstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	disk, config := &spiedDisk{db, func() {}}, fsmConfig()
	config.Disk = disk
	s := &State{machine: fsm.New(config)}
	_, results, err := s.machine.Apply(1, 1, fsm.EncodeEntry(1, fsm.BatchID{1},
		fsm.Encode(fsm.CreateTenant{PublicID: "ten_1", Slug: "shop"}),
		fsm.Encode(fsm.PutSource{Source: fsm.Source{Tenant: 1, PublicID: "src_1", Provider: "stripe", Name: fsm.DefaultSourceName,
			CallbackURL: "https://example.com/", DedupeWindowMs: fsm.DefaultDedupeWindowMs}}),
		fsm.Encode(fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: "e", Payload: []byte("sealed")})))
	if err != nil {
		t.Fatal(err)
	}
	id, reads := results[2].Event.ID, 0
	disk.onGet = func() {
		if reads++; !s.mu.TryLock() {
			t.Error("a row is read under the lock")
			return
		}
		s.mu.Unlock()
	}
	if e, err := s.EventToDeliver(1, id); err != nil || e == nil || string(e.Payload) != "sealed" || reads == 0 {
		t.Errorf("%+v after %d reads: %v", e, reads, err)
	}
	if e, err := s.EventToDeliver(1, fsm.EventID{Seq: id.Seq, Nonce: 2}); e != nil || err != nil {
		t.Errorf("another id has %+v: %v", e, err)
	}
}
