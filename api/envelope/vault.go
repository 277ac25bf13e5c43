package envelope

import (
	"fmt"
	"maps"
	"sync"
)

// maxOpenKeys limits the data keys that a Vault caches. Unwrapping a key again takes a microsecond.
const maxOpenKeys = 4096

// Vault unwraps the data keys of tenants, and caches them. It is safe for concurrent use.
//
// mu guards the fields `from` and `open`. The field `open` is the cache, and has at most maxOpenKeys keys. All of those keys
// were unwrapped by the key-encryption keys (KEKs) in the field `from`.
type Vault struct {
	keks func() *KEKs // never changes, and is called without mu

	mu   sync.RWMutex
	from *KEKs
	open map[openKey]*DataKey
}

// openKey identifies a cached key. It includes the tenant's public id, because a wrapped key is valid for only one tenant.
// Without the id, the cache would also return the unwrapped key if another tenant presented the same wrapped key.
type openKey struct{ tenant, wrapped string }

// NewVault returns a vault with these keys. If keks is nil, everything that needs a key returns ErrNoKEK.
func NewVault(keks *KEKs) *Vault { return FollowingVault(func() *KEKs { return keks }) }

// FollowingVault returns a vault that calls keks for the keys whenever it needs them, so that they can change. keks may
// return nil, and must be safe for concurrent use.
func FollowingVault(keks func() *KEKs) *Vault {
	return &Vault{keks: keks, open: map[openKey]*DataKey{}}
}

// Current returns the id of the key-encryption key that wraps data keys; ok is false if there is none.
func (v *Vault) Current() (id string, ok bool) {
	current, err := v.keks().current()
	return current.id, err == nil
}

// IDs returns the ids of all key-encryption keys, the current one first.
func (v *Vault) IDs() []string { return v.keks().IDs() }

// Digests returns a new map with a hash of each key-encryption key, by its SecretName. The hashes distinguish different keys
// that have the same id.
func (v *Vault) Digests() map[string][]byte {
	all := map[string][]byte{}
	if keks := v.keks(); keks != nil {
		for _, key := range keks.keys {
			all[SecretName(key.id)] = key.digest[:]
		}
	}
	return all
}

// SecretName returns the name under which a key-encryption key is listed among a node's secrets. Nodes of different releases
// compare these names, so the text must not change.
func SecretName(id string) string { return "key-encryption key " + id }

// NewDataKey creates a data key for a tenant and returns it wrapped, to be stored in the state. The only possible error
// is ErrNoKEK.
func (v *Vault) NewDataKey(tenantPublicID string) (wrapped []byte, err error) {
	wrapped, _, err = v.keks().NewDataKey(tenantPublicID)
	return wrapped, aboutTenant(tenantPublicID, err)
}

// DataKey unwraps a tenant's data key. It returns ErrNoKEK if the key-encryption key is missing, and ErrDamaged if wrapped
// is not a valid key of this tenant.
func (v *Vault) DataKey(tenantPublicID string, wrapped []byte) (*DataKey, error) {
	keks := v.keks()
	at := openKey{tenantPublicID, string(wrapped)}
	if key := v.cached(keks, at); key != nil {
		return key, nil
	}
	key, err := keks.Unwrap(tenantPublicID, wrapped)
	if err != nil {
		return nil, aboutTenant(tenantPublicID, err)
	}
	v.addToCache(keks, at, key)
	return key, nil
}

// Rewrap wraps a tenant's data key under the current key-encryption key. The result `changed` is false if the data key was
// already wrapped under that key. Rewrap returns the same errors as DataKey.
func (v *Vault) Rewrap(tenantPublicID string, wrapped []byte) (again []byte, changed bool, err error) {
	again, changed, err = v.keks().Rewrap(tenantPublicID, wrapped)
	return again, changed, aboutTenant(tenantPublicID, err)
}

func (v *Vault) cached(keks *KEKs, at openKey) *DataKey {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if v.from != keks {
		return nil
	}
	return v.open[at]
}

// addToCache caches a key. If the KEKs have changed, it first drops all keys that the old ones unwrapped, so that removing a
// KEK takes effect at once. If the cache is full, it evicts an arbitrary key.
func (v *Vault) addToCache(keks *KEKs, at openKey, key *DataKey) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.from != keks {
		v.from = keks
		clear(v.open)
	}
	if len(v.open) >= maxOpenKeys {
		for other := range v.open {
			delete(v.open, other)
			break
		}
	}
	v.open[at] = key
}

// Forget drops the cached keys of the tenants for which the function `gone` returns true. The vault is locked while that
// function runs.
func (v *Vault) Forget(gone func(tenantPublicID string) bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.open, func(at openKey, _ *DataKey) bool { return gone(at.tenant) })
}

// aboutTenant adds the tenant to an error.
func aboutTenant(tenantPublicID string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("data key of tenant %s: %w", tenantPublicID, err)
}

// Lacks reports whether the key-encryption key for a wrapped data key is missing. It decrypts nothing.
func (v *Vault) Lacks(wrapped []byte) bool {
	id, _, err := splitWrapped(wrapped)
	if err != nil {
		return false // the data key is damaged, so no KEK would help
	}
	_, err = v.keks().named(id)
	return err != nil
}
