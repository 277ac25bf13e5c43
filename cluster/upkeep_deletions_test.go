package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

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

func TestStepsWaitForRoomOnEveryMember(t *testing.T) {
	t.Parallel()
	const step, total, floor = 1 << 20, 100 << 30, 1 << 30
	const kept = 128 << 20 // half the ballast, and three memtables
	for name, c := range map[string]struct {
		free, total, floor int64
		away               bool
		first, afterPause  int // steps, of at most 100
		why                string
	}{
		"ample room":               {50 << 30, total, floor, false, 100, 100, ""},
		"full of its own results":  {floor - 1, total, floor, false, 100, 100, ""},
		"filled by others":         {maxBallastBytes, total, floor, false, 0, 0, "n2 has too little"},
		"room for a few":           {kept + 5*step, total, floor, false, 5, 5, "n2 has too little"},
		"away, with room for some": {kept + 5*step, total, floor, true, 5, 0, "must catch up"},
		"away, with ample room":    {50 << 30, total, floor, true, 100, 100, ""},
		"above a low floor":        {8 * step, total, step, false, 7, 7, "n2 has too little"},
		"no measured disk":         {0, 0, 0, true, 100, 100, ""},
	} {
		members := []peerStatus{
			{reply: PingReply{ID: "n2", DiskFree: c.free, DiskTotal: c.total, Facts: Facts{DiskFloor: c.floor}}},
			{reply: PingReply{ID: "n3", DiskFree: total, DiskTotal: total}},
		}
		var debts stepDebts
		for _, want := range []int{c.first, c.afterPause} {
			steps, why := 0, ""
			for ; steps < 100; steps++ {
				if why = debts.take(step, members); why != "" {
					break
				}
				if debts.last++; !c.away {
					members[0].reply.Applied = debts.last
				}
			}
			if steps != want || !strings.Contains(why, c.why) {
				t.Errorf("%s: %d steps, and then %q; want %d and %q", name, steps, why, want, c.why)
			}
		}
	}
}

func TestStepsThatAMemberHasReportedAreNoDebt(t *testing.T) {
	t.Parallel()
	debts := stepDebts{bytes: map[raft.ServerID]int64{"n2": 1 << 40}, last: 7, lastAt: time.Now().Add(-time.Hour)}
	away := peerStatus{reply: PingReply{ID: "n2", Applied: 7, DiskFree: 1 << 30, DiskTotal: 4 << 30}, asked: time.Now(), gone: true}
	if why := debts.take(1<<20, []peerStatus{away}); why != "" {
		t.Error(why)
	}
}
