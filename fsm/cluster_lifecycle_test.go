package fsm

import (
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

// TestRecoverState: a recovered cluster keeps its data, has another id, other members and higher fences, and an entry
// in its audit log.
func TestRecoverState(t *testing.T) {
	t.Parallel()
	j := newJournal(t)
	for _, id := range []string{"n1", "n2", "n3"} {
		j.apply(noon2026, AddMember{NodeID: id, DiskID: "disk-of-" + id})
	}
	before := j.apply(noon2026, claimBy("a", tok(1))).Fence
	j.apply(noon2026, SetWallOffset{dayMs})
	old := j.m.Directory().ClusterID
	r := Recovery{ClusterID: "recovered", Epoch: j.m.Epoch() + 1, LeftOut: []string{"n2", "n3", "n4"}}

	if impossible := (Recovery{ClusterID: "recovered", Epoch: j.m.Epoch()}); j.m.Recover(impossible) || j.m.Directory().ClusterID != old {
		t.Error("recovered with the fences that there were")
	}
	for range 2 { // the second time changes nothing
		if !j.m.Recover(r) {
			t.Fatal("not recovered")
		}
		entries, total := j.m.AuditLog(0, 1000)
		last := entries[total-4]
		if assert.Equal(t, "audited action", last.Action, "cluster.recover") {
			assert.Equal(t, "audited target", last.Target, "recovered")
			assert.Equal(t, "audited old cluster id", last.Changes[0].Before, old)
			assert.Equal(t, "audited time", last.AtMs, noon2026+dayMs)
		}
	}
	for _, m := range []*Machine{j.m, mustRestore(t, written(t, j.m.Snapshot()))} {
		d := m.Directory()
		for id, gone := range map[string]bool{"n1": false, "n2": true, "n3": true, "n4": true} {
			if x := d.Member(id); x == nil || x.Removed() != gone {
				t.Errorf("%s is %+v", id, x)
			}
		}
		assert.Equal(t, "cluster id", d.ClusterID, "recovered")
		assert.Equal(t, "epoch", m.Epoch(), r.Epoch)
		assert.Equal(t, "locks", m.Locks(), 1)
	}
	if m := connected(t).m; !m.Recover(r) || !m.Directory().DeliveriesHeld {
		t.Error("events are delivered that others may have delivered, or deliver still")
	}
	other := claimBy("b", tok(2))
	other.ID.Key = "after"
	if after := j.apply(noon2026, other).Fence; after <= before {
		t.Errorf("fence %d after %d", after, before)
	}
}
