package fsm

import (
	"cmp"
	"slices"
)

// From Level5 on, these limit the events of a tenant whose plan sets no limit of its own. They hold a weekend's events of a
// source that gets a million a day, also when it has only its share of them.
const (
	DefaultMaxEvents     = 5_000_000
	DefaultMaxEventBytes = 32 << 30
)

// EventLimits is a tenant's room for events.
type EventLimits struct {
	Events, Bytes int64
	// settledApart says that only unsettled events count. The settled ones then have a room of their own, MaxEventsPerTenant
	// and MaxEventBytesPerTenant: a tenant whose destinations work needs little disk.
	settledApart bool
	// onlyBytes says that the number of settled events has no limit. That holds from Level8 on, unless the plan has MaxEvents.
	onlyBytes bool
}

// EventLimits returns a tenant's room for events.
func (d *Directory) EventLimits(t *Tenant) EventLimits {
	if !d.HasLevel(Level5) {
		return EventLimits{Events: MaxEventsPerTenant, Bytes: MaxEventBytesPerTenant}
	}
	p := d.PlanOf(t)
	return EventLimits{
		Events:       cmp.Or(p.MaxEvents, DefaultMaxEvents),
		Bytes:        cmp.Or(p.MaxEventBytes, DefaultMaxEventBytes),
		settledApart: !p.limitsEvents(),
		onlyBytes:    p.MaxEvents == 0 && d.HasLevel(Level8),
	}
}

func (t eventTotals) unsettled() (count, bytes int64) {
	return int64(t.count - t.settledCount), t.bytes - t.settledBytes
}

// exceededBy reports whether settled events have to go for that many events to be within the limits.
func (l EventLimits) exceededBy(t eventTotals) bool {
	if l.settledApart {
		tooMany := !l.onlyBytes && t.settledCount > MaxEventsPerTenant
		return tooMany || t.settledBytes > MaxEventBytesPerTenant
	}
	tooMany := !l.onlyBytes && int64(t.count) > l.Events
	return t.settledCount > 0 && (tooMany || t.bytes > l.Bytes)
}

// makeRoom removes events of a tenant until a new one fits. If that is impossible, it removes none and returns false.
func (m *Machine) makeRoom(e *Event) bool {
	if !m.directory.HasLevel(Level5) {
		return m.makeRoomAtLevel1(e)
	}
	t := m.directory.Tenant(e.Tenant)
	limits := m.directory.EventLimits(t)
	switch r, shared := m.roomOf(t, e.Source); {
	case e.Status.Settled() && (limits.settledApart || m.directory.HasLevel(Level6)): // it evicts no undelivered event
	case e.Provider == OwnProvider && m.directory.HasLevel(Level6):
		if !m.admitsWarning(e, limits) {
			return false
		}
	case shared && !m.makeSharedRoom(e, &r), !shared && !m.makeUnsharedRoom(e, limits):
		return false
	}
	m.replaceSettled(e, limits)
	return true
}

// makeUnsharedRoom replaces dead letters and held events if the unsettled events leave no room for a new one. It frees no
// more than the event takes, so a limit that is lowered below the backlog stops its growth and does not remove it.
func (m *Machine) makeUnsharedRoom(e *Event, limits EventLimits) bool {
	count, bytes := m.events.tenants[e.Tenant].unsettled()
	excess := bytes + e.size() - limits.Bytes
	if count < limits.Events && excess <= 0 {
		return true
	}
	return slices.ContainsFunc(m.directory.Sources(e.Tenant), func(s *Source) bool {
		return m.replaceParked(s.ID, max(1, min(excess, e.size())))
	})
}

// replaceSettled removes settled events that are beyond the limits with a new event. It stops when it has freed what the
// event will take after an attempt: the tenant does not grow, and trimSettled removes a drained backlog at its own pace.
func (m *Machine) replaceSettled(e *Event, limits EventLimits) {
	paidAt := m.events.tenants[e.Tenant].bytes - e.size() - maxAttemptBytes
	more := eventTotals{count: 1, bytes: e.size()}
	if e.Status.Settled() {
		more.settledCount, more.settledBytes = 1, e.size()
	}
	m.evictUntil(e.Tenant, more, func() bool {
		t := m.events.tenants[e.Tenant]
		paid := t.bytes <= paidAt
		t.count, t.bytes = t.count+more.count, t.bytes+more.bytes
		t.settledCount, t.settledBytes = t.settledCount+more.settledCount, t.settledBytes+more.settledBytes
		return paid || !limits.exceededBy(t)
	})
}

// maxAttemptBytes is the size of the largest attempt.
const maxAttemptBytes = 64 + MaxAttemptErrorBytes + MaxAttemptAnswerBytes

// The pace of trimSettled.
const (
	trimEveryMs = 1_000
	maxTrimmed  = 256    // in one step, of all tenants
	trimAfterMs = hourMs // after an event was settled, so that a person can look at it
)

// trimSettled removes the oldest settled events of tenants that are beyond their limits: a backlog was delivered, or the
// plan has changed. It also sorts older events by age. It takes one step if the clock has passed a full second since beforeMs.
func (m *Machine) trimSettled(beforeMs int64) {
	if beforeMs/trimEveryMs == m.clockMs/trimEveryMs {
		return
	}
	left := maxTrimmed
	for _, t := range m.directory.tenants {
		for ; left > 0 && m.needsTrim(t); left-- {
			e, whole := m.nextEviction(t.ID, eventTotals{})
			if m.clockMs-e.EndedAtMs < trimAfterMs {
				break
			}
			m.evict(e, whole)
		}
		for ; left > 0 && m.needsSorting(t); left-- {
			m.sortOldest(t)
		}
	}
}

func (m *Machine) needsTrim(t *Tenant) bool {
	kept := m.events.tenants[t.ID]
	return kept.settledCount > 0 && m.directory.HasLevel(Level5) && m.directory.EventLimits(t).exceededBy(kept)
}

// trimDueMs returns when trimSettled takes its next step; ok is false if it has nothing to do.
func (m *Machine) trimDueMs() (dueMs int64, ok bool) {
	return (m.clockMs/trimEveryMs + 1) * trimEveryMs,
		slices.ContainsFunc(m.directory.tenants, func(t *Tenant) bool { return m.needsTrim(t) || m.needsSorting(t) })
}
