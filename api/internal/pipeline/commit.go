package pipeline

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Commit changes the state of the cluster by one command, at the leader, and returns the command's result. refusal turns an
// outcome into a problem, or returns nil if the command did what was asked. Changes of anything but records are limited for
// a tenant's own keys, and audited. Those of records are audited if an admin or a person makes them.
func (c *Caller) Commit(ctx context.Context, cmd fsm.Command, refusal func(*fsm.Result) *problem.Problem) (*fsm.Result, error) {
	ofRecord := changesRecord(cmd)
	if !ofRecord {
		if err := c.CatchUp(ctx); err != nil {
			return nil, err
		}
		if err := c.takeChange(cmd); err != nil {
			return nil, err
		}
	}
	if !ofRecord || c.principal.role == RoleAdmin || c.byPerson(cmd) {
		cmd = c.audited(cmd)
	}
	results, err := c.Propose(ctx, cluster.Call{Command: cmd})
	if err != nil {
		return nil, err
	}
	r := &results[0]
	if r.Outcome == fsm.AuditBytesExceeded {
		return nil, c.auditBytesExceeded(r)
	}
	if p := refusal(r); p != nil {
		if c.distrustsRefusal() {
			return nil, cluster.ErrOutcomeUnknown
		}
		return nil, p
	}
	return r, nil
}

// byPerson reports whether a person deletes or completes a record in the Backoffice. Below feature level 5, nothing would limit what
// a tenant adds to the audit log in this way.
func (c *Caller) byPerson(cmd fsm.Command) bool {
	switch cmd.(type) {
	case fsm.Complete, fsm.Delete:
		return c.principal.session.id != "" && c.KeepsSessions()
	default:
		return false
	}
}

// changesRecord reports whether a command is about one record.
func changesRecord(cmd fsm.Command) bool {
	switch cmd.(type) {
	case fsm.Claim, fsm.Complete, fsm.Renew, fsm.Release, fsm.Delete:
		return true
	default:
		return false
	}
}

func (c *Caller) auditBytesExceeded(r *fsm.Result) *problem.Problem {
	c.s.metrics.limited.WithLabelValues(string(limitedChanges)).Inc()
	p := problem.RateLimited.New("the tenant's keys have added %d bytes to the audit log today, which is all they may; nothing was "+
		"changed. Replay many events by one request, or ask an admin", r.Limit)
	p.Limit = r.Limit
	p.RetryAfter = max(time.UnixMilli(r.ResetAtMs).Sub(c.s.cfg.Now()).Truncate(time.Millisecond), time.Second)
	return p
}

// Propose commits commands as one log entry at the leader, and returns their results.
func (c *Caller) Propose(ctx context.Context, calls ...cluster.Call) (results []fsm.Result, err error) {
	err = c.OnLeader(ctx, func() error {
		all, receipt, err := c.node.Claim(ctx, calls...)
		if err == nil {
			results, c.receipt = all, receipt
		}
		return err
	})
	return results, err
}

// CatchUp makes the leader's state current, once per request, so that what the request reads is linearizable.
func (c *Caller) CatchUp(ctx context.Context) error {
	if c.current {
		return nil
	}
	err := c.OnLeader(ctx, func() error { return c.node.CatchUp(ctx) })
	c.current = err == nil
	return err
}

// adminActor is the name and the role of a client with the admin token in the audit log.
const adminActor = "admin"

// audited adds the actor to a change, for the audit log.
func (c *Caller) audited(cmd fsm.Command) fsm.Command {
	return fsm.Audited{By: c.Actor(), Command: cmd}
}

// Actor is the client as the audit log names it: the admin, or an API key or a link by its public id.
func (c *Caller) Actor() fsm.Actor {
	a := fsm.Actor{Name: adminActor, Role: adminActor, RequestID: c.id, Address: c.clientAddress()}
	if c.principal.link != "" {
		a.Name = c.principal.link
	}
	if c.principal.key != nil {
		a.Name, a.Role = c.principal.key.PublicID, fsm.TenantRole
	}
	return a
}

// CheckLevelOf refuses a command that the cluster's feature level does not allow. what names the feature.
func (c *Caller) CheckLevelOf(cmd fsm.Command, what string) error {
	if level := fsm.RequiredLevel(cmd); level > 1 && !c.node.Directory().HasLevel(level) {
		return problem.UpgradePending.New("%s needs feature level %d: upgrade all nodes first; nothing was changed", what, level)
	}
	return nil
}

// CheckLevelOnFollower refuses a field of level 6 before the request is forwarded: below that level, the leader may run a release that
// ignores the field and reports success. A leader checks the level itself, once it has caught up.
func (c *Caller) CheckLevelOnFollower(field string) *problem.Problem {
	if c.node.IsLeader() {
		return nil
	}
	return c.checkLevel(fsm.Level6, field)
}

// RequireLevel refuses a field below a feature level, at a follower as well as at the leader.
func (c *Caller) RequireLevel(ctx context.Context, level uint32, field string) error {
	if c.node.IsLeader() {
		if err := c.CatchUp(ctx); err != nil {
			return err
		}
	}
	if p := c.checkLevel(level, field); p != nil {
		return p
	}
	return nil
}

// checkLevel blames an unfinished upgrade only if this node knows the cluster's level. A node that lacks entries may not.
func (c *Caller) checkLevel(level uint32, field string) *problem.Problem {
	if c.node.Directory().HasLevel(level) {
		return nil
	}
	for _, check := range c.node.Readiness() {
		if check.Name == cluster.CheckApplied && !check.OK {
			return problem.Busy.New("%s, so it does not know yet whether the cluster takes %s; nothing was changed", check.Detail, field)
		}
	}
	return problem.UpgradePending.New("%s needs feature level %d: upgrade all nodes first; nothing was changed", field, level)
}
