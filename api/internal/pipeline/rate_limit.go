package pipeline

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/internal/limiter"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// The number of seconds after which an empty bucket is full again. A burst may have as many times the rate.
const (
	addressWindow    = 2
	failedAuthWindow = 5
	listingWindow    = 5
	changeWindow     = 60
)

// limitReason names a limit in the metrics.
type limitReason string

// The limits that the metrics tell apart. Subjects keep the buckets of the exported ones.
const (
	LimitedKey        limitReason = "key"
	limitedAddress    limitReason = "address"
	limitedFailedAuth limitReason = "failed_auth"
	LimitedReplays    limitReason = "replays"
	limitedListings   limitReason = "listings"
	limitedSearches   limitReason = "searches"
	limitedChanges    limitReason = "changes"
)

var limitReasons = []limitReason{LimitedKey, limitedAddress, limitedFailedAuth, LimitedReplays, limitedListings, limitedSearches, limitedChanges}

// Limited is the problem of a request for which a bucket has too few tokens.
func (c *Caller) Limited(reason limitReason, q problem.Quota, format string, args ...any) *problem.Problem {
	c.s.metrics.limited.WithLabelValues(string(reason)).Inc()
	q.Wait = max((q.Wait + time.Millisecond - 1).Truncate(time.Millisecond), time.Millisecond)
	p := problem.RateLimited.New(format, args...)
	p.Quota, p.Limit, p.RetryAfter = &q, int64(q.Rate), q.Wait
	return p
}

// TakeOfTenant takes tokens from a tenant's bucket, or returns a problem if there are too few. Only the leader takes any, so
// that a tenant has one bucket in the cluster.
func (c *Caller) TakeOfTenant(b *limiter.Buckets[fsm.TenantID], t *fsm.Tenant, perSecond, tokens int, reason limitReason,
	words string,
) error {
	if !c.node.IsLeader() {
		return nil
	}
	q, ok := b.Take(t.ID, perSecond, tokens, c.s.cfg.Now())
	if ok {
		return nil
	}
	return c.Limited(reason, q, "%s; nothing was changed", words)
}

// limitAddress refuses a request from an address that sends too many. A request that claims to be forwarded is checked after
// its ticket, by limitUnproven: the node that forwards it has counted it already.
func limitAddress(x *exchange) *problem.Problem {
	if x.s.cfg.RequestsPerAddress > 0 && x.signedIn == nil && !x.saysForwarded() {
		return x.OverAddress()
	}
	return nil
}

// limitUnproven is limitAddress for a request that claimed to be forwarded, and is not.
func (x *exchange) limitUnproven() *problem.Problem {
	if x.s.cfg.RequestsPerAddress > 0 && x.saysForwarded() && !x.forwarded {
		return x.OverAddress()
	}
	return nil
}

// OverAddress takes a token from the bucket of the client's address, or returns a problem if there is none.
func (c *Caller) OverAddress() *problem.Problem {
	perSecond := c.s.cfg.RequestsPerAddress
	if perSecond <= 0 {
		return nil
	}
	if q, ok := c.s.perAddress.Take(c.OriginalClientAddr(), perSecond, 1, c.s.cfg.Now()); !ok {
		return c.Limited(limitedAddress, q, "the limit of one address is %d requests per second; nothing was changed",
			perSecond)
	}
	return nil
}

// failedAuth limits how often one address can send credentials that are refused: API keys and admin tokens. Good credentials
// take no token.
//
// An address without tokens still gets one HMAC and a look-up in this node's state. Good credentials pass, so a client with a
// wrong key does not shut out others behind the same proxy. All others get 429, and the leader is not asked about them: a key
// that another node created a moment ago may have to wait until the address has a token.
type failedAuth struct {
	rate    int // refusals per second and address; 0 means no limit
	clients *limiter.Buckets[netip.Addr]
	// until is when all buckets are full again, in Unix ns. It is 0 if they are: then a check costs one load.
	until atomic.Int64
}

// failedAuthPolicy names the limit in the RateLimit fields.
const failedAuthPolicy = "failed-auth"

func newFailedAuth(rate int) *failedAuth {
	return &failedAuth{rate: max(rate, 0), clients: limiter.NewBuckets[netip.Addr](failedAuthPolicy, failedAuthWindow)}
}

// quiet reports whether all buckets are full.
func (f *failedAuth) quiet(now func() time.Time) bool {
	until := f.until.Load()
	if until == 0 {
		return true
	}
	if now().UnixNano() < until {
		return false
	}
	f.until.CompareAndSwap(until, 0)
	return true
}

// throttles reports whether the client's address has no tokens.
func (f *failedAuth) throttles(c *Caller) (problem.Quota, bool) {
	if f.quiet(c.s.cfg.Now) {
		return problem.Quota{}, false
	}
	return f.clients.Empty(c.clientAddr(), c.s.cfg.Now())
}

// throttled is the problem of refused credentials from an address without tokens.
func (c *Caller) throttled(q problem.Quota) *problem.Problem {
	return c.Limited(limitedFailedAuth, q, "too many requests with refused credentials came from this address")
}

// count takes a token for refused credentials.
func (f *failedAuth) count(c *Caller) {
	if f.rate == 0 {
		return
	}
	now := c.s.cfg.Now()
	f.clients.Take(c.clientAddr(), f.rate, 1, now)
	f.until.Store(now.Add(failedAuthWindow * time.Second).UnixNano())
}

// changesPerSecond bounds how fast a tenant's own API keys change anything but records. fsm.MaxOwnAuditBytesPerDay bounds
// what they add to the audit log. The admin has neither limit.
const changesPerSecond = 1

// takeChange takes a token for a change by a tenant's own API key, or returns a problem if there is none.
func (c *Caller) takeChange(cmd fsm.Command) error {
	if c.principal.role != RoleTenant {
		return nil
	}
	switch cmd := cmd.(type) {
	case fsm.PutSession:
		if cmd.Session.State == fsm.SignedOut { // every key can sign out, and must not hold up its own revocation by that
			return c.TakeOfTenant(c.s.perSignOut, c.principal.tenant, changesPerSecond, 1, limitedChanges,
				"a tenant's people sign out at most once per second, 60 times at once")
		}
	case fsm.ReplayEvents, fsm.ReplayTo, fsm.IgnoreEvents, fsm.EraseEvents: // limited by their own bucket, and by the events that there are
		return nil
	case fsm.PutDataKey: // a part of another change
		return nil
	}
	return c.TakeOfTenant(c.s.perChanger, c.principal.tenant, changesPerSecond, 1, limitedChanges,
		"a tenant's keys change its sources, its keys and itself at most once per second, 60 times at once")
}

// searchesPerSecond limits the pages of a tenant's searches in payloads and of its filtered lists of records.
const searchesPerSecond = 20

// TakeSearch takes a token for a page of a search. Records and events share the limit.
func (c *Caller) TakeSearch(t *fsm.Tenant) error {
	return c.TakeOfTenant(c.s.perSearcher, t, searchesPerSecond, 1, limitedSearches,
		fmt.Sprintf("a tenant may ask for %d pages of searches per second", searchesPerSecond))
}

// listingsPerSecond limits the lists of a tenant's events and audit entries: each may read thousands of them.
const listingsPerSecond = 20

// TakeListing takes a token for a page of events or audit entries.
func (c *Caller) TakeListing(t *fsm.Tenant) error {
	return c.TakeOfTenant(c.s.perLister, t, listingsPerSecond, 1, limitedListings,
		fmt.Sprintf("a tenant's events and audit entries are listed at most %d times per second", listingsPerSecond))
}
