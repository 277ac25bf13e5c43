package cluster

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
)

func TestScrubHearsNonVoters(t *testing.T) {
	t.Parallel()
	cfg, logs, snapshots := raft.DefaultConfig(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	cfg.LocalID, cfg.LogOutput = "n1", io.Discard
	addr, transport := raft.NewInmemTransport("")
	members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: addr}, {ID: "n2", Address: "n2", Suffrage: raft.Nonvoter}}}
	if err := raft.BootstrapCluster(cfg, logs, logs, snapshots, transport, members); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, logs, logs, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Shutdown()
	p := &peers{clusterView: &clusterView{self: "n1"}, state: &State{}, facts: newOwnFacts(Config{}.withDefaults(), time.Now())}
	p.clusterView.raft.Store(r)
	for _, gone := range []bool{false, true} {
		h := peerStatus{at: time.Now().Add(time.Hour), gone: gone}
		h.reply.Facts.WantedIndex = 1
		p.byID = map[raft.ServerID]peerStatus{"n2": h}
		if p.entryWanted() == gone {
			t.Errorf("a non-voter wants an entry, gone is %v, and so is entryWanted", gone)
		}
	}
}

// The node has no raft, so only a scrub that stops before its first step can return.
func TestScrubNeedsRoom(t *testing.T) {
	t.Parallel()
	for _, full := range []bool{true, false} {
		n := &Node{State: &State{}, disk: &diskState{}, snapshots: &snapshotStore{Store: &snaplog.Store{}, files: &snapstore.Store{}}}
		n.disk.full.Store(full)
		n.disk.store.Store(100)
		n.snapshots.files.Room = func(bytes int64) error {
			if !full && bytes >= 100 {
				return ErrStorageFull
			}
			return nil
		}
		if err := n.scrub(t.Context()); !errors.Is(err, ErrStorageFull) {
			t.Errorf("full is %v: %v", full, err)
		}
	}
}
