package cluster

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// halfRestored is a cluster whose leader had replaced its own state when both followers were gone: nobody else has
// heard of the restore. All nodes are shut down. The backup has one record less than the cluster had.
func halfRestored(t *testing.T) (leader *host, followers []*host, late fsm.RecordID) {
	t.Helper()
	hosts := calmHosts(t) // the leader must not step down before it has begun
	first, _ := formed(t, startAll(t, hosts))
	for _, h := range hosts {
		if h.node == first {
			leader = h
		} else {
			followers = append(followers, h)
		}
	}
	lock, _, _ := furnish(t, first)
	file := backupOf(t, first)
	late = fsm.RecordID{Tenant: lock.Tenant, Scope: "orders", Key: "late"}
	mustPropose(t, first, complete(late, "1"))

	spooled, err := first.spoolBackup(t.Context(), bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	defer spooled.remove()
	if err := first.settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	content, err := spooled.rewound()
	if err != nil {
		t.Fatal(err)
	}
	backup := snaplog.NewBackup(content, first.identity(), first.raft.CurrentTerm())
	for _, f := range followers {
		closeNode(t, f.node)
	}
	meta := &raft.SnapshotMeta{Version: snapshotVersion, Size: spooled.size}
	err = restoreError(first.raft.Restore(meta, backup, 0), backup.Installed())
	if !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("restored without a majority: %v", err)
	}
	waitFor(t, "the leader to step down", func() bool { return first.clusterView.readyTerm.Load() == 0 })
	if v, _, age := first.ReadStale(late); v.State != fsm.StateAbsent {
		t.Fatalf("the leader's own state was not replaced: %+v", v)
	} else if age.Known {
		t.Errorf("a state that was never committed is said to be %v old", age.Max)
	}
	closeNode(t, first)
	return leader, followers, late
}

// TestRestoreOvertaken: the others go on without the restored state. The node that has it gives it up, stops, and has
// the others' state when it is started again.
func TestRestoreOvertaken(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	former, others, late := halfRestored(t)
	for _, h := range others {
		h.start(t)
	}
	successor := waitForLeader(t, others[0].node, others[1].node)
	more := late
	more.Key = "more"
	mustPropose(t, successor, complete(more, "2"))

	former.start(t)
	select {
	case err := <-former.node.Fatal():
		if !errors.Is(err, snaplog.ErrOvertaken) {
			t.Fatal(err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("it goes on with a state that nobody else has")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := former.node.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	n := former.start(t)
	waitFor(t, "the node to be ready again", func() bool { return ready(n) })
	waitFor(t, "the node to catch up", func() bool { return n.CatchUp(t.Context()) == nil })
	for _, id := range []fsm.RecordID{late, more} {
		if v, _, _ := n.ReadStale(id); v.State != fsm.StateCompleted {
			t.Errorf("%v: %+v", id, v)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, snapstore.Dir, "*.tmp")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	waitConverged(t, n, others[0].node, others[1].node)
}

// TestRestoreSurvivesItsLeader: the node that has the restored state leads again, and all nodes get it.
func TestRestoreSurvivesItsLeader(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	former, others, late := halfRestored(t)
	former.start(t)
	others[0].start(t)
	leader := waitForLeader(t, former.node, others[0].node)
	if leader != former.node {
		t.Fatal("the node with the shorter log leads")
	}
	others[1].start(t)
	waitConverged(t, former.node, others[0].node, others[1].node)
	for _, h := range []*host{former, others[0], others[1]} {
		if v, _, _ := h.node.ReadStale(late); v.State != fsm.StateAbsent {
			t.Errorf("%s has what the backup has not: %+v", h.node.ID(), v)
		}
	}
	// It is settled now; a snapshot says so, and the log may be compacted again.
	if err := leader.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	if leader.snapshots.Restored() != nil {
		t.Error("the restored snapshot is still thought to be the newest")
	}
	if _, err := os.Stat(filepath.Join(leader.cfg.DataDir, snapstore.Dir)); err != nil {
		t.Error(err)
	}
}
