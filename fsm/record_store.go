package fsm

import "github.com/syllecta/syllecta/fsm/store"

// These types, and the limits below, come from package store, and are repeated here for other packages. The limits are
// checked when a command is decoded, so that no entry in the log can exceed them. The HTTP API checks them earlier, and its
// error names the invalid field.
type (
	// TenantID is the small number by which the state machine identifies a tenant internally. 0 is no tenant.
	TenantID = store.TenantID
	// RecordID identifies a record within one tenant.
	RecordID = store.RecordID
	// Token proves that a caller holds a lock.
	Token = store.Token
	// Record is a completed record.
	Record = store.Record
	// LockCursor is a position in a listing of locks.
	LockCursor = store.LockCursor
)

// See package store.
const (
	MaxTenants          = store.MaxTenants
	MaxScopeBytes       = store.MaxScopeBytes
	MaxKeyBytes         = store.MaxKeyBytes
	MaxOwnerBytes       = store.MaxOwnerBytes
	OwnerPrefixBytes    = store.OwnerPrefixBytes
	MaxFingerprintBytes = store.MaxFingerprintBytes
	MaxHeadersBytes     = store.MaxHeadersBytes
	MaxBodyBytes        = store.MaxBodyBytes
	MinStatus           = store.MinStatus
	MaxStatus           = store.MaxStatus
	NeverMs             = store.NeverMs
	maxInstantMs        = store.MaxInstantMs
)

// appendStoreKey appends the store key of id.
func appendStoreKey(b []byte, id RecordID) []byte {
	return store.AppendKey(b, id.Tenant, id.Scope, id.Key)
}
