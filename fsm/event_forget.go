package fsm

import "encoding/binary"

// ForgetEvent lets the provider's next resend of an event through to the event's destination, once. The source's other destinations
// still take the resend for a duplicate. It needs Level6.
type ForgetEvent struct {
	Tenant TenantID
	Event  EventID
}

func (ForgetEvent) commandType() CommandType { return TypeForgetEvent }

// RequiredLevel is the feature level that the command needs.
func (ForgetEvent) RequiredLevel() uint32 { return Level6 }

func (c ForgetEvent) appendPayload(b []byte) []byte {
	return appendEventID(binary.AppendUvarint(b, uint64(c.Tenant)), c.Event)
}

func decodeForgetEvent(d *decoder) Command {
	return ForgetEvent{Tenant: d.tenant(), Event: d.eventID()}
}

// Forgettable reports whether an event is the provider's and not erased, and no attempt or replay is expected to deliver it.
func (e *Event) Forgettable() bool {
	return e.Provider != OwnProvider && e.Status != EventQueued && !e.undelivered() && !e.Erased()
}

// apply changes nothing if the event is not Forgettable, if its destination was deleted, or if a later event has its id.
func (c ForgetEvent) apply(m *Machine) Result {
	if !m.directory.HasLevel(Level6) {
		return Result{Outcome: NotFound}
	}
	return m.changeEvents(c.Tenant, []EventID{c.Event}, func(e *Event) bool {
		e.Forgotten = true
		return e.Forgettable() && m.awaitResend(e)
	})
}

func (c ForgetEvent) audit(before, _ *Directory, r *Result) subject {
	return eventsSubject("event.forget", before.Tenant(c.Tenant), []EventID{c.Event}, r)
}

func (c ForgetEvent) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay / 2 }

// The statuses of a record that remembers an event's id.
const (
	statusRemembered = 200
	statusForgotten  = 410 // the next resend is a new event, and Resent
	statusErased     = 451 // a resend is a duplicate for every destination, even for one that never had the event
)

// awaitResend marks the record of an event's id as forgotten, for a new dedupe window. Removing the record would not do: the resend
// would get the Idempotency-Key that the destination has seen. It returns false if the destination is gone, or a later event has the id.
func (m *Machine) awaitResend(e *Event) bool {
	id, source := dedupeID(e.Tenant, e.Source, e.ProviderID), m.directory.SourceByID(e.Source)
	old := m.View(id)
	if source == nil || old.State == StateCompleted && rememberedID(&old.Record) != e.ID {
		return false
	}
	distinction := old.Fingerprint
	m.forget(e)
	m.rememberAs(statusForgotten, id, m.hasher.Key(appendStoreKey(nil, id)), e, distinction, source.DedupeWindowMs)
	return true
}

// resendOf returns the new event for a resend that a person has let through. old is the forgotten event, or nil if it was removed.
func (m *Machine) resendOf(c *AcceptEvent, s *Source, old *Event) missingEvent {
	missing := missingEvent{event: m.newEvent(c, s, m.directory.nameInEvents(s)), distinction: c.Distinction}
	missing.event.Resent = true
	if old != nil && old.Status == EventIgnored && old.owed() {
		missing.superseded = old
	}
	return missing
}

// dropForgotten removes the record that has let a resend through, so that it no longer counts as stored.
func (m *Machine) dropForgotten(e *Event) {
	if old := m.View(dedupeID(e.Tenant, e.Source, e.ProviderID)); old.State == StateCompleted {
		m.forget(&Event{ID: rememberedID(&old.Record), Tenant: e.Tenant, Source: e.Source, ProviderID: e.ProviderID})
	}
}
