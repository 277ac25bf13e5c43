package cluster

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestSimOnlyLocksThatReallyLapsedAreCounted: a follower that has missed a release still has the lock, and must not report it.
func TestSimOnlyLocksThatReallyLapsedAreCounted(t *testing.T) {
	t.Parallel()
	inSimulation(t, 3, 16, func(t *testing.T, c *simCluster) {
		const lease = 20 * time.Second
		leader := c.waitLeader()
		cutOff, follower := c.others(leader)[0], c.others(leader)[1]
		blockedAt := func(s *simNode) int64 { return s.process.Load().LapsedLocks()[simRecordID("").Tenant].Blocked.Count }
		claim := func(key string) fsm.Claim {
			claim := simClaim(key, "owner", lease)
			claim.AtMostOnce = true
			c.propose(leader, time.Second, claim, 0)
			return claim
		}
		claim("abandoned")
		released := claim("released")
		time.Sleep(time.Second)

		c.isolate(cutOff)
		c.propose(leader, time.Second, fsm.Release{ID: released.ID, Token: released.Token}, 0)
		time.Sleep(2 * lease)
		assert.Equal(t, "at the leader", blockedAt(leader), 1)
		assert.Equal(t, "at the follower, although no entry has followed the lapse", blockedAt(follower), 1)
		assert.Equal(t, "at the node that is cut off", blockedAt(cutOff), 0)

		c.net.heal()
		c.eventually(10*time.Second, "the count at the node that is back", func() bool { return blockedAt(cutOff) == 1 })
	})
}
