package fsm

import (
	"encoding/binary"
	"slices"
)

// ReplayEvents queues events for another delivery, if they still have their payload. For events that are already queued, it
// brings the next attempt forward.
type ReplayEvents struct {
	Tenant TenantID
	Events []EventID // 1…MaxEventsPerCommand
	Nonce  string    // chosen at random by the proposer, 1…MaxNameBytes
	// Refused lists, for each unmatched event, the filters that refuse its payload. An event is unmatched if no destination
	// took it. The field needs Level6.
	Refused map[EventID][]FilterID
	// Filters is the [Directory.FilterVersion] of all the tenant's destinations at the time when the proposer computed
	// Refused. If a filter has changed since then, Refused may be outdated, so unmatched events stay unmatched.
	Filters uint64
}

// RequiredLevel is the feature level that the command needs.
func (c ReplayEvents) RequiredLevel() uint32 {
	if c.Filters != 0 {
		return Level7
	}
	if slices.ContainsFunc(c.Events, func(id EventID) bool { return len(c.Refused[id]) > 0 }) {
		return Level6
	}
	return 1
}

func (ReplayEvents) commandType() CommandType { return TypeReplayEvents }

func (c ReplayEvents) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	b = appendEventIDs(b, c.Events)
	b = appendString(b, c.Nonce)
	if c.RequiredLevel() >= Level6 {
		for _, id := range c.Events {
			b = appendRefused(b, c.Refused[id])
		}
	}
	return appendFilterVersion(b, c.Filters)
}

func decodeReplayEvents(d *decoder) Command {
	c := ReplayEvents{Tenant: d.tenant(), Events: d.eventIDs(), Nonce: d.string(1, MaxNameBytes, "nonce")}
	if d.version >= Level6 {
		c.Refused = make(map[EventID][]FilterID)
		for _, id := range c.Events {
			refused := d.refused()
			if earlier, twice := c.Refused[id]; twice && !slices.Equal(earlier, refused) {
				d.fail("refusing filters of a repeated event")
			}
			c.Refused[id] = refused
		}
		c.Filters = d.filterVersion()
		if c.RequiredLevel() < Level6 {
			d.fail("no field for this version")
		}
	}
	return c
}

// apply queues events for delivery again, and brings forward the next attempt of queued ones. It skips events that are
// due already, that are held back by their source, or that have no complete payload.
func (c ReplayEvents) apply(m *Machine) Result {
	return m.changeEvents(c.Tenant, c.Events, func(e *Event) bool {
		if e.Status == EventQueued {
			early := e.NextAtMs > m.clockMs && m.directory.delivers(e.Source)
			if early {
				// An attempt to deliver e may be running. Its outcome is accepted only if e.Replay still has the value with
				// which the attempt began, so leave e.Replay unchanged.
				e.NextAtMs = m.clockMs
				e.ScheduleAttempts = 0
			}
			return early
		}
		if !e.hasFullPayload() || m.directory.SourceByID(e.Source) == nil {
			return false
		}

		if e.Status == EventProcessed {
			m.notePast(e, pastDelivered)
		}
		e.Status = EventQueued
		e.NextAtMs = m.clockMs
		e.EndedAtMs = 0
		e.SweepAtMs = 0
		e.Expiring = false
		e.ScheduleAttempts = 0
		e.Replay = c.Nonce
		e.Replays++
		if !e.Unmatched() {
			return true
		}

		filtersAreCurrent := c.Filters == m.directory.FilterVersion(m.directory.Sources(c.Tenant)...)
		return filtersAreCurrent && m.reroute(e, c.Refused[e.ID])
	})
}

func (c ReplayEvents) audit(before, _ *Directory, r *Result) subject {
	return eventsSubject("event.replay", before.Tenant(c.Tenant), c.Events, r)
}

func (c ReplayEvents) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay / 2 }
