package cluster

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestRestoreWithMinEpoch: a new cluster cannot know which epochs other clusters have made of the same backup.
func TestRestoreWithMinEpoch(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n := openNode(t, Config{DataDir: t.TempDir(), BootstrapExpect: 1})
	waitForLeader(t, n)
	lock, _, _ := furnish(t, n)
	file := backupOf(t, n)
	if _, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{MinEpoch: MaxMinEpoch + 1}); err == nil {
		t.Error("a minimum above the limit is accepted")
	}
	for _, tc := range []struct{ least, want uint64 }{{0, 2}, {7, 7}, {7, 8}, {1, 9}, {MaxMinEpoch, MaxMinEpoch}, {0, MaxMinEpoch + 1}} {
		done, err := n.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{MinEpoch: tc.least})
		if err != nil {
			t.Fatal(err)
		}
		lock.Key = fmt.Sprint(tc)
		if got := mustPropose(t, n, claim(lock, "owner")); done.Epoch != tc.want || got.Fence>>40 != tc.want {
			t.Errorf("%+v: epoch %d, and a fence of epoch %d", tc, done.Epoch, got.Fence>>40)
		}
	}
}

func TestRecoverWithMinEpoch(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	dir, _, ids := orphan(t)
	cfg := Config{DataDir: dir, Version: "test"}
	if _, _, err := PrepareRecovery(t.Context(), cfg, RecoveryOptions{MinEpoch: MaxMinEpoch + 1}); err == nil {
		t.Error("a minimum above the limit is accepted")
	}
	without := prepare(t, dir)
	with, _, err := PrepareRecovery(t.Context(), cfg, RecoveryOptions{MinEpoch: 7})
	if err != nil {
		t.Fatal(err)
	}
	if with.RecoveredID(nil) == without.RecoveredID(nil) {
		t.Error("nodes with different epochs would form one cluster")
	}
	n := openNode(t, Config{DataDir: dir})
	waitForLeader(t, n)
	got := mustPropose(t, n, claim(fsm.RecordID{Tenant: ids[0].Tenant, Scope: "orders", Key: "after"}, "owner"))
	if id := n.Status().ClusterID; got.Fence>>40 != 7 || id != with.RecoveredID(nil) {
		t.Errorf("a fence of epoch %d in cluster %s, want 7 in %s", got.Fence>>40, id, with.RecoveredID(nil))
	}
}
