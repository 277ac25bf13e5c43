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

// SourceRoom says how many more undelivered events a source can keep, and how many more bytes of such events. Beyond that,
// the source evicts dead letters or refuses events. The API shows these figures in the field `room`.
type SourceRoom struct {
	Events, Bytes int64
	// UsedPercent says how much of the tenant's EventLimits is used. If the tenant has several sources, it says how much of
	// this source's quota is used. During a suspension, it is at least the used share of MaxSuspendedEventBytes.
	UsedPercent int64
	// EventRate and ByteRate say by how much the fields Events and Bytes shrink per day, assuming that events keep arriving
	// as in the last hour and that no event is delivered. ClusterByteRate is how many bytes per day the events of all
	// tenants take under the same assumption. All three are 0 if the rate of arrivals is not known.
	EventRate, ByteRate, ClusterByteRate int64
}

// SourceRooms returns the SourceRoom of each of a tenant's sources at a time on the cluster clock. Each room depends on all
// other sources, so computing them together costs little more than computing one. The result omits temporary destinations.
// Several calls may run at once.
func (m *Machine) SourceRooms(tenant TenantID, nowMs int64) map[SourceID]SourceRoom {
	sources := m.directory.Sources(tenant)
	if len(sources) == 0 {
		return nil
	}
	var rates tenantRates
	for _, s := range sources {
		rates.add(m.inflows.bySource[s.ID].perDay(nowMs))
	}
	ranks := m.events.newRanks(sources)
	rooms := make(map[SourceID]SourceRoom, len(sources))
	for _, s := range sources {
		rooms[s.ID] = m.sourceRoom(s, ranks.others(s.ID), rates, nowMs)
	}
	return rooms
}

// tenantRates adds up the daily rates of a tenant's sources.
type tenantRates struct {
	events, bytes           int64
	quotaEvents, quotaBytes int64 // the sums of each source's rate after quotaOf
}

func (r *tenantRates) add(events, bytes int64) {
	r.events += events
	r.bytes += bytes
	r.quotaEvents += quotaOf(events)
	r.quotaBytes += quotaOf(bytes)
}

// DeadLetters returns the number of a source's dead letters. It is 0 for a source that has no SourceRoom. Several calls may run
// at once.
func (m *Machine) DeadLetters(id SourceID) int64 {
	s := m.directory.SourceByID(id)
	if s == nil || s.Temporary() {
		return 0
	}
	return m.events.sources[id].failed
}

func (m *Machine) sourceRoom(s *Source, others sourceSum, rates tenantRates, nowMs int64) (room SourceRoom) {
	id := s.ID
	r, shared := m.capacityGiven(m.directory.Tenant(s.Tenant), id, others)
	count, bytes := m.events.tenants[s.Tenant].unsettled()
	mostCount := r.limits.Events
	mostBytes := r.limits.Bytes
	stored := r.stored - r.own.bytes
	if shared {
		count = r.own.count()
		bytes = r.own.bytes
		mostCount = quotaOf(r.count)
		mostBytes = quotaOf(r.bytes)
		stored = quotaOf(r.stored) - bytes
	}
	room.Events = max(0, mostCount-count)
	room.Bytes = max(0, min(mostBytes-bytes, stored))
	room.UsedPercent = min(100, max(100*count/max(1, mostCount), 100*bytes/max(1, mostBytes)))
	if space, limited := m.spaceWhileSuspended(m.directory.Tenant(s.Tenant)); limited {
		room.Bytes = min(room.Bytes, space)
		room.UsedPercent = max(room.UsedPercent, 100*(MaxSuspendedEventBytes-space)/MaxSuspendedEventBytes)
	}

	room.EventRate, room.ByteRate = m.inflows.bySource[id].perDay(nowMs)
	if room.EventRate == 0 {
		return room
	}
	if shared {
		// The other sources' events reduce the capacity that is left for this source. This source's quota is two thirds of that
		// capacity, so the quota shrinks by two thirds of what the other sources add.
		room.EventRate += rates.quotaEvents - quotaOf(room.EventRate)
		room.ByteRate += rates.quotaBytes - quotaOf(room.ByteRate)
	} else {
		room.EventRate = rates.events
		room.ByteRate = rates.bytes
	}
	_, all := m.inflows.all.perDay(nowMs)
	// The rate of the whole cluster cannot really be lower than this source's. But `all` can come out lower if the source is
	// new, because `all` is then averaged over a longer time.
	room.ClusterByteRate = max(all, room.ByteRate)
	return room
}

// inflows measures how fast the providers' events arrive. It is not part of a snapshot, and does not affect the outcome of
// any command.
type inflows struct {
	all      inflow
	bySource map[SourceID]*inflow
}

// note counts a new event, unless it is a test or needs no delivery.
func (f *inflows) note(e *Event, nowMs int64) {
	if e.Synthetic || e.Status.Settled() {
		return
	}
	if f.bySource == nil {
		f.bySource = make(map[SourceID]*inflow)
	}
	if f.bySource[e.Source] == nil {
		f.bySource[e.Source] = new(inflow)
	}
	f.bySource[e.Source].add(e.size(), nowMs)
	f.all.add(e.size(), nowMs)
}

const (
	inflowSlots  = 12
	inflowSlotMs = hourMs / inflowSlots
	// A rate counts as known only after this many events and this much time.
	minInflowEvents = 10
	minInflowMs     = 60_000
)

// inflow counts the events of about the last hour.
type inflow struct {
	sinceMs int64 // when this machine saw the first event
	slots   [inflowSlots]inflowSlot
}

type inflowSlot struct{ number, events, bytes int64 }

func (f *inflow) add(bytes, nowMs int64) {
	if f.sinceMs == 0 {
		f.sinceMs = nowMs
	}
	number := nowMs / inflowSlotMs
	s := &f.slots[number%inflowSlots]
	if s.number != number {
		*s = inflowSlot{number: number}
	}
	s.events++
	s.bytes += bytes
}

// perDay extrapolates the counts to a day. It returns zeros if the rate is not known. f may be nil.
func (f *inflow) perDay(nowMs int64) (events, bytes int64) {
	if f == nil {
		return 0, 0
	}
	first := nowMs/inflowSlotMs - inflowSlots + 1
	for _, s := range f.slots {
		if s.number >= first {
			events += s.events
			bytes += s.bytes
		}
	}
	spanMs := nowMs - max(f.sinceMs, first*inflowSlotMs)
	if events < minInflowEvents || spanMs < minInflowMs {
		return 0, 0
	}
	return events * dayMs / spanMs, bytes * (dayMs / 1_000) / (spanMs / 1_000)
}

// sourceSum holds totals over some sources of a tenant. It counts their unsettled events, which are the events that are
// neither delivered nor ignored.
type sourceSum struct {
	count, bytes         int64
	mostCount, mostBytes int64    // the largest values of a single source
	largest              SourceID // the oldest source that has mostBytes; 0 if mostBytes is 0
	// sharers is the number of sources that share the tenant's limits. These are all its sources, except the one through
	// which the cluster sends its own warnings.
	sharers int
}

func (a sourceSum) plus(b sourceSum) sourceSum {
	winsTie := b.mostBytes == a.mostBytes && b.largest < a.largest
	if b.mostBytes > a.mostBytes || winsTie {
		a.mostBytes = b.mostBytes
		a.largest = b.largest
	}
	a.count += b.count
	a.bytes += b.bytes
	a.mostCount = max(a.mostCount, b.mostCount)
	return a
}

func (s *eventStore) sumOf(id SourceID) sourceSum {
	t := s.sources[id]
	sum := sourceSum{count: t.count(), bytes: t.bytes, mostCount: t.count()}
	if t.bytes > 0 {
		sum.mostBytes = t.bytes
		sum.largest = id
	}
	return sum
}

func countSharers(sources []*Source) (n int) {
	for _, s := range sources {
		if s.Provider != OwnProvider {
			n++
		}
	}
	return n
}

// sourceRanks computes the sum of all sources but one, in logarithmic time. That matters because a webhook becomes one event for
// each destination that it goes to, and each of those events needs the sum three times. A tenant may have a thousand
// destinations, and each destination counts as a source here.
//
// sourceRanks is a segment tree, which is stored in the slice `nodes`. The second half of the slice has one element for each
// source. In the first half, each element i > 0 is the sum of the elements 2i and 2i+1.
type sourceRanks struct {
	sources []*Source // the tenant's list from which the tree was built
	nodes   []sourceSum
	leaves  map[SourceID]int // the index of each source in nodes
	sharers int
}

// ranks returns the sourceRanks of a tenant. It may write to the cache, so it may be called only while a command is applied,
// and not by concurrent reads.
func (s *eventStore) ranks(d *Directory, tenant TenantID) *sourceRanks {
	sources := d.Sources(tenant)
	r := s.ranked[tenant]
	if r == nil || !sameSlice(r.sources, sources) {
		r = s.newRanks(sources)
		s.ranked[tenant] = r
	}
	return r
}

// sameSlice reports whether two slices are the same memory. The Directory replaces a tenant's list whenever a source changes.
func sameSlice(a, b []*Source) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// newRanks changes nothing, so several calls may run at once.
func (s *eventStore) newRanks(sources []*Source) *sourceRanks {
	n := len(sources)
	r := &sourceRanks{sources, make([]sourceSum, max(2, 2*n)), make(map[SourceID]int, n), countSharers(sources)}
	for i, source := range sources {
		r.nodes[n+i] = s.sumOf(source.ID)
		r.leaves[source.ID] = n + i
	}
	for i := n - 1; i > 0; i-- {
		r.nodes[i] = r.nodes[2*i].plus(r.nodes[2*i+1])
	}
	return r
}

// rerank updates the cached ranks after the totals of an event's source have changed.
func (s *eventStore) rerank(e *Event) {
	r := s.ranked[e.Tenant]
	if r == nil || r.leaves[e.Source] == 0 {
		return
	}
	leaf := r.leaves[e.Source]
	r.nodes[leaf] = s.sumOf(e.Source)
	for i := leaf; i > 1; i /= 2 {
		r.nodes[i/2] = r.nodes[i].plus(r.nodes[i^1]) // i^1 is the sibling of i
	}
}

// others adds up all sources except id.
func (r *sourceRanks) others(id SourceID) (sum sourceSum) {
	i, ranked := r.leaves[id]
	if !ranked {
		sum = r.nodes[1]
	}
	for ; i > 1; i /= 2 {
		sum = sum.plus(r.nodes[i^1])
	}
	sum.sharers = r.sharers
	return sum
}
