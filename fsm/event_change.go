package fsm

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// keepEvent numbers a new event and stores it.
func (m *Machine) keepEvent(e *Event) {
	m.acceptedEvents++
	e.ID.Seq, e.allTypesGrouped = m.acceptedEvents, m.directory.HasLevel(Level6)
	m.events.put(e, nil)
}

// end gives an event a status without scheduled attempts. It keeps that status until it is replayed or removed.
func (m *Machine) end(e *Event, status EventStatus) {
	e.Status, e.NextAtMs, e.EndedAtMs, e.Expiring = status, 0, m.clockMs, false
	m.scheduleSweep(e)
}

// changeEvents stores the changed copy of each named event for which change returns true.
func (m *Machine) changeEvents(tenant TenantID, ids []EventID, change func(*Event) bool) Result {
	r := Result{Outcome: EventsChanged}
	for _, id := range ids {
		old := m.events.find(tenant, id)
		if old == nil {
			continue
		}
		e := *old
		if change(&e) {
			m.events.put(&e, old)
			r.Count++
		}
	}
	return r
}

// ignore settles events without delivering them. It keeps their payloads, so that a mistake can be undone by a replay.
func (m *Machine) ignore(tenant TenantID, ids []EventID) Result {
	return m.changeEvents(tenant, ids, func(e *Event) bool {
		if e.Status.Settled() {
			return false
		}
		m.end(e, EventIgnored)
		m.notePast(e, pastIgnored)
		return true
	})
}

// eventsSubject describes a command about several events. It names the first.
func eventsSubject(action string, t *Tenant, ids []EventID, r *Result) subject {
	return subject{action, ids[0].String(), []AuditChange{
		{Member: "tenant", After: t.PublicID}, {Member: "events", After: strconv.FormatInt(r.Count, 10)}}}
}

func appendEventIDs(b []byte, ids []EventID) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = appendEventID(b, id)
	}
	return b
}

func (d *decoder) eventIDs() (ids []EventID) {
	n := d.length(MaxEventsPerCommand, "events")
	if n == 0 {
		d.fail("events")
	}
	for range n {
		ids = append(ids, d.eventID())
	}
	return ids
}

// appendNewest returns a copy of list with last at its end. It drops the oldest values, so that at most most remain.
func appendNewest[T any](list []T, last T, most int) []T {
	if len(list) >= most {
		list = list[len(list)-most+1:]
	}
	return append(append(make([]T, 0, len(list)+1), list...), last)
}

// dedupeScope begins the scope of records that remember a provider's event ids. Clients' scopes have no control
// characters, so no client can read or delete such a record.
const dedupeScope = "\x01webhook/"

// dedupeID returns the id of the record that remembers an event of a source.
func dedupeID(tenant TenantID, source SourceID, providerID string) RecordID {
	return RecordID{Tenant: tenant, Scope: dedupeScope + strconv.FormatUint(uint64(source), 10), Key: providerID}
}

// dedupeKey returns the store's key of such a record. It is valid until m.keyBuf is used again.
func (m *Machine) dedupeKey(id RecordID) store.Key {
	m.keyBuf = appendStoreKey(m.keyBuf[:0], id)
	return m.hasher.Key(m.keyBuf)
}

// rememberedID returns the id that remember has stored.
func rememberedID(remembered *Record) EventID {
	id, _ := ParseEventID(strings.Trim(string(remembered.Body), `"`))
	return id
}

// remember stores an event's id in the record that dedupeID names.
func (m *Machine) remember(id RecordID, key store.Key, e *Event, distinction string, windowMs int64) {
	m.rememberAs(statusRemembered, id, key, e, distinction, windowMs)
}

func (m *Machine) rememberAs(status uint16, id RecordID, key store.Key, e *Event, distinction string, windowMs int64) {
	m.keepRecord(id, key, m.recordOf(status, e, distinction, windowMs))
}

// recordOf returns a record that remembers an event.
func (m *Machine) recordOf(status uint16, e *Event, distinction string, windowMs int64) *Record {
	return &Record{
		Status: status, Headers: versionHeaders(""), Body: quoted(e.ID.String()), CreatedAtMs: m.wallMs(),
		ExpiresAtMs: m.clockMs + windowMs, Fingerprint: distinction,
	}
}

// keepRecord stores a record that dedupeID names.
func (m *Machine) keepRecord(id RecordID, key store.Key, r *Record) {
	m.records.Put(key, r, m.clockMs)
	m.countStored(id.Tenant, r, len(id.Scope)+len(id.Key), 1)
}

// quoted returns an id as JSON, because bodies of records are JSON.
func quoted(id string) []byte { return []byte(`"` + id + `"`) }
