package fsm

// SourceRoom says how many more undelivered events a source can keep, and how many more bytes of such events. Beyond that,
// the source evicts dead letters or refuses events. The API shows these figures in the field `room`.
type SourceRoom struct {
	Events, Bytes int64
	// UsedPercent says how much of the tenant's EventLimits is used. If the tenant has several sources, it says how much of
	// this source's quota is used.
	UsedPercent int64
	// Failed is the number of the source's dead letters, which count as used.
	Failed int64
	// EventRate and ByteRate say by how much the fields Events and Bytes shrink per day, assuming that events keep arriving
	// as in the last hour and that no event is delivered. ClusterByteRate is how many bytes per day the events of all
	// tenants take under the same assumption. All three are 0 if the rate of arrivals is not known.
	EventRate, ByteRate, ClusterByteRate int64
}

// SourceRoom returns the SourceRoom of a source at a time on the cluster clock. ok is false below Level5, and for an unknown
// source. Several calls may run at once.
func (m *Machine) SourceRoom(id SourceID, nowMs int64) (room SourceRoom, ok bool) {
	s := m.directory.SourceByID(id)
	if s == nil || s.Temporary() || !m.directory.HasLevel(Level5) {
		return room, false
	}

	others := m.events.sumOthers(m.directory.Sources(s.Tenant), id)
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
	room.Failed = m.events.sources[id].failed
	room.UsedPercent = min(100, max(100*count/max(1, mostCount), 100*bytes/max(1, mostBytes)))

	room.EventRate, room.ByteRate = m.inflows.bySource[id].perDay(nowMs)
	if room.EventRate == 0 {
		return room, true
	}
	for _, other := range m.directory.Sources(s.Tenant) {
		if other.ID == id {
			continue
		}
		events, bytes := m.inflows.bySource[other.ID].perDay(nowMs)
		// The other source's events reduce the capacity that is left for this source. This source's quota is two thirds of that
		// capacity, so the quota shrinks by two thirds of what the other source adds.
		if shared {
			events = quotaOf(events)
			bytes = quotaOf(bytes)
		}
		room.EventRate += events
		room.ByteRate += bytes
	}
	_, all := m.inflows.all.perDay(nowMs)
	// The rate of the whole cluster cannot really be lower than this source's. But `all` can come out lower if the source is
	// new, because `all` is then averaged over a longer time.
	room.ClusterByteRate = max(all, room.ByteRate)
	return room, true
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
