package fsm

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"
)

// auditKeyHashBytes is how much of the HMAC an audit entry keeps.
const auditKeyHashBytes = 16

// HashesAuditKeys reports whether a tenant's new audit entries store the hash of a record's key. From Level17 on, that holds
// for every tenant.
func (d *Directory) HashesAuditKeys(t *Tenant) bool { return t.HashAuditKeys || d.HasLevel(Level17) }

// AuditKey returns a record's key in the form that a tenant's new audit entries store: the key itself, or its keyed hash.
func (d *Directory) AuditKey(t *Tenant, key string) string {
	if t == nil || !d.HashesAuditKeys(t) || key == "" {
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
	return d.keyedHash("audit keys/"+tenant, key)
}

// keyedHash returns a part of a text's HMAC, under a secret that it derives for the given purpose.
func (d *Directory) keyedHash(purpose, text string) string {
	secret := hmacOf(d.KeyHashSecret[:], purpose)
	hash := hmacOf(secret, text)
	return fmt.Sprintf("hmac-sha256:%x", hash[:auditKeyHashBytes])
}

// hmacOf returns the HMAC-SHA-256 of a text.
func hmacOf(secret []byte, text string) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// recordActionPrefix begins the actions of the audit entries that may contain a record's key.
const recordActionPrefix = "record"

// holdsKey reports whether the change contains a record's key or a prefix of keys. action is the action of the audit entry
// to which the change belongs.
func (c AuditChange) holdsKey(action string) bool {
	return strings.HasPrefix(action, recordActionPrefix) && (c.Member == "key" || c.Member == "prefix")
}

// hideKeys replaces the records' keys in a new entry by their hashes; see HashesAuditKeys.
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

// As the last step of deleting a tenant, the state machine replaces the audit log by a copy in which the entries about
// deleted tenants are blanked out.
//
// The audit log is a hash chain: each entry's hash covers the entry's content and the previous hash. The copy has the same
// sequence numbers, but new hashes for the first blank entry and all later entries. Keeping the old hashes would prove
// nothing. Without its content, the old hash of a blanked entry could not be verified, so the chain would be broken at that
// entry.

// ActionEraseAudit is the action of the entry that follows a replacement of the audit log. That entry records the last hash
// of the old log and of the new one.
const ActionEraseAudit = "audit.erase"

// auditEntriesPerStep is how many entries a DeletionStep adds to the copy.
const auditEntriesPerStep = 512

// cleanAudit is the part of the audit log's copy that has been made so far. Snapshots do not contain it, because it can be
// derived from the audit log and the deleted tenants. A node that restarts during a deletion therefore begins the copy
// again, and catches up in the deletion's last step.
type cleanAudit struct {
	auditLog
	rehashed bool // an entry differs from the original
}

// cleanAuditLog adds the next entries of the audit log to the copy. The parameter `most` limits their number.
func (m *Machine) cleanAuditLog(most int) {
	clean := &m.cleanAudit
	rest := m.audit.entries[len(clean.entries):]
	for _, b := range rest[:min(most, len(rest))] {
		e, err := decodeAuditEntry(b)
		if err != nil {
			panic(fmt.Sprintf("fsm: entry %d of the audit log cannot be read: %v", clean.total+1, err)) // memory is damaged
		}
		if m.directory.erases(&e) {
			e = blank(e)
			clean.rehashed = true
		}
		if clean.rehashed {
			clean.append(e)
		} else {
			clean.entries = append(clean.entries, b)
			clean.total = e.Seq
			clean.last = e.Hash
			clean.hourly.add(&e)
		}
	}
}

// erases reports whether an audit entry is about a deleted tenant. Entries that release 581cd29 wrote lack the field Tenant,
// so for entries without that field it looks at the target and the changes.
func (d *Directory) erases(e *AuditEntry) bool {
	deleted := func(id string) bool {
		t := d.DeletedTenant(id)
		return t != nil && t.PublicID == id
	}
	if e.Tenant != "" || e.Action == ActionDeleteTenant || e.Action == ActionEraseAudit {
		return deleted(e.Tenant)
	}
	return deleted(e.Target) || slices.ContainsFunc(e.Changes, func(c AuditChange) bool {
		return c.Member == "tenant" && (deleted(c.Before) || deleted(c.After))
	})
}

// blank returns the entry that replaces an erased entry. An entry about the revocation of an API key keeps the key's id, so
// that the key stays revoked when a backup is restored.
func blank(e AuditEntry) AuditEntry {
	left := AuditEntry{
		Index: e.Index, AtMs: e.AtMs, By: clusterActor, Action: "erased",
		Changes: []AuditChange{{Member: "erased", After: "true"}},
	}
	if e.Action == ActionRevokeKey {
		left.Action = e.Action
		left.Target = e.Target
	}
	return left
}

// replaceAuditLog completes the copy, and makes it the audit log.
func (m *Machine) replaceAuditLog(tenant string) {
	m.cleanAuditLog(math.MaxInt)
	before := m.audit.last
	m.audit = m.cleanAudit.auditLog
	m.cleanAudit = cleanAudit{}
	if m.audit.last != before {
		m.audit.append(AuditEntry{Index: m.index, AtMs: m.wallMs(), By: clusterActor, Action: ActionEraseAudit, Target: tenant,
			Changes: []AuditChange{{"lastHash", fmt.Sprintf("%x", before), fmt.Sprintf("%x", m.audit.last)}}})
	}
}
