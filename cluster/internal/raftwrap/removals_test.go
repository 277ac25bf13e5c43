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
				removals, leader := startFromSnapshot(t, configurationOf("a", "b", "c", "d"), c.atStart)
				if c.received != nil {
					request := &raft.AppendEntriesRequest{
						RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
						Term:      1, PrevLogEntry: c.received[0].Index - 1, PrevLogTerm: 1, Entries: c.received,
					}
					var response raft.AppendEntriesResponse
					assert.Must(t, leader.AppendEntries("a", "a", request, &response))
					assert.MustEqual(t, "the entries were accepted", response.Success, true)
				}
				assert.Equal(t, "includes c", removals.Includes("c"), true)
				assert.Equal(t, "includes d", removals.Includes("d"), c.wantD)
				assert.Equal(t, "includes a node that left before the snapshot", removals.Includes("e"), false)
			})
		})
	}
}

// startFromSnapshot starts the raft of node "a" from a snapshot at index 1, and the entries that follow it. It also returns the
// transport of a peer.
func startFromSnapshot(t *testing.T, members raft.Configuration, entries []*raft.Log) (*Removals, raft.Transport) {
	t.Helper()
	_, transport := raft.NewInmemTransport("a")
	_, peer := raft.NewInmemTransport("b")
	peer.Connect("a", transport)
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
	var node *raft.Raft
	removals := NewRemovals(store, members, func() *raft.Raft { return node })
	node, err = raft.NewRaft(cfg, &raft.MockFSM{}, removals, store, snapshots, transport)
	assert.Must(t, err)
	t.Cleanup(func() { node.Shutdown() })
	return removals, peer
}
