package fsm

import "math"

// From Level5 on, the sources of a tenant share its room. The unsettled events of a source may take two thirds of what the
// other sources leave. So quiet sources cost a busy one nothing, and every source that is full leaves room for the next.

// shareOf returns a source's share of the room that the others leave.
func shareOf(room int64) int64 { return room / 3 * 2 }

// sourceRoom is the room that the other sources of a tenant leave to one.
type sourceRoom struct {
	own    sourceTotals
	limits EventLimits // of the tenant
	count  int64       // of limits.Events
	bytes  int64       // of limits.Bytes
	stored int64       // of the plan's MaxStoredBytes, less locks and records
	whole  int64       // the bytes that it would have if the other sources had no events
	rival  SourceID    // the other source with the most bytes
}

// roomOf returns the room of a source. shared is false if the tenant has at most one source besides that of its warnings.
//
// The largest other source counts with no more than its share. It can be larger if it filled the room while it was alone,
// or below Level5. The tenant then exceeds its limits by at most a third, until that source has shrunk.
func (m *Machine) roomOf(t *Tenant, id SourceID) (r sourceRoom, shared bool) {
	return m.roomBeside(t, id, m.events.ranks(m.directory, t.ID).others(id))
}

// roomBeside is roomOf for the given sum of the other sources. Unlike roomOf, it changes nothing, so several calls may run at once.
func (m *Machine) roomBeside(t *Tenant, id SourceID, others sourceSum) (r sourceRoom, shared bool) {
	left := func(room, used, most int64) int64 { return room - used + max(0, most-shareOf(room)) }
	r.own, r.rival = m.events.sources[id], others.largest
	r.limits = m.directory.EventLimits(t)
	r.count = left(r.limits.Events, others.count, others.mostCount)
	r.bytes = left(r.limits.Bytes, others.bytes, others.mostBytes)
	r.stored, r.whole = math.MaxInt64, r.limits.Bytes
	if limit := m.directory.PlanOf(t).MaxStoredBytes; limit > 0 {
		room := max(0, limit-m.stored.of(t.ID, m.clockMs))
		r.stored, r.whole = left(room, others.bytes, others.mostBytes), min(r.whole, room)
	}
	return r, others.sharers > 1 && m.directory.HasLevel(Level5)
}

// share returns how many unsettled events the source may have, and how many bytes of them.
func (r *sourceRoom) share() (count, bytes int64) {
	return shareOf(r.count), shareOf(min(r.bytes, r.stored))
}

// beyondShare reports whether an event's source would exceed its share with that many more bytes.
func (m *Machine) beyondShare(e *Event, more int64) bool {
	r, shared := m.roomOf(m.directory.Tenant(e.Tenant), e.Source)
	_, bytes := r.share()
	return shared && r.own.bytes+more > bytes
}

// admitEvent makes room for a provider's new event. If there is none, it removes nothing and the Outcome says why;
// otherwise that is 0. Source and Count are set if the source has used up its share.
func (m *Machine) admitEvent(t *Tenant, e *Event) Result {
	limit, full := m.full(t)
	r, shared := m.roomOf(t, e.Source)
	refusal := Result{Outcome: StorageFull, Limit: r.limits.Events}
	if shared {
		full = r.own.bytes >= r.stored
		if r.own.count() > 0 {
			refusal.Source, refusal.Count = m.directory.SourceByID(e.Source), r.own.count()
		}
	}
	switch {
	case full:
		return Result{Outcome: StoredBytesExceeded, Limit: limit}
	case shared && m.shareLimits(e, &r) && r.own.bytes+e.size() > shareOf(r.stored):
		refusal.Outcome, refusal.Limit = StoredBytesExceeded, limit
		return refusal
	case !m.makeRoom(e):
		return refusal
	}
	return Result{}
}

// shareLimits reports whether the share applies to a new event. A source's only unsettled event may be larger than the share.
func (m *Machine) shareLimits(e *Event, r *sourceRoom) bool {
	return !e.Status.Settled() && r.own.count() > 0 && !m.passesThrough(e, r)
}

// recoveredAfterMs is how long after its newest dead letter or held event a source counts as working.
const recoveredAfterMs = hourMs

// passesThrough reports whether a new event is of a working source that only the growth of others can have put beyond its
// share. Such a source keeps its old dead letters, and its queue may be a quarter as large as the free room.
func (m *Machine) passesThrough(e *Event, r *sourceRoom) bool {
	last := m.events.first(queueOf(kindLastParked, e.Source))
	if last == nil || m.clockMs-last.EndedAtMs < recoveredAfterMs {
		return false
	}
	count, bytes := r.own.count()+1, r.own.bytes+e.size()
	return count <= shareOf(r.limits.Events) && bytes <= shareOf(r.whole) &&
		4*r.own.queued <= r.count-count && 4*r.own.queuedBytes <= min(r.bytes, r.stored)-bytes
}

// makeSharedRoom is makeUnsharedRoom for a tenant with several sources. Beyond its share, a source can only replace its own dead
// letters and held events. Those of the largest source are replaced only if several full sources have left no room at all.
func (m *Machine) makeSharedRoom(e *Event, r *sourceRoom) bool {
	count, bytes := r.own.count()+1, r.own.bytes+e.size()
	fits := count <= r.count && bytes <= r.bytes
	if !fits || m.shareLimits(e, r) && (count > shareOf(r.count) || bytes > shareOf(r.bytes)) {
		payer := e.Source
		if !fits && m.events.sources[r.rival].bytes > r.own.bytes {
			payer = r.rival
		}
		return m.replaceParked(payer, e.size())
	}
	return true
}

// replaceParked removes that many bytes of a source's oldest dead letters and held events. If it has fewer, it removes none
// and returns false. An event has at least eventFixedBytes, so fewer than maxEvictedPerEvent are removed.
func (m *Machine) replaceParked(id SourceID, bytes int64) bool {
	var dropped []*Event
	m.events.each(queueOf(kindParked, id), func(old *Event) bool {
		dropped = append(dropped, old)
		bytes -= old.size()
		return bytes > 0
	})
	if bytes > 0 {
		return false
	}
	for _, old := range dropped {
		m.removeEvent(old)
	}
	return true
}
