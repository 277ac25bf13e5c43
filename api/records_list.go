package api

import (
	"cmp"
	"context"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// defaultListed is how many records or scopes a page has if the request does not say it.
const defaultListed = 100

// listLocks lists locks in any order, or completed records by scope and key. A lapsed lock is work that was begun and has no result.
func listLocks(ctx context.Context, req *request, in types.LockQuery) (*types.LockList, error) {
	if err := req.enterTenant(ctx); err != nil {
		return nil, err
	}
	in.Limit = cmp.Or(in.Limit, defaultListed)
	return fromLeader(ctx, &req.caller, func() (*types.LockList, error) {
		if in.State == fsm.StateCompleted.String() {
			return req.completedPage(ctx, &in)
		}
		return req.lockPage(ctx, &in)
	})
}

func (req *request) lockPage(ctx context.Context, in *types.LockQuery) (*types.LockList, error) {
	q := fsm.LockQuery{Tenant: req.principal.tenant.ID, Scope: in.Scope, Prefix: in.Prefix, State: fsm.StateLapsed, Limit: int(in.Limit)}
	if in.State == fsm.StateLocked.String() {
		q.State = fsm.StateLocked
	}
	found, next, err := req.node.ListLocks(ctx, q, in.Cursor)
	list := &types.LockList{Cursor: next}
	for i := range found {
		list.Records = append(list.Records, lockOf(&found[i]))
	}
	return list, err
}

func (req *request) completedPage(ctx context.Context, in *types.LockQuery) (*types.LockList, error) {
	q := fsm.RecordQuery{Tenant: req.principal.tenant.ID, Scope: in.Scope, Prefix: in.Prefix, Limit: int(in.Limit)}
	found, next, err := req.node.ListRecords(ctx, q, in.Cursor)
	list := &types.LockList{Completed: []types.CompletedRecord{}, Cursor: next}
	for i := range found {
		r := &found[i]
		list.Completed = append(list.Completed, types.CompletedRecord{
			Scope: r.Scope, Key: r.Key, Fingerprint: r.Fingerprint,
			Owner: ownerOf(string(r.Owner)), Fence: r.Fence, Takeovers: takeoversOf(&r.Record),
			Status: int64(r.Status), CreatedAt: timeOf(r.CreatedAtMs), ExpiresAt: timeOf(r.ExpiresAtMs),
		})
	}
	return list, err
}

// lockOf converts a listed lock.
func lockOf(h *fsm.HeldLock) types.Lock {
	l := types.Lock{
		Scope: h.Scope, Key: h.Key, State: h.State.String(), Fence: h.Fence, Fingerprint: h.Fingerprint, LockedAt: timeOf(h.CreatedAtMs),
		Owner: ownerOf(h.Owner),
	}
	if h.LeaseEndMs != fsm.NeverMs {
		l.LeaseEndsAt, l.ExpiresAt = timeOf(h.LeaseEndMs), timeOf(h.ExpiresAtMs)
	}
	return l
}

// listScopes lists the scopes that have completed records or locks, by name.
func listScopes(ctx context.Context, req *request, in types.ScopeQuery) (*types.ScopeList, error) {
	if err := req.enterTenant(ctx); err != nil {
		return nil, err
	}
	return fromLeader(ctx, &req.caller, func() (*types.ScopeList, error) {
		names, next, err := req.node.ListScopes(ctx, req.principal.tenant.ID, cmp.Or(int(in.Limit), defaultListed), in.Cursor)
		list := &types.ScopeList{Cursor: next}
		for _, name := range names {
			list.Scopes = append(list.Scopes, types.Scope{Name: name})
		}
		return list, err
	})
}
