package releases

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestOlderNodesApplyRejectedClaims: a new leader counts the claims that an old follower forwards, and all nodes agree.
func TestOlderNodesApplyRejectedClaims(t *testing.T) {
	needEarlier(t)
	t.Parallel()
	release := released("0.9.0")
	c := startCluster(t, release, newKEK(t, release))
	c.cli(t, release, "plan", "set", "slow", "--requests-per-second=1")
	slug, _, key, err := c.NewTenant(t.Context(), types.NewTenant{Plan: "slow"})
	assert.Must(t, err)
	assert.Must(t, c.StopNode(0))
	assert.Must(t, c.StartNode(0, today.binary(t)))
	assert.Must(t, c.WaitReady())
	c.lead(t, 0)

	var rejected int64
	for i := 0; rejected < 55; i++ {
		claim := fmt.Appendf(nil, `{"scope":"orders","key":"%d"}`, i)
		status, _, err := send("POST", c.urls[i%len(c.urls)]+"/v1/record", bearer(key), claim)
		assert.Must(t, err)
		if status == http.StatusTooManyRequests {
			rejected++
		}
	}
	for place := range c.urls {
		assert.Must(t, testcluster.Poll(func() error {
			used, err := c.Node(place).ForTenant(slug).Usage(t.Context(), types.UsageQuery{})
			if err == nil && used.Total.Rejected != rejected {
				return fmt.Errorf("%s reports %d rejected claims, want %d", nodeID(place), used.Total.Rejected, rejected)
			}
			return err
		}))
	}
	c.wantSameState(t)
}
