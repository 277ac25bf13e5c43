package fsm

import (
	"encoding/binary"
	"strings"
)

// Origin returns the source that received an event, or nil if that was deleted. A newer source of the same name is another one.
func (d *Directory) Origin(e *Event) *Source {
	if s := d.SourceNamed(e.Tenant, e.Provider, e.SourceName); s != nil && s.ID <= e.Source {
		return s
	}
	return nil
}

// sharesSource reports whether an event came through the source of a destination. Only then can that destination open the payload.
func (d *Directory) sharesSource(e *Event, to *Source) bool {
	origin := d.Origin(e)
	return origin != nil && origin.PublicID == to.OriginID()
}

// unknownDistinction is remembered with the copy of an event whose own record has expired. It equals no real distinction, so a
// webhook that has one is never dropped for the copy.
const unknownDistinction = "?"

// knownWebhook is what a destination knows of a webhook.
type knownWebhook struct {
	event *Event // its own, or nil
	// remembered says that a record of the destination stands for the webhook, even if the event is gone.
	remembered bool
	// providerID and distinction are those of a copy.
	providerID, distinction string
}

// webhookAt finds the webhook of an event at a destination of the same source: by the records within the dedupe window, as a
// provider's resend would, and afterwards among the events with the provider's id.
func (m *Machine) webhookAt(e *Event, to *Source) knownWebhook {
	if e.Source == to.ID {
		return knownWebhook{event: e}
	}
	known := knownWebhook{providerID: e.ProviderID, distinction: unknownDistinction}
	v := m.View(dedupeID(e.Tenant, e.Source, e.ProviderID))
	if v.State == StateCompleted && rememberedID(&v.Record) == e.ID && v.Fingerprint != unknownDistinction {
		resent := AcceptEvent{Tenant: e.Tenant, Source: to.ID, ProviderID: shortestID(e.ProviderID, v.Fingerprint),
			Distinction: v.Fingerprint, Repeats: RepeatsBody, BodyHash: e.BodyHash}
		known.providerID, known.distinction = m.distinctID(&resent), resent.Distinction
		if v := m.View(dedupeID(e.Tenant, to.ID, known.providerID)); v.State == StateCompleted {
			known.event, known.remembered = m.events.find(e.Tenant, rememberedID(&v.Record)), v.Record.Status != statusForgotten
			if known.event != nil || known.remembered {
				return known
			}
		}
	}
	known.event = m.siblingAt(e, to)
	return known
}

// EventAt returns a destination's event of the same webhook as e, or nil. has reports whether the destination was ever given that
// webhook, as far as events and remembered ids tell. Several calls may run at once.
func (m *Machine) EventAt(e *Event, to *Source) (own *Event, has bool) {
	known := m.webhookAt(e, to)
	if own = known.event; own == nil {
		return nil, known.remembered
	}
	return own, !own.Unmatched() && (own.past != pastSkipped || own.Replays > 0)
}

// maxRuneBytes is the length of the longest character in UTF-8.
const maxRuneBytes = 4

// shortestID returns an event's id without the parts of its distinction that distinctID has added. An id that may have been cut for
// them stays as it is.
func shortestID(id, distinction string) string {
	slash := strings.LastIndexByte(id, '/')
	if slash > 0 && distinction != "" && len(id) <= MaxKeyBytes-maxRuneBytes &&
		strings.HasPrefix(distinction+DistinctionSeparator, id[slash+1:]+DistinctionSeparator) {
		return id[:slash]
	}
	return id
}

// maxSiblingsRead bounds each of the two searches of siblingAt, because a provider may use one id again after each dedupe window.
const maxSiblingsRead = 3 * MaxDestinations

// siblingAt returns the destination's event of the same webhook as e, or nil. Copies, and events that were accepted together, share
// their nonce.
func (m *Machine) siblingAt(e *Event, to *Source) *Event {
	first := append(providerIDsFrom(e.Tenant, e.ProviderID), 0)
	// Copies are among the newest events, and those of the same request are next to e.
	for _, beforeSeq := range []uint64{m.acceptedEvents + 1, e.ID.Seq + MaxDestinations} {
		var seqs []uint64
		m.rows.Scan(first, binary.BigEndian.AppendUint64(first[:len(first):len(first)], beforeSeq), true, func(key, _ []byte) bool {
			seqs = append(seqs, binary.BigEndian.Uint64(key[len(key)-8:]))
			return len(seqs) < maxSiblingsRead
		})
		for _, seq := range seqs {
			if other := m.events.find(e.Tenant, EventID{seq, e.ID.Nonce}); other != nil && other.Source == to.ID {
				return other
			}
		}
		if len(seqs) < maxSiblingsRead {
			break
		}
	}
	return nil
}

// withinQuota reports whether a destination can take another undelivered event of that size. Unlike a provider's new event, a copy
// must not evict dead letters: the copy can be made later.
func (m *Machine) withinQuota(to *Source, size int64) bool {
	t := m.directory.Tenant(to.Tenant)
	r, shared := m.roomOf(t, to.ID)
	count, bytes := r.count, min(r.bytes, r.stored)
	if shared {
		count, bytes = r.share()
	}
	if r.own.queued > 0 && m.directory.HasLevel(Level7) { // the rest is for the provider's new events
		count, bytes = count-count/4, bytes-bytes/4
	}
	return r.own.count() < count && r.own.bytes+size <= bytes
}

// admitCopy reports whether the tenant's limits allow a copy. Below Level7, a copy evicts no event with a complete payload.
func (m *Machine) admitCopy(copied *Event) bool {
	if m.directory.HasLevel(Level7) {
		return true // payForCopy makes the room
	}
	t, size := m.directory.Tenant(copied.Tenant), copied.size()
	limits, stored := m.directory.EventLimits(t), m.directory.PlanOf(t).MaxStoredBytes
	fits := func() bool {
		totals := m.events.tenants[t.ID]
		totals.count, totals.bytes = totals.count+1, totals.bytes+size
		return totals.settledCount == 0 || !limits.exceededBy(totals) && (stored == 0 || m.StoredBytes(t.ID)+size <= stored)
	}
	m.evictUntil(t.ID, eventTotals{}, func() bool { return fits() || m.nextEvicted(t.ID).hasFullPayload() })
	return fits() && m.admitEvent(t, copied).Outcome == 0
}

// payForCopy makes room for the copy of an event within the limits of a plan. The same replay may still need every other payload, so
// the copy costs the original its payload, and then the tenant's oldest events without a payload.
func (m *Machine) payForCopy(tenant TenantID, original EventID) {
	t := m.directory.Tenant(tenant)
	plan := m.directory.PlanOf(t)
	exceeds := func() bool {
		return plan.limitsEvents() && m.needsTrim(t) || plan.MaxStoredBytes > 0 && m.StoredBytes(tenant) > plan.MaxStoredBytes
	}
	if !exceeds() {
		return
	}
	if e := m.events.find(tenant, original); e.Status.Settled() && !e.Awaiting() {
		m.removePayload(e)
	}
	for range 2 { // for the copy and its remembered id
		if bare := m.events.first(queueOf(kindBare, tenant)); bare != nil && exceeds() {
			m.removeEvent(bare)
		}
	}
}

// copyEvent queues a new event for a destination with the payload of e, and remembers it, so that a provider's resend is a
// duplicate. The webhook was counted in usage when it arrived. copyEvent returns false if the tenant's limits refuse the event.
func (m *Machine) copyEvent(e *Event, to *Source, known *knownWebhook, replay string) bool {
	copied := m.newEvent(&AcceptEvent{
		Tenant: e.Tenant, Source: to.ID, Nonce: e.ID.Nonce, ProviderID: known.providerID, RawType: e.RawType, Type: e.Type,
		OccurredAtMs: e.OccurredAtMs, Synthetic: e.Synthetic, BodyHash: e.BodyHash, Payload: e.Payload, Routing: e.Routing,
	}, to, m.directory.nameInEvents(to))
	copied.ReceivedAtMs, copied.Replay, copied.Replays = e.ReceivedAtMs, replay, 1
	if !m.admitCopy(copied) {
		return false
	}
	m.keepEvent(copied)
	if id := dedupeID(e.Tenant, to.ID, copied.ProviderID); m.View(id).State != StateCompleted { // a later webhook may have that id
		m.remember(id, m.dedupeKey(id), copied, known.distinction, to.DedupeWindowMs)
	}
	return true
}
