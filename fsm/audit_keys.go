package fsm

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// auditKeyHashBytes is how much of the HMAC an audit entry keeps.
const auditKeyHashBytes = 16

// AuditKey returns a record's key in the form that a tenant's new audit entries store: the key itself, or its keyed hash.
func (d *Directory) AuditKey(t *Tenant, key string) string {
	if t == nil || !t.HashAuditKeys || key == "" {
		return key
	}
	return d.hashAuditKey(t.PublicID, key)
}

// hashAuditKey returns the keyed hash of a record's key. It derives a secret for each tenant from KeyHashSecret, so that the
// hashes do not reveal that two tenants use the same key.
//
// A search of the audit log hashes the wanted key with the same secret. That still works after a restore, because a backup
// contains KeyHashSecret as well as the audit log.
func (d *Directory) hashAuditKey(tenant, key string) string {
	secret := hmacOf(d.KeyHashSecret[:], "audit keys/"+tenant)
	hash := hmacOf(secret, key)
	return fmt.Sprintf("hmac-sha256:%x", hash[:auditKeyHashBytes])
}

// hmacOf returns the HMAC-SHA-256 of a text.
func hmacOf(secret []byte, text string) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// holdsKey reports whether the change contains a record's key or a prefix of keys. action is the action of the audit entry
// to which the change belongs.
func (c AuditChange) holdsKey(action string) bool {
	return strings.HasPrefix(action, "record") && (c.Member == "key" || c.Member == "prefix")
}

// hideKeys replaces the records' keys in a new entry by their hashes, if the entry's tenant has HashAuditKeys.
func (d *Directory) hideKeys(e *AuditEntry) {
	t := d.TenantByName(e.Tenant)
	for i, c := range e.Changes {
		if c.holdsKey(e.Action) {
			e.Changes[i].Before = d.AuditKey(t, c.Before)
			e.Changes[i].After = d.AuditKey(t, c.After)
		}
	}
}

// NamesKey reports whether an audit entry contains a record's key, plain or hashed. A prefix in the entry matches only if it
// equals the key.
func (d *Directory) NamesKey(e *AuditEntry, key string) bool {
	return slices.ContainsFunc(e.Changes, func(c AuditChange) bool {
		if !c.holdsKey(e.Action) {
			return false
		}
		value := max(c.Before, c.After) // one of the two is empty
		return value == key || value == d.hashAuditKey(e.Tenant, key)
	})
}
