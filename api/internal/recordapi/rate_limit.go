package recordapi

import (
	"context"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// requestWindow is the number of seconds after which an API key's empty bucket is full again.
const requestWindow = 2

// planRate is how many claims per second a tenant's plan allows each API key. 0 means no limit.
func (a *API) planRate(t *fsm.Tenant) int {
	if t.Plan == "" {
		return 0
	}
	return int(a.pipeline.Node().Directory().PlanOf(t).RequestsPerSecond)
}

// takeClaims takes tokens from the bucket of the API key, one for each claim that may be granted a lock, and notes how many are left.
//
// Only claims that may create a record are limited. A client may have to wait before its work, but the holder of a lock can
// always renew it, release it and save the result. A claim that gets a saved result, or is told to wait, takes no token.
//
// Only the leader takes tokens, so that an API key has one bucket in the cluster. A new leader begins with full buckets.
func (c *caller) takeClaims(calls ...cluster.Call) error {
	perSecond := c.api.requestRate(c.OwnTenant())
	if perSecond <= 0 || !c.Node().IsLeader() {
		return nil
	}
	grants := c.Node().MayGrant(calls...)
	if grants == 0 {
		return nil
	}
	if p := c.takeGrants(perSecond, grants); p != nil {
		return p
	}
	return nil
}

// claimLimiter returns takeClaims for the calls of a batch, one after the other. The node's state does not show the earlier calls
// yet: a claim after a release may be granted, and one after another claim is told to wait.
func (c *caller) claimLimiter() func(cluster.Call) *problem.Problem {
	perSecond := c.api.requestRate(c.OwnTenant())
	if perSecond <= 0 || !c.Node().IsLeader() {
		return func(cluster.Call) *problem.Problem { return nil }
	}
	released := make(map[fsm.RecordID]bool) // false once it is claimed
	return func(call cluster.Call) *problem.Problem {
		switch cmd := call.Command.(type) {
		case fsm.Release:
			released[cmd.ID] = true
		case fsm.Claim:
			free, touched := released[cmd.ID]
			if free || (!touched || call.Wait > 0) && c.Node().MayGrant(call) > 0 {
				if p := c.takeGrants(perSecond, 1); p != nil {
					return p
				}
			}
			released[cmd.ID] = false
		}
		return nil
	}
}

func (c *caller) takeGrants(perSecond, grants int) *problem.Problem {
	q, ok := c.api.perKey.Take(c.Key().Hash, perSecond, grants, c.Now())
	if !ok {
		return c.claimsLimited(q)
	}
	c.NoteQuota(q)
	return nil
}

func (c *caller) claimsLimited(q problem.Quota) *problem.Problem {
	return c.Limited(pipeline.LimitedKey, q, "the limit of this API key is %d claims per second; nothing was changed", q.Rate)
}

// takeResult is takeClaims for a result. A result without a lock creates a record, as a claim does, and takes a token.
//
// If the record expires before the command is applied, the result creates it again without a token. That allows no additional
// records: the expired one has taken a token.
func (c *caller) takeResult(ctx context.Context, id fsm.RecordID, token fsm.Token) error {
	if c.Key() == nil { // an admin
		return nil
	}
	perSecond := c.api.requestRate(c.OwnTenant())
	if perSecond <= 0 || !c.Node().IsLeader() || !token.IsZero() {
		return nil
	}
	if v, _, _ := c.Node().ReadStale(id); v.State != fsm.StateAbsent {
		return nil
	}
	q, ok := c.api.perKey.Take(c.Key().Hash, perSecond, 1, c.Now())
	if ok {
		c.NoteQuota(q)
		return nil
	}
	// A result for a lock is never refused. This node may have lost the leadership, and not know of the lock.
	var v fsm.View
	err := c.OnLeader(ctx, func() (err error) {
		v, _, err = c.Node().Read(ctx, id)
		return err
	})
	if err == nil && v.State == fsm.StateAbsent {
		err = c.claimsLimited(q)
	}
	return err
}

// limitParts counts the further operations of a batch as requests of the client's address. The leader counts them, because a
// follower passes the batch on whole.
func (req *request) limitParts() {
	if req.api.pipeline.Config().RequestsPerAddress <= 0 || !req.Node().IsLeader() {
		return
	}
	for i := 1; i < len(req.parts); i++ {
		if p := req.OverAddress(); p != nil {
			req.parts[i].problem = req.InDoubt(p)
		}
	}
}
