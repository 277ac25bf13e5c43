package fsm

import (
	"strings"
)

// EventQuery selects events.
type EventQuery struct {
	Tenant   TenantID
	Provider string // "" is all providers
	Source   string // by name; "" is all sources
	// Type is a pattern in which * stands for any characters. An event's type has several names (see EventKind), and the
	// pattern must match one of them. "" is all.
	Type   string
	Status EventStatus // as StatusIn returns it; 0 is all
	// Destination selects events by the name of their destination; "" is all. Unmatched selects only events that matched no
	// destination.
	Destination string
	Unmatched   bool
	// OnlyLasting leaves out the events of temporary destinations, unless Destination names one.
	OnlyLasting bool
	// AlsoListed are temporary destinations to which OnlyLasting does not apply.
	AlsoListed []SourceID
	// Name selects events by an id. It must equal the event's ID, its ProviderID, or the part of its ProviderID before the
	// first slash. "" is all.
	Name string
	// NamePrefix selects events whose ID or ProviderID begins with this prefix. It selects at most maxNamedEvents events by
	// their ID, and as many by their ProviderID. "" is all.
	NamePrefix string
	// Unsettled selects only events that are queued, held or dead letters.
	Unsettled bool
	// HasDuplicates selects only events that have duplicates.
	HasDuplicates bool
	// Mismatch selects only events that had a duplicate with a different payload.
	Mismatch bool
	// FromMs and ToMs select events with FromMs ≤ ReceivedAtMs < ToMs. A bound of 0 is ignored.
	FromMs, ToMs int64
	// Buckets makes Count return separate counts for that many time intervals. The first interval begins at FromMs, and each
	// is BucketMs long. With 0, Count does not divide the time.
	Buckets  int
	BucketMs int64
	// BySource makes Count return separate counts for each source of a provider.
	BySource bool
	// Before selects events with a smaller Seq; 0 starts with the newest.
	Before uint64
	// OldestFirst reverses a listing. It then selects events with a Seq above After.
	OldestFirst bool
	After       uint64
	Limit       int
}

// EventPage is a page of events without their payloads, newest first.
type EventPage struct {
	Events []*Event
	// Next continues the listing: pass it as Before, or with OldestFirst as After. It is 0 on the last page.
	Next uint64
	// Partial says that the ids of too many events begin with the query's NamePrefix, so some of these events were not
	// searched.
	Partial bool
}

// EventCount counts the events of one provider that have one status, and the duplicates of these events. Bucket is the
// number of the interval in which the events were received; see EventQuery.Buckets.
type EventCount struct {
	Provider   string
	Source     SourceID // 0 without BySource
	Status     EventStatus
	Bucket     int
	Events     int64
	Duplicates int64
	// DuplicateWebhooks is like Duplicates, but counts a duplicate only once even if several destinations have a copy of the
	// event. Below feature level 8 it equals Duplicates.
	DuplicateWebhooks int64
}

// EventVersion returns a number that changes whenever an event or a source changes. The numbers of different state machines
// cannot be compared.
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

// DueEvents returns the queued events that are due at nowMs, from the sources whose events are currently being delivered.
// For each source it returns the events in the order of their due times, and the function `most` says how many at most.
//
// The returned events have no payload. Of their attempts they have only the last one, without the response body (Answer).
// Several calls may run at once.
func (m *Machine) DueEvents(nowMs int64, most func(SourceID) int) []*Event {
	return m.events.due(m.directory, nowMs, most)
}

// NextEventDueMs returns when the next queued event is due, on the cluster clock. That may be in the past. ok is false
// if none is queued. Several calls may run at once.
func (m *Machine) NextEventDueMs() (dueMs int64, ok bool) { return m.events.nextDueMs(m.directory) }

// SourceQueue returns how many events of a source are queued, and when the first of them is due on the cluster clock. dueMs
// is 0 if no event is queued, or if the source's events are currently not being delivered. Several calls may run at once.
func (m *Machine) SourceQueue(id SourceID) (queued, dueMs int64) {
	if m.directory.delivers(id) {
		dueMs, _ = m.events.firstAtMs(queueOf(kindDue, id))
	}
	return m.events.sources[id].queued, dueMs
}

// Undelivered holds the numbers of a tenant's events that wait for a person to act: dead letters (Failed) and held events.
// An event is counted under the status that [Event.StatusIn] returns.
type Undelivered struct {
	Failed, Held int64
	// FirstFailed is the oldest dead letter, without its payload. It is nil if there is no dead letter. It is also nil if
	// the search gave up, which it does after skipping maxSkippedEvents older held events.
	FirstFailed *Event
}

const maxSkippedEvents = 1_000

// Undelivered counts a tenant's dead letters and held events. Its running time does not grow with the number of events.
// Several calls may run at once.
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
