package fsm

import "encoding/binary"

// ForgetEvent makes the cluster forget that it has seen an event. The next time that the provider resends the event, it is
// delivered to the event's destination instead of being dropped as a duplicate. That happens only once. For the source's
// other destinations, the resend is still a duplicate. The command needs Level6.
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

// Forgettable reports whether ForgetEvent accepts an event. The event must come from a provider, must not be erased, and
// must not be waiting for an attempt or a replay.
func (e *Event) Forgettable() bool {
	return e.Provider != OwnProvider && e.Status != EventQueued && !e.undelivered() && !e.Erased()
}

// apply changes nothing if the event is not Forgettable, if its destination was deleted, or if the provider has sent a later
// event with the same id.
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

// The values of Record.Status in a dedupe record, which is the record by which duplicates of an event are recognised.
const (
	statusRemembered = 200
	statusForgotten  = 410 // the next resend becomes a new event with Resent set
	statusErased     = 451 // a resend is a duplicate for every destination, even for one that never had the event
)

// awaitResend marks an event's dedupe record as forgotten, and keeps the record for a new dedupe window (the time in which
// duplicates are recognised). The mark makes the provider's resend get a new Idempotency-Key. If the record were simply
// removed, the resend would be delivered with the old key, which the destination has already seen.
//
// awaitResend returns false if the destination is gone, or if the record belongs to a later event.
func (m *Machine) awaitResend(e *Event) bool {
	id := dedupeID(e.Tenant, e.Source, e.ProviderID)
	source := m.directory.SourceByID(e.Source)
	old := m.View(id)
	ofLaterEvent := old.State == StateCompleted && rememberedID(&old.Record) != e.ID
	if source == nil || ofLaterEvent {
		return false
	}
	distinction := old.Fingerprint
	m.forget(e)
	m.rememberAs(statusForgotten, id, m.hasher.Key(appendStoreKey(nil, id)), e, distinction, source.DedupeWindowMs)
	return true
}

// resendOf returns the new event for a provider's resend that a person has allowed with ForgetEvent. The parameter old is
// the forgotten event, or nil if that event was removed.
func (m *Machine) resendOf(c *AcceptEvent, s *Source, old *Event) missingEvent {
	missing := missingEvent{event: m.newEvent(c, s, m.directory.nameInEvents(s)), distinction: c.Distinction}
	missing.event.Resent = true
	if old != nil && old.Status == EventIgnored && old.owed() {
		missing.superseded = old
	}
	return missing
}

// dropForgotten removes the dedupe record that was marked as forgotten, once the resend e has arrived. The record then no
// longer counts towards the tenant's stored data.
func (m *Machine) dropForgotten(e *Event) {
	if old := m.View(dedupeID(e.Tenant, e.Source, e.ProviderID)); old.State == StateCompleted {
		m.forget(&Event{ID: rememberedID(&old.Record), Tenant: e.Tenant, Source: e.Source, ProviderID: e.ProviderID})
	}
}
