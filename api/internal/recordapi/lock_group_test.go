package recordapi_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/fsm"
)

// TestLockGroupHasOneWinner: clients of a follower claim one key with one value. A revoked API key is still refused.
func TestLockGroupHasOneWinner(t *testing.T) {
	t.Parallel()
	p, _ := apitest.LockPair(t)
	sessions := make([]*recordapi.LockSession, 32)
	for i := range sessions {
		sessions[i] = apitest.LockSession(t, p.FollowerAPI, p.Key)
	}
	stranger := apitest.LockSession(t, p.FollowerAPI, p.Follower.AddKey("key_gone", 0, 0))
	p.Follower.Apply(fsm.RevokeKey{Tenant: 1, PublicID: "key_gone"})
	for round := range 10 {
		op := apitest.LockOp(recordapi.LockAcquire, strconv.Itoa(round))
		results := make([]recordapi.LockResult, len(sessions))
		var callers sync.WaitGroup
		for i, l := range sessions {
			callers.Go(func() { l.Apply([]recordapi.LockOp{op}, results[i:i+1]) })
		}
		apitest.WantLocks(t, stranger, "invalid_api_key", op)
		callers.Wait()
		if got := apitest.LockWords(results); strings.Count(got, "done") != 1 || strings.Count(got, "held") != len(sessions)-1 {
			t.Errorf("results = %s, want one done and %d held", got, len(sessions)-1)
		}
	}
}

// TestLockGroupPaysOncePerLock: of the clients that race for a key, only one gets a lock, and only that counts for the rate limit.
func TestLockGroupPaysOncePerLock(t *testing.T) {
	t.Parallel()
	p, l := apitest.LockPair(t)
	p.Leader.SetPlan(fsm.Plan{Name: "small", RequestsPerSecond: 1})
	a, b, c := apitest.LockOp(recordapi.LockAcquire, "a"), apitest.LockOp(recordapi.LockAcquire, "b"), apitest.LockOp(recordapi.LockAcquire, "c")
	elsewhere := a
	elsewhere.Database = 1
	apitest.WantLocks(t, l, "done held held done rate_limited rate_limited rate_limited", a, a, a, b, c, c, elsewhere)
}
