package recordapi

import (
	"context"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// releasesBodyBytes is enough for fsm.MaxLocksPerRelease of the longest keys, even if JSON escapes each byte with a backslash.
const releasesBodyBytes = 1_280 << 10

// releaseLapsedLocks releases lapsed locks in bulk. The next claim for each key acquires the lock, so the work runs again. Use it
// only if you know that the interrupted work had no effect. It skips a lock that is active, or that was completed, renewed or taken
// over since you listed it, so the request is safe to repeat. It never deletes a saved result. The audit log records the scope and
// the number of released locks.
func releaseLapsedLocks(ctx context.Context, req *request, in types.LapsedLocks) (*types.ReleasedLocks, error) {
	t, err := req.http.Tenant(ctx)
	if err != nil {
		return nil, err
	}
	cmd := fsm.ReleaseLapsed{Tenant: t.ID, Scope: in.Scope}
	for _, l := range in.Locks {
		leaseEndMs, _ := codec.ParseDateOrTime(l.LeaseEndsAt, 0) // the codec has checked the format
		cmd.Locks = append(cmd.Locks, fsm.ListedLock{Key: l.Key, Fence: uint64(l.Fence), LeaseEndMs: leaseEndMs})
	}
	r, err := req.Commit(ctx, cmd, releasesRefusal)
	if err != nil {
		return nil, err
	}
	return &types.ReleasedLocks{OK: true, Released: r.Count}, nil
}

func releasesRefusal(r *fsm.Result) *problem.Problem {
	if r.Outcome == fsm.Deleted {
		return nil
	}
	return problem.UnknownTenant.New("the tenant was deleted")
}
