package fsm

import (
	"strings"
)

// EventQuery selects events.
type EventQuery struct {
	Tenant   TenantID
	Provider string      // "" is all providers
	Source   string      // by name; "" is all sources
	Type     string      // a pattern for any name of the type, in which * stands for any characters; "" is all
	Status   EventStatus // as StatusIn returns it; 0 is all
	// Destination selects events by the name of their destination; "" is all. Unmatched selects only those that none took.
	Destination string
	Unmatched   bool
	// Name selects events by their ID, by the provider's, or by the part of the provider's before the first slash. "" is all.
	Name string
	// NamePrefix selects events whose ID, or the provider's, begins with it: at most maxNamedEvents of each. "" is all.
	NamePrefix string
	// Unsettled selects only events that are queued, held or dead letters.
	Unsettled bool
	// HasDuplicates selects only events that have duplicates.
	HasDuplicates bool
	// Mismatch selects only events of which a duplicate had another payload.
	Mismatch bool
	// FromMs ≤ ReceivedAtMs < ToMs; 0 is no bound.
	FromMs, ToMs int64
	// Buckets is into how many parts of BucketMs Count divides the time since FromMs; 0 does not divide it.
	Buckets  int
	BucketMs int64
	// BySource makes Count tell the sources of a provider apart.
	BySource bool
	// Before selects events with a smaller Seq; 0 starts with the newest.
	Before uint64
	// OldestFirst reverses a listing, which then begins behind the Seq After.
	OldestFirst bool
	After       uint64
	Limit       int
}

// EventPage is a page of events without their payloads, newest first.
type EventPage struct {
	Events []*Event
	// Next is the Before of the next page, or with OldestFirst its After; 0 if there is none.
	Next uint64
	// Partial says that too many events have the NamePrefix, so that some were not searched.
	Partial bool
}

// EventCount is the number of a provider's events with one status, and of their duplicates. Bucket is the part of the time in which
// the events were received, see EventQuery.
type EventCount struct {
	Provider   string
	Source     SourceID // 0 without BySource
	Status     EventStatus
	Bucket     int
	Events     int64
	Duplicates int64
	// DuplicateWebhooks counts each duplicate once, however many destinations have the event. Below Level8 it equals Duplicates.
	DuplicateWebhooks int64
}

// EventVersion changes whenever events or sources do. Values of different machines cannot be compared.
func (m *Machine) EventVersion() uint64 { return m.events.changes }

// Events returns the number of events with a status. Queued events count as queued even if their source is disabled.
func (m *Machine) Events(status EventStatus) int { return m.events.byStatus[status] }

// Event returns a tenant's event, or nil. Several calls may run at once.
func (m *Machine) Event(tenant TenantID, id EventID) *Event { return m.events.get(tenant, id) }

// EventPayload returns the complete payload of an event, or nil if there is none. Several calls may run at once.
func (m *Machine) EventPayload(tenant TenantID, id EventID) []byte {
	if e := m.events.get(tenant, id); e != nil && e.Form == PayloadWhole {
		return e.Payload
	}
	return nil
}

// DueEvents returns queued events that are due at nowMs, each source's in order of their time. For each source that
// delivers it returns at most as many as most returns. They lack their payloads, and of their attempts they have only the
// last, without its answer. Several calls may run at once.
func (m *Machine) DueEvents(nowMs int64, most func(SourceID) int) []*Event {
	return m.events.due(m.directory, nowMs, most)
}

// NextEventDueMs returns when the next queued event is due, on the cluster clock. That may be in the past. ok is false
// if none is queued. Several calls may run at once.
func (m *Machine) NextEventDueMs() (dueMs int64, ok bool) { return m.events.nextDueMs(m.directory) }

// SourceQueue returns how many events of a source are queued, and when the first of them is due on the cluster clock.
// dueMs is 0 if there is none, or if the source does not deliver now. Several calls may run at once.
func (m *Machine) SourceQueue(id SourceID) (queued, dueMs int64) {
	if m.directory.delivers(id) {
		dueMs, _ = m.events.firstAtMs(queueOf(kindDue, id))
	}
	return m.events.sources[id].queued, dueMs
}

// Undelivered counts a tenant's events that wait for a person, by the status that StatusIn returns.
type Undelivered struct {
	Failed, Held int64
	// FirstFailed is the oldest dead letter, without its payload. It is nil if there is none, or if maxSkippedEvents held events are older.
	FirstFailed *Event
}

const maxSkippedEvents = 1_000

// Undelivered takes a time that does not grow with the number of events. Several calls may run at once.
func (m *Machine) Undelivered(tenant TenantID) (u Undelivered) {
	for _, s := range m.directory.Sources(tenant) {
		t := m.events.sources[s.ID]
		u.Failed += t.failed
		u.Held += t.held
		if !m.directory.delivers(s.ID) {
			u.Held += t.queued
		}
	}
	if u.Failed == 0 {
		return u
	}
	skipped := 0
	m.events.queues.each(queueOf(kindUnsettled, tenant), func(key, status []byte) bool {
		if EventStatus(status[0]) == EventFailed {
			u.FirstFailed = m.events.referred(key)
		}
		skipped++
		return u.FirstFailed == nil && skipped < maxSkippedEvents
	})
	return u
}

func (q *EventQuery) matchesName(e *Event) bool {
	if !strings.HasPrefix(e.ProviderID, q.NamePrefix) && !strings.HasPrefix(e.ID.String(), q.NamePrefix) {
		return false
	}
	if q.Name == "" || q.Name == e.ProviderID {
		return true
	}
	rest, isPrefix := strings.CutPrefix(e.ProviderID, q.Name)
	if isPrefix && rest[0] == '/' {
		return !strings.Contains(q.Name, "/")
	}
	return strings.HasPrefix(q.Name, eventIDPrefix) && q.Name == e.ID.String()
}
