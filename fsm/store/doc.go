// Package store keeps locks and completed records, by tenant, scope and key. It knows no command, plan or client: the state
// machine decides who gets a lock, and passes the time with each call.
//
// [Locks] are in memory. There may be millions, so none of them is a Go object: they are encoded in pages, and an index without
// pointers finds them by the hash of their key. Only their scopes are kept in order.
// [Records] are in [Rows], an ordered map. Its [Disk] is an interface, so the
// package does no I/O itself. Without one, the rows stay in memory.
//
// What has expired is absent for every lookup. Reap only frees its space, so rows and filters may differ between nodes.
//
// No call takes much longer because there are more locks or records, except that [Locks.Extend] visits the live locks, and that
// each pass of the sweep allocates a filter. Index segments grow one at a time, and Reap does bounded work, however many deleted rows
// the disk still has. A snapshot captures a list of pages; a page that it shares is copied when it next changes.
//
// Any number of reads may run at once, but none beside a change. An iterator that Snapshot returned, a [View], and the bytes
// of a [Record] may be used beside everything.
package store

// Limits of a lock's and a record's fields. The store relies on them: callers check every field first.
const (
	MaxTenants          = 10_000
	MaxScopeBytes       = 128
	MaxKeyBytes         = 512
	MaxOwnerBytes       = 128 // without the prefix
	OwnerPrefixBytes    = 2   // tells owners that clients chose from request ids
	MaxFingerprintBytes = 256
	MaxHeadersBytes     = 8 << 10
	MaxBodyBytes        = 1 << 20 // hard cap of the configurable body limit
	MinStatus           = 100
	MaxStatus           = 599
	// MaxInstantMs bounds all times, so that no sum overflows. It is far above the largest timestamp of an entry plus all
	// leases, graces and TTLs.
	MaxInstantMs = 1 << 53
)

// NeverMs is the length of a lease that never ends, and the time of something that never happens.
const NeverMs int64 = 0

// TenantID is the machine's own small number for a tenant: 1…MaxTenants. Numbers are assigned in order of creation and
// never reused. 0 is no tenant.
type TenantID uint32

// RecordID identifies a record within one tenant. Scope and key are the client's, compared as bytes.
type RecordID struct {
	Tenant TenantID
	Scope  string // 1…MaxScopeBytes
	Key    string // 1…MaxKeyBytes
}

// Token proves that a caller holds a lock. The proposer draws it at random.
type Token [16]byte

// IsZero reports whether there is no token.
func (t Token) IsZero() bool { return t == Token{} }
