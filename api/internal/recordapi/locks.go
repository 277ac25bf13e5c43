package recordapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// LockAction is what a client of the lock listener does to a lock. Nodes send these numbers to each other.
type LockAction uint8

const (
	// LockAcquire claims a lock that is free.
	LockAcquire LockAction = iota
	// LockRelease releases the lock if it has the value.
	LockRelease
	// LockExtend begins a new lease if the lock has the value.
	LockExtend
	// LockExtendBy adds to the rest of the lease if the lock has the value, and the lease has an end.
	LockExtendBy
	// LockDelete deletes the lock of any holder.
	LockDelete
	// LockRead reads the lock.
	LockRead
)

// lockActions has a row for each LockAction.
var lockActions = [...]struct {
	name string // in the metrics
	// reads marks actions that begin with a read, so they share no log entry with others.
	reads bool
	// resend is ResendSame or ResendNever. A second release or delete could remove the lock of the next holder, who may have the
	// same value, or report that there was no lock.
	resend pipeline.Resend
}{
	LockAcquire:  {name: "acquire", resend: pipeline.ResendSame},
	LockRelease:  {name: "release"},
	LockExtend:   {name: "extend", resend: pipeline.ResendSame},
	LockExtendBy: {name: "extend_by", reads: true},
	LockDelete:   {name: "delete"},
	LockRead:     {name: "read", reads: true, resend: pipeline.ResendSame},
}

// LockOp is one operation on a lock that its value identifies, as in Redis.
type LockOp struct {
	Action   LockAction `json:"action"`
	Database uint8      `json:"database,omitzero"` // 3 means the scope redis-3
	Key      string     `json:"key"`
	Value    string     `json:"value,omitzero"`
	// LeaseMs is raised to fsm.MinLeaseMs. LockAcquire also takes fsm.NeverMs.
	LeaseMs int64 `json:"leaseMs,omitzero"`
}

// LockResult is the result of a LockOp.
type LockResult struct {
	// Done says that the operation has changed the lock.
	Done bool `json:"done,omitzero"`
	// Held says that LockAcquire, LockRelease or LockRead has found a lock, and left it.
	Held bool `json:"held,omitzero"`
	// Value is that of the lock which LockAcquire or LockRead has found.
	Value string `json:"value,omitzero"`
	// RemainingMs is the rest of the lease that LockRead has found, or fsm.NeverMs.
	RemainingMs int64        `json:"remainingMs,omitzero"`
	Problem     *LockProblem `json:"problem,omitzero"`
}

// LockProblem has the code and the sentence of a problem of the HTTP API.
type LockProblem struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

// NoLeader reports whether no leader could be reached. Nothing was changed then.
func (p *LockProblem) NoLeader() bool { return p != nil && p.Code == problem.NoLeader.Code }

// InvalidKey reports whether the API key is unknown, revoked or expired.
func (p *LockProblem) InvalidKey() bool { return p != nil && p.Code == problem.InvalidAPIKey.Code }

func lockProblemOf(err error) *LockProblem {
	var p *problem.Problem
	if !errors.As(err, &p) {
		p = problem.OfError(err)
	}
	return &LockProblem{p.Kind.Code, p.Detail}
}

const longLease = "a lease lasts 24 hours at most"

// Fault says what is wrong with the operation; "" if nothing. As in the HTTP API, a plan's limit of the TTL does not limit a lease.
func (op *LockOp) Fault() string {
	if fault := codec.TextFault(op.Key, fsm.MaxKeyBytes); fault != "" {
		return "the key " + fault
	}
	if fault := codec.TextFault(op.Value, fsm.MaxFingerprintBytes); fault != "" && op.Value != "" {
		return "the value " + fault
	}
	switch {
	case int(op.Action) >= len(lockActions):
		return "the action is unknown"
	case op.LeaseMs > fsm.MaxLeaseMs:
		return longLease
	default:
		return ""
	}
}

// LockBatch returns how many of the first operations can share a log entry. A claim does not follow another operation on its key:
// the rate limit judges it by the state before the entry.
func LockBatch(ops []LockOp) int {
	for i, op := range ops {
		sameKey := func(earlier LockOp) bool { return earlier.Key == op.Key }
		if i == cluster.MaxCallsPerProposal || lockActions[op.Action].reads || op.Action == LockAcquire && slices.ContainsFunc(ops[:i], sameKey) {
			return max(i, 1)
		}
	}
	return len(ops)
}

// lockScopes are the scopes by database.
var lockScopes = func() (scopes [256]string) {
	for i := range scopes {
		scopes[i] = fsm.LockScopePrefix + strconv.Itoa(i)
	}
	return scopes
}()

func (c *caller) lockID(op *LockOp) fsm.RecordID { return c.recordID(lockScopes[op.Database], op.Key) }

// lockCommand is the command for the operation at a place in its batch. The token comes from the value, so that any connection can
// release the lock. The owner does not, because two clients may send the same value.
func (c *caller) lockCommand(op *LockOp, place int) fsm.Command {
	hash := sha256.Sum256(append(make([]byte, 0, fsm.MaxFingerprintBytes), op.Value...))
	id, token, leaseMs := c.lockID(op), fsm.Token(hash[:]), max(op.LeaseMs, fsm.MinLeaseMs)
	switch op.Action {
	case LockAcquire:
		if op.LeaseMs == fsm.NeverMs {
			leaseMs = fsm.NeverMs
		}
		owner := requestOwner + c.ID() + ":" + strconv.Itoa(place)
		return fsm.Claim{ID: id, Owner: owner, Token: token, Fingerprint: op.Value, LeaseMs: leaseMs, TTLMs: fsm.LeaseOnlyTTLMs}
	case LockRelease:
		return fsm.Release{ID: id, Token: token}
	case LockDelete:
		return fsm.Delete{ID: id}
	default:
		return fsm.Renew{ID: id, Token: token, LeaseMs: leaseMs}
	}
}

// applyLocks makes one attempt to apply a batch at this node, which leads. It commits at most one log entry with commands, so an
// error holds for the whole batch.
func (c *caller) applyLocks(ctx context.Context, ops []LockOp, results []LockResult) error {
	clear(results)
	op := ops[0]
	if !lockActions[op.Action].reads {
		return c.changeLocks(ctx, ops, results)
	}
	found, err := c.readLock(ctx, &op)
	switch {
	case err != nil:
		return err
	case op.Action == LockRead:
		results[0] = found
	case found.Held && found.Value == op.Value && found.RemainingMs != fsm.NeverMs:
		if op.LeaseMs += found.RemainingMs; op.LeaseMs > fsm.MaxLeaseMs {
			return problem.InvalidField.New(longLease)
		}
		return c.changeLocks(ctx, []LockOp{op}, results)
	}
	return nil
}

// readLock is a linearizable read. A record that an HTTP client has completed counts as a lock until it expires.
func (c *caller) readLock(ctx context.Context, op *LockOp) (LockResult, error) {
	v, _, err := c.Node().Read(ctx, c.lockID(op))
	switch v.State {
	case fsm.StateLocked:
		return LockResult{Held: true, Value: v.Fingerprint, RemainingMs: v.LeaseRemainingMs}, err
	case fsm.StateCompleted:
		return LockResult{Held: true, Value: v.Fingerprint, RemainingMs: max(1, v.ExpiresAtMs-c.ClusterMs())}, err
	default:
		return LockResult{}, err
	}
}

// changeLocks commits the operations. The rate limit and a full disk refuse only claims: a holder can always extend and release
// its lock. The rate limit judges each claim by itself, since they may come from several clients.
func (c *caller) changeLocks(ctx context.Context, ops []LockOp, results []LockResult) error {
	calls := make([]cluster.Call, 0, len(ops))
	limited := c.api.requestRate(c.OwnTenant()) > 0
	for i, op := range ops {
		call := cluster.Call{Command: c.lockCommand(&op, i)}
		if limited && op.Action == LockAcquire {
			if rival := slices.IndexFunc(ops[:i], op.races); rival >= 0 { // only one of them can get the lock
				results[i].Problem = results[rival].Problem
			} else if err := c.takeClaims(call); err != nil {
				results[i].Problem = lockProblemOf(err)
			}
		}
		if results[i].Problem == nil {
			calls = append(calls, call)
		}
	}
	if len(calls) == 0 {
		return nil
	}
	batch, err := c.claimWhatFits(ctx, calls)
	if err != nil {
		return err
	}
	applied := batch.results
	for i, op := range ops {
		switch {
		case results[i].Problem != nil:
		case batch.full != nil && applied[0].Outcome == 0:
			results[i].Problem, applied = lockProblemOf(batch.full), applied[1:]
		default:
			results[i], applied = c.lockResultOf(op.Action, &applied[0]), applied[1:]
		}
	}
	return nil
}

// races reports whether another operation claims the same lock.
func (op *LockOp) races(other LockOp) bool {
	return other.Action == LockAcquire && other.Key == op.Key && other.Database == op.Database
}

func (c *caller) lockResultOf(action LockAction, r *fsm.Result) LockResult {
	switch r.Outcome {
	case fsm.Granted, fsm.Renewed:
		return LockResult{Done: true}
	case fsm.OK, fsm.Deleted:
		return LockResult{Done: r.Existed}
	case fsm.InProgress, fsm.FingerprintMismatch:
		return LockResult{Held: true, Value: r.Fingerprint}
	case fsm.Cached:
		return LockResult{Held: true, Value: r.Record.Fingerprint}
	case fsm.LockLost:
		return LockResult{Held: action == LockRelease}
	default:
		return LockResult{Problem: lockProblemOf(problem.OfResult(r, c.Now()))}
	}
}

// locksPath and locksScope are those of locksRoute.
const (
	locksPath  = "/v1/internal/locks"
	locksScope = fsm.ScopeRecordsWrite
)

// locksRoute takes the batches that followers forward for their lock listeners. It is no part of the public API. The follower
// decides whether it sends a batch again.
func locksRoute() pipeline.Route[*request] {
	return pipeline.Route[*request]{
		Method: "POST", Path: locksPath, Role: pipeline.RoleTenant, Scope: locksScope, Limit: batchBodyBytes, Internal: true,
		Endpoint: pipeline.Coded(decodeLockOps, codec.AppendJSON, applyForwardedLocks, pipeline.OK("batch")),
	}
}

func decodeLockOps(req *request, ops *[]LockOp) *problem.Problem {
	if !req.Forwarded() {
		return problem.NotFound.New("there is no such path")
	}
	return readLockOps(req.http.Body(), ops)
}

func readLockOps(body []byte, ops *[]LockOp) *problem.Problem {
	err := json.Unmarshal(body, ops, json.RejectUnknownMembers(true))
	faulty := func(op LockOp) bool { return op.Fault() != "" || lockActions[op.Action].reads && len(*ops) > 1 }
	if err != nil || len(*ops) == 0 || len(*ops) > cluster.MaxCallsPerProposal || slices.ContainsFunc(*ops, faulty) {
		return problem.InvalidJSON.New("the leader cannot read the commands that this node has forwarded; nothing was changed")
	}
	return nil
}

func applyForwardedLocks(ctx context.Context, req *request, ops []LockOp) (*[]LockResult, error) {
	results := make([]LockResult, len(ops))
	return &results, req.OnLeader(ctx, func() error { return req.applyLocks(ctx, ops, results) })
}
