package raftwrap

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
)

func configurationOf(voters ...raft.ServerID) (c raft.Configuration) {
	for _, id := range voters {
		c.Servers = append(c.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	return c
}

// TestOnlyTheLastRemovalMayBeUncommitted gives a node entries of which it does not know whether they are committed.
func TestOnlyTheLastRemovalMayBeUncommitted(t *testing.T) {
	t.Parallel()
	changeTo := func(index uint64, voters ...raft.ServerID) *raft.Log {
		return &raft.Log{Index: index, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(configurationOf(voters...))}
	}
	withoutD := changeTo(2, "a", "b", "c")
	withoutC := changeTo(3, "a", "b")
	command := &raft.Log{Index: 3, Term: 1}

	for name, c := range map[string]struct {
		atStart, received []*raft.Log
		wantD             bool
	}{
		"one removal ends the log":     {atStart: []*raft.Log{withoutD}, wantD: true},
		"a command follows it":         {atStart: []*raft.Log{withoutD, command}, wantD: true},
		"another removal follows it":   {atStart: []*raft.Log{withoutD, withoutC}},
		"one removal arrives":          {received: []*raft.Log{withoutD}, wantD: true},
		"another removal arrives":      {atStart: []*raft.Log{withoutD}, received: []*raft.Log{withoutC}},
		"two removals arrive together": {received: []*raft.Log{withoutD, withoutC}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				removals, node := startFromSnapshot(t, configurationOf("a", "b", "c", "d"), c.atStart)
				defer node.Shutdown()
				assert.Must(t, removals.StoreLogs(c.received))
				assert.Equal(t, "c may be needed", removals.Includes("c"), true)
				assert.Equal(t, "the last change removes d", removals.last.Load().removes("d"), c.wantD)
				assert.Equal(t, "a node that left before the snapshot may be needed", removals.Includes("e"), false)
			})
		})
	}
}

// startFromSnapshot starts the raft of node "a" from a snapshot at index 1, and the entries that follow it.
func startFromSnapshot(t *testing.T, members raft.Configuration, entries []*raft.Log) (removals *Removals, node *raft.Raft) {
	t.Helper()
	_, transport := raft.NewInmemTransport("a")
	snapshots := raft.NewInmemSnapshotStore()
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 1, 1, members, 1, transport)
	assert.Must(t, err)
	empty, err := new(raft.MockFSM).Snapshot()
	assert.Must(t, err)
	assert.Must(t, empty.Persist(sink))
	store := raft.NewInmemStore()
	assert.Must(t, store.StoreLogs(entries))

	cfg := raft.DefaultConfig()
	cfg.LocalID = "a"
	cfg.LogOutput = io.Discard
	removals = NewRemovals(store, members, func() *raft.Raft { return node })
	node, err = raft.NewRaft(cfg, &raft.MockFSM{}, removals, store, snapshots, transport)
	assert.Must(t, err)
	return removals, node
}
