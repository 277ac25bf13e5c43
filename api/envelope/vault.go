package envelope

import (
	"fmt"
	"maps"
	"sync"
)

// maxOpenKeys limits the data keys that a Vault caches. Unwrapping a key again takes a microsecond.
const maxOpenKeys = 4096

// Vault returns the data keys of tenants, and caches them. It is safe for concurrent use.
type Vault struct {
	keks func() *KEKs

	mu   sync.RWMutex
	from *KEKs // the KEKs that unwrapped the keys in open
	open map[openKey]*DataKey
}

// openKey contains the tenant's public id, so that one tenant's wrapped key never yields a key for another tenant.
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

// Digests returns a new map with a hash of each key-encryption key, by its SecretName. The hashes tell keys with the same id apart.
func (v *Vault) Digests() map[string][]byte {
	all := map[string][]byte{}
	if keks := v.keks(); keks != nil {
		for _, key := range keks.keys {
			all[SecretName(key.id)] = key.digest[:]
		}
	}
	return all
}

// SecretName names a key-encryption key among a node's other secrets. Nodes of different releases compare that text.
func SecretName(id string) string { return "key-encryption key " + id }

// NewDataKey creates a data key for a tenant and returns it wrapped, to be stored in the state. The only possible error
// is ErrNoKEK.
func (v *Vault) NewDataKey(tenantPublicID string) (wrapped []byte, err error) {
	wrapped, _, err = v.keks().NewDataKey(tenantPublicID)
	return wrapped, aboutTenant(tenantPublicID, err)
}

// DataKey unwraps a tenant's data key. It returns ErrNoKEK if the key-encryption key is missing, and ErrDamaged if this
// is not the tenant's key.
func (v *Vault) DataKey(tenantPublicID string, wrapped []byte) (*DataKey, error) {
	keks, at := v.keks(), openKey{tenantPublicID, string(wrapped)}
	if key := v.remembered(keks, at); key != nil {
		return key, nil
	}
	key, err := keks.Unwrap(tenantPublicID, wrapped)
	if err != nil {
		return nil, aboutTenant(tenantPublicID, err)
	}
	v.remember(keks, at, key)
	return key, nil
}

// Rewrap wraps a tenant's data key under the current key-encryption key. changed is false if it already was. The errors
// are those of DataKey.
func (v *Vault) Rewrap(tenantPublicID string, wrapped []byte) (again []byte, changed bool, err error) {
	again, changed, err = v.keks().Rewrap(tenantPublicID, wrapped)
	return again, changed, aboutTenant(tenantPublicID, err)
}

func (v *Vault) remembered(keks *KEKs, at openKey) *DataKey {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if v.from != keks {
		return nil
	}
	return v.open[at]
}

// remember caches a key. If the KEKs have changed, it first drops all keys that the old ones unwrapped, so that a
// removed KEK has an effect at once. If the cache is full, it drops any one key.
func (v *Vault) remember(keks *KEKs, at openKey, key *DataKey) {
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

// Forget drops the cached keys of the tenants that are gone.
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
		return false // damaged: no key can help
	}
	_, err = v.keks().named(id)
	return err != nil
}
