package store

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"math"

	"github.com/cespare/xxhash/v2"
)

// Key is an encoded RecordID with its hashes, for looking up a lock or a record. Its bytes are called the store key.
type Key struct {
	bytes []byte // as made by AppendKey
	Hashes
}

// Hashes are the two hashes of a [Key].
type Hashes struct {
	hash uint64 // for the index of locks; it differs between nodes
	// The field `stored` is the hash for the filter that tells which records may be on disk. The hash function is part of
	// the file format of checkpoints. A collision is harmless: it causes one needless disk read, and a request that replays
	// a saved result costs at least as much.
	stored uint64
}

const (
	storeKeyHeaderBytes = 4 + 1
	maxStoreKeyBytes    = storeKeyHeaderBytes + MaxScopeBytes + MaxKeyBytes
)

// AppendKey appends the encoded id of a record, from which [Hasher.Key] makes a Key:
//
//	tenant u32 · len(scope) u8 · scope · key
//
// Different record ids have different encodings.
func AppendKey[T string | []byte](b []byte, tenant TenantID, scope, key T) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(tenant))
	b = append(b, byte(len(scope)))
	b = append(b, scope...)
	return append(b, key...)
}

// Hash returns the hashes of the key, for [Prefetch].
func (k Key) Hash() Hashes { return k.Hashes }

func tenantOf(key []byte) TenantID { return TenantID(binary.LittleEndian.Uint32(key)) }

// splitKey is the inverse of AppendKey. ok is false if key is malformed, or if a part of the id is outside its limits.
func splitKey(key string) (id RecordID, ok bool) {
	if len(key) < storeKeyHeaderBytes || len(key) < storeKeyHeaderBytes+int(key[4]) {
		return RecordID{}, false
	}
	scope := storeKeyHeaderBytes + int(key[4])
	id = RecordID{
		Tenant: tenantOf([]byte(key[:4])),
		Scope:  key[storeKeyHeaderBytes:scope],
		Key:    key[scope:],
	}
	return id, validID(id.Tenant, len(id.Scope), len(id.Key))
}

// validID reports whether the parts of a record's id are within their limits.
func validID(tenant TenantID, scopeBytes, keyBytes int) bool {
	return inRange(tenant, 1, MaxTenants) && inRange(scopeBytes, 1, MaxScopeBytes) && inRange(keyBytes, 1, MaxKeyBytes)
}

// inRange reports whether least ≤ v ≤ most.
func inRange[T cmp.Ordered](v, least, most T) bool { return least <= v && v <= most }

// Hasher makes values of the type Key. All locks and records of a state machine use the same Hasher.
type Hasher struct {
	seed maphash.Seed
	// Mask selects which bits of each hash are used. Tests clear some of its bits before they make the first key, so that
	// keys collide.
	Mask uint64
}

// NewHasher returns a hasher with that seed. The seed must differ in each process, so that an attacker cannot choose keys
// that collide in the index.
func NewHasher(seed maphash.Seed) *Hasher { return &Hasher{seed, math.MaxUint64} }

// Key returns the Key for b, which must be the result of AppendKey on an empty slice. The Key aliases b.
func (h *Hasher) Key(b []byte) Key {
	return Key{b, Hashes{maphash.Bytes(h.seed, b) & h.Mask, h.stored(b)}}
}

func (h *Hasher) stored(b []byte) uint64 { return xxhash.Sum64(b) & h.Mask }
