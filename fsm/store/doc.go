// Package store keeps locks and completed records, by tenant, scope and key. It knows nothing about commands, plans or clients:
// the state machine decides who gets a lock, and passes the time with each call.
//
// [Locks] are in memory. There may be millions, so they are not Go objects: they are encoded in pages, and an index without
// pointers finds them by the hash of their key. Only their scopes are kept in order.
// [Records] are in [Rows], an ordered map. Its [Disk] is an interface, so the package does no I/O itself. Without a Disk, the
// rows stay in memory.
//
// A lookup compares the expiry time with the current time to decide whether a lock or a record has expired. Removing what has
// expired only frees space, and changes no answer. So nodes give the same answers even if they have removed different amounts,
// and therefore have different rows and different Bloom filters of keys.
//
// The duration of a call hardly grows with the number of locks or records. There are two exceptions: [Locks.Extend] visits the
// live locks, and the sweep (step 3 below) allocates a filter at the start of each pass. All other work is done in small pieces.
// The index grows one segment at a time. Reap does bounded work, no matter how many deleted rows the disk still has. A snapshot
// captures only a list of pages, and a page that is shared with a snapshot is copied before its next change.
//
// The package has no mutex, so the caller must synchronize. Reads may run concurrently with each other, but not with a change.
// An iterator from [Locks.Snapshot], a [View], and the bytes of a [Record] are immutable, and may be used at any time.
//
// # How an expired result is removed
//
// A saved result has two rows. The large row holds its content, and is stored in a bucket with the results that expire at about
// the same time. The small row is stored under the result's key. When the cluster clock reaches the end of the result's TTL, every
// lookup treats the result as absent. The steps below only free its space, so each node takes them at its own pace.
//
//  1. Reap. Applying any log entry calls [Records.Reap]. It finds the buckets whose results have all expired, and subtracts
//     them from the counts of stored data. An idle leader commits empty entries for that purpose (reapWhenIdle in package cluster).
//  2. Drop. Reap removes the large rows of those buckets with one range deletion, [Rows.Drop].
//  3. Sweep. The small rows are ordered by key and not by expiry, so no range deletion can remove just the expired ones.
//     [Records.Sweep] passes over the small rows in short runs, deletes the expired ones, and builds a new Bloom filter without
//     their keys. Reap starts such a run when enough work has accumulated.
//  4. Tidy. A node does the rest of the sweep between log entries: applier.tidy in package cluster calls fsm's Machine.Tidy.
//  5. Reclaim. A deletion only hides a row in Pebble's tables. DB.reclaim in package rowstore cuts out or compacts the parts of
//     the store that have many deleted rows, and Pebble then removes its own links to the old tables.
//  6. Renew. The node's newest Raft snapshot is a Pebble checkpoint, which still has hard links to those tables. So their bytes
//     stay on the disk until the next checkpoint. A busy node takes a checkpoint because its log grows. Otherwise
//     Node.renewSnapshot in package cluster takes a checkpoint when that would free enough disk space.
//     Store.Reap in package snapstore then removes the old checkpoint, and with it the last links.
//
// The log entry that saved the result holds a copy, too, until a snapshot covers that entry and the log is compacted.
//
// The eviction of events is separate: fsm's trimSettled removes old events of a tenant that exceeds its limits. Their rows, like
// those of expired events, free their disk space through steps 5 and 6.
package store

// Limits of a lock's and a record's fields. The store relies on them: callers check every field first.
const (
	MaxTenants    = 10_000
	MaxScopeBytes = 128
	MaxKeyBytes   = 512
	MaxOwnerBytes = 128 // not counting OwnerPrefixBytes
	// OwnerPrefixBytes is the length of the prefix of a stored owner. The prefix says whether the client chose the owner, or
	// whether the request's id serves as the owner.
	OwnerPrefixBytes    = 2
	MaxFingerprintBytes = 256
	MaxHeadersBytes     = 8 << 10
	MaxBodyBytes        = 1 << 20 // hard cap of the configurable body limit
	MinStatus           = 100
	MaxStatus           = 599
	// MaxInstantMs is the upper limit of all times, so that no sum of times overflows. It is far above the largest timestamp
	// of a log entry plus all leases, grace periods and TTLs.
	MaxInstantMs = 1 << 53
)

// NeverMs is the length of a lease that never ends, and the time of an event that never happens.
const NeverMs int64 = 0

// TenantID is the state machine's internal number for a tenant: 1…MaxTenants. Numbers are assigned in order of creation and
// never reused. 0 means no tenant.
type TenantID uint32

// RecordID identifies a record. The client chooses Scope and Key, which are compared as bytes.
type RecordID struct {
	Tenant TenantID
	Scope  string // 1…MaxScopeBytes
	Key    string // 1…MaxKeyBytes
}

// Token proves that a caller holds a lock. The node that proposes the claim to Raft chooses the token at random.
type Token [16]byte

// IsZero reports whether there is no token.
func (t Token) IsZero() bool { return t == Token{} }
