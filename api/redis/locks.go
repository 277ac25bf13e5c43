package redis

import (
	"slices"
	"strconv"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/fsm"
)

// form makes the reply to a result without a problem.
type form func(api.LockResult) reply

// replies is the form with one reply if the operation was done, one if another client holds the lock, and one for all else.
func replies(done, held, otherwise reply) form {
	return func(r api.LockResult) reply {
		switch {
		case r.Done:
			return done
		case r.Held:
			return held
		default:
			return otherwise
		}
	}
}

var (
	okayOrNull = replies(okay, null, null)
	oneOrZero  = replies(one, zero, zero)
	oneOrNull  = replies(one, null, null)
)

func valueOrNull(r api.LockResult) reply {
	if !r.Held {
		return null
	}
	return bulk(r.Value)
}

// restOfLease is the form of TTL and PTTL, which round to the nearest unit.
func restOfLease(unitMs int64) form {
	return func(r api.LockResult) reply {
		switch {
		case !r.Held:
			return minusTwo
		case r.RemainingMs == fsm.NeverMs:
			return minusOne
		default:
			return integer((r.RemainingMs + unitMs/2) / unitMs)
		}
	}
}

var (
	oneKey       = refusal("one key at a time")
	onlyLocks    = refusal("this server serves locks: send SET key value NX with PX or EX")
	invalidLease = refusal("invalid expire time: a lease is a whole number above 0")
)

// set serves SET key value NX [PX ms | EX seconds]. In place of NX, ShedLock sends XX and Spring sends IFEQ value, to extend a
// lease. Neither can change the value: unlike in Redis, XX leaves the lock of another holder alone.
func (c *conn) set(args [][]byte) reply {
	op := api.LockOp{Action: api.LockAcquire, Key: string(args[0]), Value: string(args[1]), LeaseMs: fsm.NeverMs}
	conditions := 0
	for i := 2; i < len(args); i++ {
		var unitMs int64
		switch string(upper(args[i])) {
		case "NX":
			conditions++
			continue
		case "XX":
			conditions++
			op.Action = api.LockExtend
			continue
		case "IFEQ":
			if i++; i == len(args) || string(args[i]) != op.Value {
				return onlyLocks
			}
			conditions++
			op.Action = api.LockExtend
			continue
		case "PX":
			unitMs = 1
		case "EX":
			unitMs = 1_000
		}
		if i++; unitMs == 0 || i == len(args) || op.LeaseMs != fsm.NeverMs {
			return onlyLocks
		}
		var ok bool
		if op.LeaseMs, ok = parseLease(args[i], unitMs); !ok {
			return invalidLease
		}
	}
	if conditions != 1 || op.Action == api.LockExtend && op.LeaseMs == fsm.NeverMs {
		return onlyLocks
	}
	return c.queue(op, okayOrNull)
}

func (c *conn) setNX(args [][]byte) reply {
	return c.queue(api.LockOp{Action: api.LockAcquire, Key: string(args[0]), Value: string(args[1]), LeaseMs: fsm.NeverMs}, oneOrZero)
}

// parseLease reads a number above 0. A lease that is too long stays so, and does not overflow.
func parseLease(text []byte, unitMs int64) (ms int64, ok bool) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	return min(n, fsm.MaxLeaseMs+1) * unitMs, err == nil && n > 0
}

// onKey makes a command that takes only a key.
func onKey(action api.LockAction, f form) command {
	return command{least: 1, most: maxArguments, run: func(c *conn, args [][]byte) reply {
		if len(args) > 1 {
			return oneKey
		}
		return c.queue(api.LockOp{Action: action, Key: string(args[0])}, f)
	}}
}

// queue keeps an operation until the commands that have arrived with it are read, so that they can share a log entry.
func (c *conn) queue(op api.LockOp, f form) reply {
	if fault := op.Fault(); fault != "" {
		return refusal("%s", fault)
	}
	op.Database = c.database
	c.ops, c.forms = append(c.ops, op), append(c.forms, f)
	return queued
}

// applyQueued applies the queued operations, and adds their replies.
func (c *conn) applyQueued() {
	for at := 0; at < len(c.ops); {
		for _, r := range c.apply(c.ops[at : at+api.LockBatch(c.ops[at:])]) {
			c.add(c.replyTo(r, c.forms[at]))
			at++
		}
	}
	c.ops, c.forms = c.ops[:0], c.forms[:0]
}

// pipeline is what happened to the commands that have arrived together. A client may repeat all of them after TRYAGAIN, so it
// gets that reply only if none was applied, and none is applied afterwards.
type pipeline struct {
	commands int
	applied  bool             // a command may have changed something
	noLeader *api.LockProblem // with which the remaining commands are refused
}

// apply applies a batch. The next call overwrites the results.
func (c *conn) apply(batch []api.LockOp) []api.LockResult {
	c.results = slices.Grow(c.results[:0], len(batch))[:len(batch)]
	if c.pipeline.noLeader != nil {
		for i := range c.results {
			c.results[i] = api.LockResult{Problem: c.pipeline.noLeader}
		}
		return c.results
	}
	c.session.Apply(batch, c.results)
	switch p := c.results[0].Problem; {
	case p.NoLeader():
		c.pipeline.noLeader = p
	case p.InvalidKey():
		c.closing = true
	case batch[0].Action != api.LockRead:
		c.pipeline.applied = true
	}
	return c.results
}

func (c *conn) replyTo(r api.LockResult, f form) reply {
	if r.Problem != nil {
		return c.problem(r.Problem)
	}
	return f(r)
}

func (c *conn) problem(p *api.LockProblem) reply {
	switch {
	case p.InvalidKey():
		return failure("WRONGPASS invalid API key")
	case p.NoLeader() && !c.pipeline.applied:
		return failure("TRYAGAIN " + p.Detail)
	default:
		return failure("ERR " + p.Code + ": " + p.Detail)
	}
}
