package fsm

import (
	"bytes"
	"slices"
)

// eventPast tells what an event's status cannot: whether its destination is still owed it. It is set from Level5 on.
// Values are part of the snapshot format.
type eventPast uint8

const (
	pastUnknown   eventPast = iota
	pastSkipped             // ignored on arrival: there was no destination, or the tenant was suspended
	pastIgnored             // ignored by a person
	pastDelivered           // delivered, and then replayed
	pastErased              // see EraseEvents; from Level6 on
	eventPastEnd
)

// notePast sets an event's past. Nothing undoes a delivery.
func (m *Machine) notePast(e *Event, past eventPast) {
	if m.directory.HasLevel(Level5) && e.past != pastDelivered {
		e.past = past
	}
}

// owed reports whether an event was neither delivered, nor ignored or erased by a person.
func (e *Event) owed() bool {
	switch {
	case e.Status == EventProcessed || e.past == pastDelivered || e.Erased():
		return false
	case slices.ContainsFunc(e.Kept, func(a Attempt) bool { return a.StatusCode/100 == 2 }): // delivered and replayed below Level5
		return false
	case e.Status != EventIgnored:
		return true
	case e.past == pastUnknown: // an event that a person has ignored keeps its payload
		return e.Attempts == 0 && e.Replays == 0 && e.Form == PayloadNone
	default:
		return e.past == pastSkipped
	}
}

// supersededBy returns old, the remembered event, if c is its only way to the destination, so that c is no duplicate. Otherwise,
// and if only the proposer retried its command, it returns nil.
func (m *Machine) supersededBy(c *AcceptEvent, old *Event) *Event {
	if !m.directory.HasLevel(Level5) || old == nil || old.ID.Nonce == c.Nonce || old.Status == EventQueued || !old.owed() {
		return nil
	}
	deliverable := m.directory.SourceByID(c.Source).CallbackURL != "" && !m.directory.Tenant(c.Tenant).Suspended
	if !old.hasFullPayload() || old.Status == EventIgnored && deliverable {
		return old
	}
	return nil
}

// bringsPayloadBack reports whether c, which no destination takes, has the payload that old has lost before any destination got it.
func (m *Machine) bringsPayloadBack(c *AcceptEvent, old *Event) bool {
	return m.directory.HasLevel(Level6) && m.supersededBy(c, old) != nil && !old.hasFullPayload()
}

// supersede forgets an event that a new one stands for, and removes its payload: a replay would deliver it twice.
func (m *Machine) supersede(old *Event) {
	m.forget(old)
	if e := m.events.find(old.Tenant, old.ID); e != nil && e.Form != PayloadNone { // it may have made room
		m.removePayload(old)
	}
}

// removeEvent removes an event. If it is owed, its id is forgotten, because supersededBy cannot judge an event that is gone.
func (m *Machine) removeEvent(e *Event) {
	m.events.remove(e)
	switch {
	case !m.directory.HasLevel(Level5) || !e.owed():
	case e.Resent: // the destination has still seen the key of the first event
		m.awaitResend(e)
	default:
		m.forget(e)
	}
}

// forget removes the record that remembers an event, unless a later event has that id.
func (m *Machine) forget(e *Event) {
	id := dedupeID(e.Tenant, e.Source, e.ProviderID)
	key := m.hasher.Key(appendStoreKey(nil, id)) // m.keyBuf holds the key of the running command
	var rec Record
	if m.records.Get(key, m.clockMs, &rec) && bytes.Equal(rec.Body, quoted(e.ID.String())) {
		m.countStored(e.Tenant, &rec, len(id.Scope)+len(id.Key), -1)
		m.records.Remove(key)
	}
}
