package fsm

import "math"

// From feature level 5 (Level5) on, the sources of a tenant share the tenant's limits on events as follows:
//
//   - A source's capacity is the part of a limit that the other sources leave unused. So quiet sources take nothing away
//     from a busy source.
//   - A source's quota is two thirds of its capacity. So a source that has used up its quota still leaves capacity for
//     other sources.
//
// The quota limits the source's unsettled events, which are those that are neither delivered nor ignored. If a source has
// several destinations, each destination after the first counts as a separate source here.

// quotaOf returns the quota for a capacity.
func quotaOf(capacity int64) int64 { return capacity / 3 * 2 }

// sourceCapacity is the part of a tenant's limits that its other sources leave to one source.
type sourceCapacity struct {
	own    sourceTotals // the source's own unsettled events
	limits EventLimits  // the tenant's limits

	count int64 // the capacity within limits.Events
	bytes int64 // the capacity within limits.Bytes
	// stored is the capacity within the plan's MaxStoredBytes, after the tenant's locks and records are subtracted from that
	// limit.
	stored int64

	bytesIfAlone int64    // the capacity in bytes if the other sources had no events
	largestOther SourceID // the other source with the most bytes
}

// capacityOf returns the capacity of a source. The result `shared` says whether quotas apply. They apply from Level5 on if
// the tenant has several sources, not counting the source through which the cluster sends its own warnings. capacityOf may
// be called only while a command is applied, because it may write to a cache (see eventStore.ranks).
//
// One source may use more than two thirds of a limit, if it filled the limit while it was the only source, or below Level5.
// capacityOf therefore counts the usage of the largest other source as at most two thirds of the limit, which leaves some
// capacity for the rest. Until that source has shrunk, the tenant can exceed its limits by up to a third.
func (m *Machine) capacityOf(t *Tenant, id SourceID) (r sourceCapacity, shared bool) {
	return m.capacityGiven(t, id, m.events.ranks(m.directory, t.ID).others(id))
}

// capacityGiven is like capacityOf, but takes the sum of the other sources as an argument. Unlike capacityOf, it changes
// nothing, so several calls may run at once.
func (m *Machine) capacityGiven(t *Tenant, id SourceID, others sourceSum) (r sourceCapacity, shared bool) {
	// left returns the part of a limit that the other sources leave. The parameter `used` is their total usage, and `most`
	// is the usage of the largest of them.
	left := func(limit, used, most int64) int64 { return limit - used + max(0, most-quotaOf(limit)) }

	r.own = m.events.sources[id]
	r.largestOther = others.largest
	r.limits = m.directory.EventLimits(t)
	r.count = left(r.limits.Events, others.count, others.mostCount)
	r.bytes = left(r.limits.Bytes, others.bytes, others.mostBytes)
	r.stored = math.MaxInt64
	r.bytesIfAlone = r.limits.Bytes
	if limit := m.directory.PlanOf(t).MaxStoredBytes; limit > 0 {
		forEvents := max(0, limit-m.stored.of(t.ID, m.clockMs))
		r.stored = left(forEvents, others.bytes, others.mostBytes)
		r.bytesIfAlone = min(r.bytesIfAlone, forEvents)
	}
	return r, others.sharers > 1 && m.directory.HasLevel(Level5)
}

// quota returns how many unsettled events the source may have, and how many bytes of them.
func (r *sourceCapacity) quota() (count, bytes int64) {
	return quotaOf(r.count), quotaOf(min(r.bytes, r.stored))
}

// exceedsQuota reports whether an event's source would exceed its quota with that many more bytes.
func (m *Machine) exceedsQuota(e *Event, more int64) bool {
	r, shared := m.capacityOf(m.directory.Tenant(e.Tenant), e.Source)
	_, bytes := r.quota()
	return shared && r.own.bytes+more > bytes
}

// admitEvent evicts events until a provider's new event fits, and returns a Result whose Outcome is 0. If the event cannot
// fit, it returns a Result that gives the reason. That Result has Source and Count set if the source has used up its quota.
// From Level5 on, admitEvent evicts nothing if it refuses the event.
func (m *Machine) admitEvent(t *Tenant, e *Event) Result {
	limit, full := m.full(t)
	r, shared := m.capacityOf(t, e.Source)
	refusal := Result{Outcome: StorageFull, Limit: r.limits.Events}
	if shared {
		full = r.own.bytes >= r.stored
		if r.own.count() > 0 {
			refusal.Source = m.directory.SourceByID(e.Source)
			refusal.Count = r.own.count()
		}
	}
	switch {
	case full:
		return Result{Outcome: StoredBytesExceeded, Limit: limit}
	case shared && m.quotaApplies(e, &r) && r.own.bytes+e.size() > quotaOf(r.stored):
		refusal.Outcome = StoredBytesExceeded
		refusal.Limit = limit
		return refusal
	case !m.evictToFit(e):
		return refusal
	}
	return Result{}
}

// quotaApplies reports whether the quota applies to a new event. It does not apply if the source has no other unsettled
// event, so a single event may be larger than the quota.
func (m *Machine) quotaApplies(e *Event, r *sourceCapacity) bool {
	return !e.Status.Settled() && r.own.count() > 0 && !m.exemptFromQuota(e, r)
}

// A source's deliveries count as working again once recoveredAfterMs has passed since its last event became a dead letter or
// was held.
const recoveredAfterMs = hourMs

// exemptFromQuota reports whether a new event is admitted even if its source exceeds its quota. The exemption is for a
// source whose deliveries work again, and that exceeds its quota only because the other sources have grown. Such a source
// need not evict its old dead letters. The exemption holds as long as the source's queued events amount to at most 1/4 of
// its unused capacity.
func (m *Machine) exemptFromQuota(e *Event, r *sourceCapacity) bool {
	last := m.events.first(queueOf(kindLastParked, e.Source))
	if last == nil || m.clockMs-last.EndedAtMs < recoveredAfterMs {
		return false
	}

	count := r.own.count() + 1
	bytes := r.own.bytes + e.size()
	withinQuotaIfAlone := count <= quotaOf(r.limits.Events) && bytes <= quotaOf(r.bytesIfAlone)
	unusedCount := r.count - count
	unusedBytes := min(r.bytes, r.stored) - bytes
	queueIsShort := 4*r.own.queued <= unusedCount && 4*r.own.queuedBytes <= unusedBytes
	return withinQuotaIfAlone && queueIsShort
}

// evictToFitQuota is like evictToFitLimits, for a tenant with several sources. If the event's source exceeds its quota, only
// that source's own dead letters and held events are evicted. There is one exception: if several full sources have left no
// capacity at all for the event, dead letters and held events of the largest source are evicted instead.
func (m *Machine) evictToFitQuota(e *Event, r *sourceCapacity) bool {
	count := r.own.count() + 1
	bytes := r.own.bytes + e.size()
	if count > r.count || bytes > r.bytes {
		victim := e.Source
		if m.events.sources[r.largestOther].bytes > r.own.bytes {
			victim = r.largestOther
		}
		return m.evictParked(victim, e.size())
	}

	overQuota := count > quotaOf(r.count) || bytes > quotaOf(r.bytes)
	if m.quotaApplies(e, r) && overQuota {
		return m.evictParked(e.Source, e.size())
	}
	return true
}

// evictParked evicts a source's oldest parked events (dead letters and held events) until it has freed the given number of
// bytes. If those events add up to fewer bytes, it evicts nothing and returns false. Every event counts as at least
// eventFixedBytes, so one call evicts fewer than maxEvictedPerEvent events.
func (m *Machine) evictParked(id SourceID, bytes int64) bool {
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
