package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestSimLeaderWalksBackBehindASnapshot has a follower reject entries until its leader has only an older snapshot to offer.
func TestSimLeaderWalksBackBehindASnapshot(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSimCluster(t, 3, 1)
		c.trailing = 2
		rejectFrom, rejectTo := time.Now().Add(20*time.Second), time.Now().Add(22*time.Second)
		sent := c.net.sent
		c.net.sent = func(command any) {
			sent(command)
			if r, ok := command.(*raft.AppendEntriesRequest); ok && !raftwrap.IsHeartbeat(r) && time.Now().After(rejectFrom) && time.Now().Before(rejectTo) {
				r.PrevLogEntry += 1000
			}
		}
		c.form()
		leader := c.waitLeader()
		for _, s := range []*simNode{leader, c.others(leader)[0]} {
			c.fill(string(s.id), 2*raftwrap.MaxAppendEntries)
			time.Sleep(time.Second)
			if err := s.process.Load().raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Until(rejectTo))
		c.crash(c.others(leader)[1])
		if took := c.untilWrite(); took > time.Second {
			t.Errorf("no write for %v", took)
		}
		c.checkAgreement()
	})
}
