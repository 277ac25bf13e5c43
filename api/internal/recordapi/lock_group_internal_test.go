package recordapi

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// TestLockGroups joins many operations at once, until a group has formed and one has failed.
func TestLockGroups(t *testing.T) {
	t.Parallel()
	var groups lockGroups
	var shared, unknown atomic.Bool
	for round := 0; !shared.Load() || !unknown.Load(); round++ {
		if round == 1_000 {
			t.Fatal("no group forms")
		}
		panics := round%2 == 1
		var callers sync.WaitGroup
		for i := range 5 * cluster.MaxCallsPerProposal {
			op := LockOp{Action: LockAction(i % 2), Database: uint8(i / 2 % 2), Key: strconv.Itoa(i)} // the database stands for the API key
			apply := func(ops []LockOp, results []LockResult) {
				if panics {
					panic("a bug")
				}
				for at, other := range ops {
					if other.Action != op.Action || other.Database != op.Database {
						t.Errorf("%+v is in the group of %+v, want the same action and database", other, op)
					}
					if at == cluster.MaxCallsPerProposal {
						t.Errorf("a group has %d operations, want at most %d", len(ops), cluster.MaxCallsPerProposal)
					}
					results[at].Value = other.Key
					shared.CompareAndSwap(false, at > 0)
				}
			}
			callers.Go(func() {
				defer func() { _ = recover() }()
				r := groups.join([32]byte{op.Database}, op, apply)
				isUnknown := r.Problem != nil && r.Problem.Code == problem.OutcomeUnknown.Code
				if panics && isUnknown {
					unknown.Store(true)
				} else if r.Value != op.Key {
					t.Errorf("result of %+v = %+v, want the value %q", op, r, op.Key)
				}
			})
		}
		callers.Wait()
	}
	if len(groups.open) != 0 {
		t.Errorf("%d groups stay open", len(groups.open))
	}
}
