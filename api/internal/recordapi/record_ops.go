package recordapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// The operations on records take input that was checked, and reach only the records of the principal's tenant. claimCall, completion,
// renewal, release and deletion make commands, and refusalOf reads their results, so that one log entry can have any mix of them.

// The prefix of an owner in the log says whether the client chose it, or it is the id of a request without one. So no client
// can name another's request.
const (
	namedOwner   = "o:"
	requestOwner = "r:"
)

func (c *caller) recordID(scope, key string) fsm.RecordID {
	return fsm.RecordID{Tenant: c.OwnTenant().ID, Scope: scope, Key: key}
}

// claimCall is the command for a claim. The suffix tells apart the claims of one request, which would otherwise own each
// other's locks.
func (c *caller) claimCall(in *types.Claim, l limits, suffix string, token fsm.Token) cluster.Call {
	cmd := fsm.Claim{ID: c.recordID(in.Scope, in.Key), Token: token, LeaseMs: l.defaultLeaseMs, TTLMs: l.defaultTTLMs, Fingerprint: in.Fingerprint}
	if in.Owner != "" {
		cmd.Owner = namedOwner + in.Owner
	} else {
		cmd.Owner = requestOwner + c.ID() + suffix
	}
	if in.LockMs != nil {
		cmd.LeaseMs = *in.LockMs
	}
	if in.TTLSeconds != 0 {
		cmd.TTLMs = in.TTLSeconds * 1_000
	}
	return cluster.Call{Command: cmd, Wait: waitOf(in)}
}

// defaultStatus is that of a result without one.
const defaultStatus = 200

// completion is the command that saves a result. If the TTL is longer than the plan allows, it is made shorter: the work is
// done, and its result must not be refused.
func (c *caller) completion(in *types.Completion) fsm.Complete {
	l := c.limits()
	cmd := fsm.Complete{
		ID: c.recordID(in.Scope, in.Key), Token: codec.ParseToken(in.Token), Status: uint16(cmp.Or(in.Status, defaultStatus)),
		Headers: in.Headers, Body: in.Body, TTLMs: l.defaultTTLMs, InheritTTL: in.TTLSeconds == 0,
	}
	if in.TTLSeconds != 0 {
		cmd.TTLMs = min(in.TTLSeconds, l.maxTTLSeconds) * 1_000
	}
	if state, ok := fsm.ParseState(in.IfState); ok {
		cmd.IfState = new(state)
	}
	if in.Headers == nil {
		cmd.Headers = []byte("{}")
	}
	if in.Body == nil {
		cmd.Body = codec.NullBody
	}
	return cmd
}

func (c *caller) renewal(in *types.HeldLock) fsm.Renew {
	cmd := fsm.Renew{ID: c.recordID(in.Scope, in.Key), Token: codec.ParseToken(in.Token), KeepLease: in.LockMs == nil}
	if in.LockMs != nil {
		cmd.LeaseMs = *in.LockMs
	}
	cmd.NewAttempt = in.NewAttempt && c.Node().Directory().HasLevel(fsm.Level6) // a lower level renews all the same
	cmd.Declined = in.Declined && c.Node().Directory().HasLevel(fsm.Level7)
	return cmd
}

func (c *caller) release(in *types.HeldLock) fsm.Release {
	return fsm.Release{ID: c.recordID(in.Scope, in.Key), Token: codec.ParseToken(in.Token)}
}

func (c *caller) deletion(in *types.RecordName) fsm.Delete {
	state, _ := fsm.ParseState(in.IfState) // none means any state
	return fsm.Delete{ID: c.recordID(in.Scope, in.Key), IfState: state}
}

// refusalOf is the problem of a command about a record, or nil if it did what was asked. A claim that is told to wait has none.
func (c *caller) refusalOf(cmd fsm.Command, r *fsm.Result) *problem.Problem {
	var done bool
	switch cmd := cmd.(type) {
	case fsm.Claim:
		done = r.Outcome == fsm.Granted || r.Outcome == fsm.Cached || r.Outcome == fsm.InProgress
	case fsm.Complete:
		if r.Outcome == fsm.Conflict {
			return problem.Conflict.New("the record is not %s; nothing was saved", cmd.IfState)
		}
		done = r.Outcome == fsm.Stored
	case fsm.Renew:
		done = r.Outcome == fsm.Renewed
	case fsm.Release:
		done = r.Outcome == fsm.OK
	case fsm.Delete:
		if r.Outcome == fsm.Conflict {
			return problem.Conflict.New("the record is not %s; nothing was deleted", cmd.IfState)
		}
		done = r.Outcome == fsm.Deleted
	}
	if done {
		return nil
	}
	return problem.OfResult(r, c.Now())
}

// changeRecord commits one command that is no claim.
func (c *caller) changeRecord(ctx context.Context, cmd fsm.Command) (*fsm.Result, error) {
	return c.Commit(ctx, cmd, func(r *fsm.Result) *problem.Problem { return c.refusalOf(cmd, r) })
}

// claim claims a lock. The outcome is Granted, Cached or InProgress.
func (c *caller) claim(ctx context.Context, in *types.Claim) (*fsm.Result, error) {
	var token fsm.Token
	rand.Read(token[:]) // never fails
	calls := []cluster.Call{c.claimCall(in, c.limits(), "", token)}
	var results []fsm.Result
	err := c.loadRecord(ctx, func() (_ *fsm.Record, err error) {
		if err := c.takeClaims(calls...); err != nil {
			return nil, err
		}
		if results, err = c.Propose(ctx, calls...); err != nil {
			return nil, err
		}
		calls[0].Wait = 0 // a repetition would wait beyond the request's deadline
		return &results[0].Record, nil
	})
	if err != nil {
		return nil, err
	}
	if p := c.refusalOf(calls[0].Command, &results[0]); p != nil {
		return nil, p
	}
	return &results[0], nil
}

// save saves a result, and ends the lock.
func (c *caller) save(ctx context.Context, in *types.Completion) (*fsm.Result, error) {
	cmd := c.completion(in)
	if cmd.Token.IsZero() { // a second attempt could undo a DELETE and end the lock of the next holder
		c.NotRepeatable()
	}
	if err := c.takeResult(ctx, cmd.ID, cmd.Token); err != nil {
		return nil, err
	}
	return c.changeRecord(ctx, cmd)
}

// maxStaleness is how old the state may be that a node reads without the leader. Clients can read on while an operator repairs
// a cluster. A node that is cut off accepts a revoked API key for as long.
const maxStaleness = time.Hour

// read reads a record at the leader, or at this node if the query allows it. age bounds how old the state is then.
func (c *caller) read(ctx context.Context, in *types.RecordQuery) (view fsm.View, age time.Duration, err error) {
	err = c.loadRecord(ctx, func() (_ *fsm.Record, err error) {
		view, age, err = c.peek(ctx, in)
		return &view.Record, err
	})
	return view, age, err
}

// peek is read without the content of a large result.
func (c *caller) peek(ctx context.Context, in *types.RecordQuery) (view fsm.View, age time.Duration, err error) {
	id := c.recordID(in.Scope, in.Key)
	if in.Consistency == "" {
		err = c.OnLeader(ctx, func() (err error) {
			var receipt cluster.Receipt
			if view, receipt, err = c.Node().Read(ctx, id); err == nil {
				c.NoteReceipt(receipt)
			}
			return err
		})
		return view, 0, err
	}
	view, receipt, stale := c.Node().ReadStale(id)
	if stale.Failed {
		return view, 0, problem.NoLeader.New("this node cannot read its results, and is stopping: ask another node")
	}
	if !stale.Known || stale.Max > maxStaleness {
		return view, 0, problem.NoLeader.New("this node has not caught up with a leader for more than an hour, or not since it started, and " +
			"cannot tell whether the API key is still good: ask another node")
	}
	c.NoteReceipt(receipt)
	return view, stale.Max, nil
}
