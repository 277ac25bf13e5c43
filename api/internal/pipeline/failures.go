package pipeline

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/failures"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// This file decides which requests count toward the warning requests_failing. Only tenants' requests and webhooks do.
// Probes, the admin's requests and requests with unknown credentials neither raise nor lower the share of failures.

// AddFacts adds the recent failures of requests to f, the status that this node reports to the other nodes.
func (s *Server) AddFacts(f *cluster.APIFacts) {
	now := s.cfg.Now()
	if n := s.Node(); n != nil {
		f.Requests.ExpiredKeys = s.expiredKeys.pruneAndReport(s.DateMs(n))
		if n.LeaderlessFor() > 0 {
			s.failures.NoteNoLeader(now)
		}
		if !n.IsLeader() || !s.commitsOverdue.Load() {
			s.failures.ForgetOverdue(now)
		}
	}
	f.Requests.Failing, f.Requests.ServedTenants = s.failures.Sample(now)
}

// countResult counts a finished HTTP request.
func (x *exchange) countResult() {
	outcome := cmp.Or(x.leaderCode, x.outcome)
	overdue := outcome == outcomeCallerGone && x.overdueCode != ""
	if overdue {
		outcome = x.overdueCode
	}
	leftEarly := x.r.Context().Err() != nil && !overdue
	switch {
	case x.route.Role == RolePublic, x.route.Role == RoleAdmin, x.route.Unwatched, x.route == x.s.unmatched:
	case failures.IsFailure(outcome) && leftEarly: // the client may have caused the failure by leaving
	case x.route.Role == RoleProvider && overdue:
		x.countWebhook(x.overdueCode)
	case x.route.Role == RoleProvider:
		x.countWebhook(x.outcome)
	case x.overflow:
		x.countOverflow()
	default:
		x.CountResult(x.route.meter, outcome)
	}
}

// noteOverdueWrite examines the error of an attempt at this node. Only the leader can tell a slow commit from a wait for a
// lock, so it also counts the writes that a follower has forwarded, and has canceled because its client left.
func (c *Caller) noteOverdueWrite(err error) {
	switch {
	case !errors.Is(err, cluster.ErrOverdue):
	case errors.Is(err, cluster.ErrOverloaded):
		c.overdueCode = problem.Busy.Code
	default:
		c.overdueCode = problem.OutcomeUnknown.Code
		c.s.commitsOverdue.Store(true)
	}
}

// writeOutcomes are the usual successes that need a commit. Reads and replays are fast even on a slow disk.
var writeOutcomes = []string{"granted", "stored", "accepted"}

// noteSuccess looks for proof that commits are fast again.
func (c *Caller) noteSuccess(outcome string) {
	if !c.s.commitsOverdue.Load() {
		return
	}
	if slices.Contains(writeOutcomes, outcome) && time.Since(c.start) < cluster.OverdueAfter {
		c.s.commitsOverdue.Store(false)
	}
}

// noteOverdueForward examines a request that has stopped looking for a leader. No leader can count that request.
func (c *Caller) noteOverdueForward(began time.Time) {
	if c.cannotReachLeader() && !c.ambiguous && time.Since(began) >= cluster.OverdueAfter {
		c.overdueCode = problem.NoLeader.Code
	}
}

// CountResult counts a tenant's request toward the warning about failing requests. The pipeline does that for each HTTP
// request. Packages with handlers call it for other work, such as the operations of a batch.
func (c *Caller) CountResult(m *Meter, outcome string) {
	switch {
	case c.principal.role != RoleTenant, outcome == outcomeCallerGone, c.isRetriedByFollower(outcome):
	case !failures.IsFailure(outcome):
		c.noteSuccess(outcome)
		m.results.Served(c.principal.tenant.ID)
	case c.overloaded && outcome == problem.Busy.Code:
		m.results.Failed(c.principal.tenant.ID, outcome, failures.Overload)
	case c.cannotBeProvoked(outcome):
		m.results.Failed(c.principal.tenant.ID, outcome, failures.Cluster)
	case outcome == c.overdueCode:
		m.results.Failed(c.principal.tenant.ID, outcome, failures.Overdue)
	default:
		m.results.Failed(c.principal.tenant.ID, outcome, failures.Tenant)
	}
}

// SetOverloaded says whether the leader has rejected claims of this request in order to finish started work.
func (c *Caller) SetOverloaded(overloaded bool) { c.overloaded = overloaded }

// isRetriedByFollower reports whether a forwarded request has merely missed the leader. The follower then tries again, and
// counts the final result.
func (c *Caller) isRetriedByFollower(outcome string) bool {
	return c.forwarded && outcome == problem.NoLeader.Code
}

// cannotBeProvoked reports whether a failure is certainly the cluster's, whatever the client has sent.
func (c *Caller) cannotBeProvoked(code string) bool {
	switch code {
	case problem.NoLeader.Code:
		return !c.ticketRefused
	case problem.Busy.Code:
		return c.nodeFull
	default:
		return code == problem.StorageFull.Code
	}
}

// countWebhook counts a provider's request. Anybody can send one, so it counts only if it is addressed to an existing
// source, and then only if the cluster has accepted or failed it. If the leader has responded to a follower with an error,
// the leader does the counting, because only the leader knows whether the signature was right.
func (x *exchange) countWebhook(code string) {
	accepted := x.status < http.StatusMultipleChoices && code != OutcomeHandshake
	failed := failures.IsFailure(code) && !x.isRetriedByFollower(code)
	counts := accepted || failed
	if x.node == nil || !counts {
		return
	}
	tenant, verified := x.ingress().Recipient()
	results := x.route.meter.results
	switch {
	case tenant == 0:
	case !failed:
		x.noteSuccess(code)
		results.Served(tenant)
	case x.cannotBeProvoked(code), code == problem.NoKEK.Code:
		results.Failed(tenant, code, failures.Cluster)
	case verified && code == x.overdueCode:
		results.Failed(tenant, code, failures.Overdue)
	case verified:
		results.Failed(tenant, code, failures.Tenant)
	case code == problem.Busy.Code, code == problem.NoLeader.Code:
		// The sender has run into a limit on unknown clients, or its request did not survive forwarding.
	default:
		results.Failed(tenant, code, failures.Anybody)
	}
}

// countOverflow counts a request on a connection beyond the limit, which was rejected before its authentication.
func (x *exchange) countOverflow() {
	if x.outcome != problem.Busy.Code {
		return
	}
	if secret, present := bearer(x.r.Header); present {
		x.countOverflowOf(x.route.meter, secret)
		return
	}
	// A ticket cannot be verified without reading the body. So a redirected or forwarded request counts only if the node
	// really has no connection left for anybody.
	if x.nodeFull && strings.Contains(x.r.URL.RawQuery, ticketParameter+"=") {
		x.route.meter.results.Failed(unknownShare, x.outcome, failures.Cluster)
	}
}

// countOverflowOf counts a request that the connection limit has rejected, provided that its API key is valid.
func (c *Caller) countOverflowOf(m *Meter, apiKey string) {
	if c.node == nil {
		return
	}
	dir := c.node.Directory()
	key := dir.KeyByHash(c.s.hashKey(dir, apiKey))
	if key != nil && c.admit(dir, key) == nil {
		c.CountResult(m, problem.Busy.Code)
	}
}

// CountRejection counts the failure of the latest call of Authenticate, if the connection limit has caused it.
func (c *Conn) CountRejection(m *Meter, apiKey string) {
	if c.overflow {
		c.countOverflowOf(m, apiKey)
	}
}
