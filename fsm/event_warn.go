package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// WarnPercent is the percentage of a limit at which a tenant gets its first warning. The second warning comes at 100
// percent.
const WarnPercent = 80

// warnOfEvents warns a tenant that approaches its plan's monthlyEvents.
func (m *Machine) warnOfEvents(t *Tenant) {
	if limit := m.directory.PlanOf(t).MonthlyEvents; limit > 0 {
		m.warn(t, MeterEvents, m.monthlyEvents(t.ID), limit)
	}
}

// warn warns a tenant when a monthly count reaches WarnPercent of its limit, and again when it reaches the limit. The
// warning is an event that the cluster creates itself, with the provider OwnProvider. The count rises in steps of one, so it
// equals each of these thresholds only once a month.
func (m *Machine) warn(t *Tenant, x Meter, count, limit int64) {
	percent := 0
	switch count {
	case limit:
		percent = 100
	case (limit*WarnPercent + 99) / 100:
		percent = WarnPercent
	}
	if percent == 0 {
		return
	}

	m.usage.at(m.wallMs())
	month := m.usage.month
	kind := fmt.Sprintf("usage.%s.%d_percent", x, percent)
	id := fmt.Sprintf("usage/%s/%d/%d", x, month, percent)
	detail := fmt.Sprintf(`{"meter":%q,"month":"%04d-%02d","count":%d,"limit":%d,"percent":%d}`,
		x, month/100, month%100, count, limit, percent)
	m.notify(t, kind, id, detail)
}

// rewarnMs is the least time between two warnings of the same kind about undelivered events.
const rewarnMs = 7 * dayMs

// warnOfStorage warns a tenant whose unsettled events (those that are queued, held or failed) have reached WarnPercent of
// the tenant's limits. At the limits, old events are evicted or new ones are refused. s is the destination of the latest
// event.
func (m *Machine) warnOfStorage(t *Tenant, s *Source) {
	limits := m.directory.EventLimits(t)
	count, bytes := m.events.tenants[t.ID].unsettled()
	if count < max(1, limits.Events*WarnPercent/100) && bytes < limits.Bytes*WarnPercent/100 {
		return
	}
	fields := waitingFields(count, limits.Events, bytes, limits.Bytes)
	_, shared := m.capacityOf(t, s.ID)
	if !shared && m.directory.HasLevel(Level6) { // s is the only source, so the tenant's limits are its quota
		m.notifyOfDestination(s, waitingKind, rewarnMs, fields)
		return
	}
	m.notifyOnce(t, waitingKind, "{"+fields+"}")
}

// waitingKind is the type of the warning that undelivered events have used WarnPercent of a limit.
const waitingKind = "events.waiting.80_percent"

func waitingFields(count, limit, bytes, byteLimit int64) string {
	return fmt.Sprintf(`"count":%d,"limit":%d,"bytes":%d,"byteLimit":%d,"percent":%d`, count, limit, bytes, byteLimit, WarnPercent)
}

// warnOfQuota is like warnOfStorage, for the quota of a source that shares the tenant's limits with others.
func (m *Machine) warnOfQuota(t *Tenant, s *Source) {
	r, shared := m.capacityOf(t, s.ID)
	count, bytes := r.quota()
	belowWarning := r.own.count() < count*WarnPercent/100 && r.own.bytes < bytes*WarnPercent/100
	if !shared || r.own.count() <= 1 || belowWarning {
		return
	}
	fields := waitingFields(r.own.count(), count, r.own.bytes, bytes)
	if m.directory.HasLevel(Level6) {
		m.notifyOfDestination(s, waitingKind, rewarnMs, fields)
		return
	}

	destination := m.directory.nameInEvents(s)
	if destination != "" {
		destination = fmt.Sprintf(`,"destination":%q`, destination)
	}
	m.notifyOnce(t, waitingKind, fmt.Sprintf(`{%s,"provider":%q,"source":%q%s}`, fields, s.Provider, s.Name, destination))
}

// warnOfExpiry warns a tenant before the payload of an undelivered event is removed.
func (m *Machine) warnOfExpiry(e *Event) {
	const kind = "events.undelivered.expiring"
	expiresAt := instantText(m.directory.WallMs(e.SweepAtMs))
	fields := fmt.Sprintf(`"eventId":%q,"status":%q,"payloadExpiresAt":%q`, e.ID, e.Status, expiresAt)
	if s := m.directory.SourceByID(e.Source); s != nil && m.directory.HasLevel(Level6) {
		m.notifyOfDestination(s, kind, rewarnMs, fields)
		return
	}
	m.notifyOnce(m.directory.Tenant(e.Tenant), kind, "{"+fields+"}")
}

// notifyOnce calls notify, unless the tenant got an event of that kind within rewarnMs.
func (m *Machine) notifyOnce(t *Tenant, kind, detail string) {
	m.notifyEvery(t, kind, kind, rewarnMs, detail)
}

// notifyEvery calls notify, unless the tenant got an event about that topic within everyMs.
func (m *Machine) notifyEvery(t *Tenant, kind, topic string, everyMs int64, detail string) {
	id := dedupeID(t.ID, 0, topic)
	key := m.dedupeKey(id)
	if m.records.Has(key, m.clockMs) {
		return
	}
	if e := m.notify(t, kind, fmt.Sprintf("%s/%d", topic, m.clockMs), detail); e != nil {
		m.remember(id, key, e, "", everyMs)
	}
}

// notify creates an event of OwnProvider. The event is delivered if the tenant has a source for such events. notify returns
// nil if the tenant's limits refuse the event.
func (m *Machine) notify(t *Tenant, kind, id, detail string) *Event {
	e := &Event{
		ID: EventID{Nonce: m.ownNonce(t.ID, kind)}, Tenant: t.ID, Provider: OwnProvider, SourceName: DefaultSourceName,
		ProviderID: id, RawType: kind, Type: kind, OccurredAtMs: m.wallMs(), ReceivedAtMs: m.wallMs(), Status: EventQueued,
		NextAtMs: m.clockMs, Detail: detail,
	}
	if s := m.directory.SourceNamed(t.ID, OwnProvider, DefaultSourceName); s != nil && s.CallbackURL != "" && !t.Suspended {
		e.Source = s.ID
	} else {
		m.end(e, EventIgnored)
	}
	if !m.evictToFit(e) {
		return nil
	}
	m.keepEvent(e)
	return e
}

// ownNonce computes the nonce in the id of an event that the state machine creates itself. For other events, the node that
// proposes the event chooses the nonce. This nonce depends on the digest, a hash of everything that was applied so far. So a
// cluster that was restored from a backup does not repeat event ids.
func (m *Machine) ownNonce(tenant TenantID, kind string) uint64 {
	var b []byte
	for _, v := range []uint64{m.digest, m.index, m.term, m.epoch, uint64(tenant)} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return max(1, xxhash.Sum64(append(b, kind...)))
}
