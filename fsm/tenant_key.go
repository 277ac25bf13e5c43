package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/snapshot"
)

// MaxKeysPerTenant limits a tenant's API keys, because every node keeps them in memory. A revoked key stays listed until it
// is evicted to make space for a new key.
const MaxKeysPerTenant = 100

// APIKey authenticates requests for a tenant. Only its hash is stored.
type APIKey struct {
	Tenant      TenantID
	PublicID    string
	Name        string
	Hash        [32]byte
	Hint        string
	CreatedAtMs int64
	RevokedAtMs int64 // 0 if it was not revoked
	// Scopes are the key's permissions. 0 allows everything.
	Scopes Scopes
	// ExpiresAtMs is a wall-clock time in Unix milliseconds, or 0 if the key never expires.
	ExpiresAtMs int64
	// LastUsedMs is the beginning of the hour in which the key was last used, or 0 if it was never used.
	LastUsedMs int64
}

// Good reports whether the key is valid at the wall-clock time nowMs, that is, neither revoked nor expired.
func (k *APIKey) Good(nowMs int64) bool {
	return k.RevokedAtMs == 0 && (k.ExpiresAtMs == 0 || nowMs < k.ExpiresAtMs)
}

// Scopes is a set of permissions of an API key. Its bits are part of the log format.
type Scopes uint32

// The scopes of a key.
const (
	ScopeRecordsRead Scopes = 1 << iota
	ScopeRecordsWrite
	// ScopeUsageRead allows reading the tenant's usage.
	ScopeUsageRead
	// ScopeEventsRead allows reading the tenant's events.
	ScopeEventsRead
	// ScopeWebhooksWrite allows receiving webhooks, changing sources, and replaying events.
	ScopeWebhooksWrite
	// ScopeAdminTenant allows managing the tenant's own settings, keys and usage.
	ScopeAdminTenant
	// ScopeWebhooksRead allows reading sources and destinations, without their secrets. It needs Level10.
	ScopeWebhooksRead
	// ScopeWebhooksListen allows creating temporary destinations, and using those that the same key has created. It needs Level10.
	ScopeWebhooksListen

	// AllScopes is every scope that this build knows.
	AllScopes = ScopeWebhooksListen<<1 - 1

	// level10Scopes are the scopes that Level10 adds.
	level10Scopes = ScopeWebhooksRead | ScopeWebhooksListen
)

// Allows reports whether a key with these scopes has all of the wanted ones. ScopeWebhooksWrite implies ScopeWebhooksRead and
// ScopeWebhooksListen.
func (s Scopes) Allows(wanted Scopes) bool {
	if s&ScopeWebhooksWrite != 0 {
		s |= ScopeWebhooksRead | ScopeWebhooksListen
	}
	return s == 0 || s&wanted == wanted
}

// RequiredLevel is the feature level that a key or a sign-in link with these scopes needs.
func (s Scopes) RequiredLevel() uint32 {
	if s&level10Scopes != 0 {
		return Level10
	}
	return 1
}

// scopeNames are the names of the scopes, by their bits.
var scopeNames = [...]string{
	"records:read", "records:write", "usage:read", "events:read", "webhooks:write", "admin:tenant", "webhooks:read", "webhooks:listen",
}

// String returns the names of the scopes, separated by spaces. It returns "all" for 0, which allows everything.
func (s Scopes) String() string {
	if s == 0 {
		return "all"
	}
	return strings.Join(s.Names(), " ")
}

// Names returns the names of the scopes in the order of their bits. It returns nil for 0.
func (s Scopes) Names() (names []string) {
	for i, name := range scopeNames {
		if s&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// ScopeNamed returns the scope of that name; ok is false if there is none.
func ScopeNamed(name string) (s Scopes, ok bool) {
	for i, known := range scopeNames {
		if known == name {
			return 1 << i, true
		}
	}
	return 0, false
}

// KeyByHash returns the API key with that hash, revoked or not, or nil.
func (d *Directory) KeyByHash(hash [32]byte) *APIKey { return d.keys[hash] }

// Keys returns a tenant's keys in order of creation, including revoked ones. The caller must not change the slice.
func (d *Directory) Keys(id TenantID) []*APIKey { return d.keysByTenant[id] }

// GoodKeys returns the keys that are not revoked in this directory, although the parameter `revoked` lists them. For the
// directory of a backup, these are the keys that were revoked after the backup was made. The keys are sorted by tenant and
// then in order of creation.
//
// Like Identity.RevokedKeys, `revoked` maps the public ids of keys to the times of their revocation.
func (d *Directory) GoodKeys(revoked map[string]int64) (good []*APIKey) {
	for _, t := range d.tenants {
		for _, k := range d.keysByTenant[t.ID] {
			if revoked[k.PublicID] != 0 && k.RevokedAtMs == 0 {
				good = append(good, k)
			}
		}
	}
	return good
}

func (d *Directory) key(tenant TenantID, publicID string) *APIKey {
	for _, k := range d.keysByTenant[tenant] {
		if k.PublicID == publicID {
			return k
		}
	}
	return nil
}

// setKey adds or replaces a key. The directory must not be visible to readers yet.
func (d *Directory) setKey(k *APIKey) {
	d.keys[k.Hash] = k
	keys := slices.Clone(d.keysByTenant[k.Tenant])
	for i, old := range keys {
		if old.PublicID == k.PublicID {
			keys[i] = k
			d.keysByTenant[k.Tenant] = keys
			return
		}
	}
	d.keysByTenant[k.Tenant] = append(keys, k)
}

// removeKey removes a key. The directory must not be visible to readers yet.
func (d *Directory) removeKey(k *APIKey) {
	delete(d.keys, k.Hash)
	keys := slices.Clone(d.keysByTenant[k.Tenant])
	d.keysByTenant[k.Tenant] = slices.DeleteFunc(keys, func(other *APIKey) bool { return other == k })
}

func keyFields(d *Directory, k *APIKey) []field {
	if k == nil {
		return nil
	}
	return []field{{"tenant", d.Tenant(k.Tenant).PublicID}, {"name", k.Name}, {"hint", k.Hint},
		{"scopes", k.Scopes.String()}, {"expiresAt", instantText(k.ExpiresAtMs)}, {"revokedAt", instantText(k.RevokedAtMs)}}
}

func (d *decoder) scopes() Scopes {
	v := d.uvarint("scopes")
	if v > uint64(AllScopes) {
		d.fail("scopes")
		return 0
	}
	return Scopes(v)
}

// checkScopesVersion rejects a command whose version does not match its scopes.
func (d *decoder) checkScopesVersion(s Scopes) {
	if (d.version >= Level10) != (s.RequiredLevel() >= Level10) {
		d.fail("scopes for this version")
	}
}

func encodeKey(k *APIKey) []byte {
	b := binary.AppendUvarint(nil, uint64(k.Tenant))
	b = appendString(b, k.PublicID)
	b = appendString(b, k.Name)
	b = append(b, k.Hash[:]...)
	b = appendString(b, k.Hint)
	b = binary.AppendVarint(b, k.CreatedAtMs)
	b = binary.AppendVarint(b, k.RevokedAtMs)
	b = binary.AppendUvarint(b, uint64(k.Scopes))
	b = binary.AppendVarint(b, k.ExpiresAtMs)
	return binary.AppendVarint(b, k.LastUsedMs)
}

func (d *decoder) apiKey() *APIKey {
	return &APIKey{
		Tenant:      d.tenant(),
		PublicID:    d.string(1, MaxNameBytes, "key id"),
		Name:        d.string(0, MaxNameBytes, "name"),
		Hash:        d.hash(),
		Hint:        d.string(0, MaxNameBytes, "hint"),
		CreatedAtMs: d.integer(0, math.MaxInt64, "created"),
		RevokedAtMs: d.integer(0, math.MaxInt64, "revoked"),
		Scopes:      d.scopes(),
		ExpiresAtMs: d.integer(0, MaxTimestampMs, "expires"),
		LastUsedMs:  d.integer(0, MaxTimestampMs, "used"),
	}
}

func (s *Snapshot) writeKeys(w *snapshot.Writer) error {
	for _, t := range s.directory.tenants {
		for _, k := range s.directory.keysByTenant[t.ID] {
			if err := w.Append(encodeKey(k)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *sectionReader) readKey(d *decoder) error {
	k := d.apiKey()
	if err := d.finish(); err != nil {
		return err
	}
	dir := s.m.directory
	switch {
	case dir.Tenant(k.Tenant) == nil:
		return fmt.Errorf("%w: key without a tenant", ErrMalformed)
	case dir.KeyByHash(k.Hash) != nil || dir.key(k.Tenant, k.PublicID) != nil:
		return fmt.Errorf("%w: duplicate key", ErrMalformed)
	case len(dir.Keys(k.Tenant)) >= MaxKeysPerTenant:
		return fmt.Errorf("%w: too many keys of a tenant", ErrMalformed)
	}
	dir.setKey(k)
	return nil
}
