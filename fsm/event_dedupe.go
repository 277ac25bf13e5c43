package fsm

import (
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// dedupeScope is the scope prefix for dedupe records, which remember a provider's event ids. The prefix begins with a
// control character. Clients cannot use control characters in a scope, so no client can read or delete such a record.
const dedupeScope = "\x01webhook/"

// dedupeID returns the id of the record that remembers an event for one destination. The parameter `source` is the id of
// that destination, and providerID is the provider's id of the event. No destination has the id 0, so the state machine uses
// 0 for the records that keep track of its own warnings.
func dedupeID(tenant TenantID, source SourceID, providerID string) RecordID {
	return RecordID{Tenant: tenant, Scope: dedupeScope + strconv.FormatUint(uint64(source), 10), Key: providerID}
}

// dedupeKey returns the store's key of a dedupe record. The key is valid until m.keyBuf is used again.
func (m *Machine) dedupeKey(id RecordID) store.Key {
	m.keyBuf = appendStoreKey(m.keyBuf[:0], id)
	return m.hasher.Key(m.keyBuf)
}

// rememberedID returns the id of the event that a dedupe record remembers.
func rememberedID(remembered *Record) EventID {
	id, _ := ParseEventID(strings.Trim(string(remembered.Body), `"`))
	return id
}

// remember stores a dedupe record for an event, which expires after windowMs.
func (m *Machine) remember(id RecordID, key store.Key, e *Event, distinction string, windowMs int64) {
	m.rememberAs(statusRemembered, id, key, e, distinction, windowMs)
}

func (m *Machine) rememberAs(status uint16, id RecordID, key store.Key, e *Event, distinction string, windowMs int64) {
	m.keepRecord(id, key, m.recordOf(status, e, distinction, windowMs))
}

// recordOf returns a dedupe record for an event, without storing it.
func (m *Machine) recordOf(status uint16, e *Event, distinction string, windowMs int64) *Record {
	return &Record{
		Status: status, Headers: versionHeaders(""), Body: quoted(e.ID.String()), CreatedAtMs: m.wallMs(),
		ExpiresAtMs: m.clockMs + windowMs, Fingerprint: distinction,
	}
}

// keepRecord stores a dedupe record, and counts it in the tenant's stored bytes.
func (m *Machine) keepRecord(id RecordID, key store.Key, r *Record) {
	m.records.Put(key, r, m.clockMs)
	m.countStored(id.Tenant, r, len(id.Scope)+len(id.Key), 1)
}

// quoted returns an id as JSON, because bodies of records are JSON.
func quoted(id string) []byte { return []byte(`"` + id + `"`) }
