package cluster

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestDeletionGoesOnUnderTheNextLeader(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader, followers := newCluster(t)
	tenant := newTenant(t, leader)
	const parts = 4
	for part := range parts {
		calls := make([]Call, fsm.MaxStepItems/2)
		for i := range calls {
			calls[i].Command = fsm.Complete{ID: fsm.RecordID{Tenant: tenant, Scope: "s", Key: fmt.Sprintf("ann/%d/%d", part, i)},
				Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: 3_600_000}
		}
		waitFor(t, "the results", func() bool {
			_, _, err := leader.Propose(t.Context(), calls...)
			return err == nil
		})
	}
	const records = parts * fsm.MaxStepItems / 2
	cmd := fsm.DeleteRecords{Tenant: tenant, Scope: "s", Prefix: "ann/"}
	if p, _, err := leader.PreviewDeletion(t.Context(), cmd); err != nil || p.Records != records {
		t.Errorf("the preview is %+v, %v", p, err)
	}
	mustPropose(t, leader, cmd)
	waitFor(t, "a transfer", func() bool { leader.Drain(); return !leader.IsLeader() })
	for _, n := range followers {
		waitFor(t, "the end of the deletion", func() bool {
			all := n.Deletions()
			return len(all) == 1 && all[0].EndedAtMs != 0
		})
		var left int
		n.read(func(m *fsm.Machine) { left = m.Records() })
		if x := n.Deletions()[0]; x.Records != records || left != 0 {
			t.Errorf("%s has %d records after %+v", n.ID(), left, x)
		}
	}
}
