package pipeline

import (
	"context"
	"net/netip"
	"time"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// Caller is one request as the operations see it: who asks, how the request reaches the leader, and what has become of it. It knows no
// protocol. HTTP has one in each exchange, and the lock listener in each Conn.
type Caller struct {
	s         *Server
	node      Node // nil until one is attached
	start     time.Time
	id        string
	principal principal
	remote    string // the address of the connection
	// proxiedFor is the client's address, as a trusted proxy says it. It is zero if the connection is not from one.
	proxiedFor netip.Addr
	// forwardedFor is the client's address, as the node that has forwarded the request says it.
	forwardedFor string
	// bodyBytes is what the request holds while it waits for a leader, without the part of a large body that has a reservation.
	bodyBytes int
	// reserved is the memory for large results that the request holds until its response is sent.
	reserved reservation

	// via takes the request to the leader, and resend says whether it may do so again. The creator of a caller sets both.
	via    relay
	resend Resend
	// forwarded says that another node has forwarded this request, and proved it.
	forwarded bool
	spare     bool // there are too many connections: this one is closed after the response
	// doubtful says that an attempt whose response was lost may have changed something.
	doubtful bool
	// current says that the leader's state is current for this request.
	current bool
	// lastResort ends the request if the latest attempt was its last. It may be nil.
	lastResort func() error

	// receipt is the entry of the Raft log that has the change, or the last that a read includes. It is zero if there is none.
	receipt cluster.Receipt
	// quota is what the API key has left. It is zero if the request has taken no token at this node.
	quota problem.Quota
	err   error // for the log: what failed in this node
}

// ID returns the id of the request. It stays the same when a node forwards the request, or sends it again.
func (c *Caller) ID() string { return c.id }

// Node returns the node. It is nil only on a public route, or before the checks.
func (c *Caller) Node() Node { return c.node }

// Now reads this node's wall clock.
func (c *Caller) Now() time.Time { return c.s.cfg.Now() }

// ClusterMs is [Server.DateMs].
func (c *Caller) ClusterMs() int64 { return c.s.DateMs(c.node) }

// Role returns the role of the authenticated client.
func (c *Caller) Role() Role { return c.principal.role }

// Key returns the client's API key, or what stands for one after a sign-in by a tenant's link. It is nil for all roles but RoleTenant.
func (c *Caller) Key() *fsm.APIKey { return c.principal.key }

// OwnTenant returns the tenant of the API key as this node knew it, or the one that an admin has entered. Otherwise it is nil.
func (c *Caller) OwnTenant() *fsm.Tenant { return c.principal.tenant }

// TenantID returns the tenant of the API key or link, and 0 for the admin.
func (c *Caller) TenantID() fsm.TenantID { return c.principal.tenantID() }

// Link returns the id of the link by which a person signed in to the Backoffice, or "".
func (c *Caller) Link() string { return c.principal.link }

// Forwarded reports whether another node has forwarded the request, and proved it.
func (c *Caller) Forwarded() bool { return c.forwarded }

// CaughtUp reports whether CatchUp has succeeded, so that this node leads and its state is current.
func (c *Caller) CaughtUp() bool { return c.current }

// NoteReceipt notes the log entry that the response names. Commit and Propose do that themselves.
func (c *Caller) NoteReceipt(r cluster.Receipt) { c.receipt = r }

// NoteQuota notes what the API key has left, for the RateLimit fields of the response.
func (c *Caller) NoteQuota(q problem.Quota) { c.quota = q }

// NoteCause notes what failed in this node, for the log. The client does not get it.
func (c *Caller) NoteCause(err error) { c.err = err }

// relay takes a request to a leader that is another node: it redirects the client, or calls Caller.forward.
type relay interface {
	toLeader(ctx context.Context, leader cluster.Peer) (attemptResult, error)
}
