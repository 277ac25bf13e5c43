package fsm

// SourceRoom is how much more a source can keep of undelivered events before it replaces dead letters or refuses events.
type SourceRoom struct {
	Events, Bytes int64
	// UsedPercent is the used part of the tenant's EventLimits, or of the source's share of them.
	UsedPercent int64
	// Failed is the number of the source's dead letters, which use a part of its room.
	Failed int64
	// EventRate and ByteRate are how much of the room goes per day if events arrive as in the last hour, and none is delivered.
	// ClusterByteRate is what the events of all tenants then take. All are 0 if the rate is not known.
	EventRate, ByteRate, ClusterByteRate int64
}

// SourceRoom returns the room of a source at a time on the cluster clock. ok is false below Level5, and for an unknown source.
// Several calls may run at once.
func (m *Machine) SourceRoom(id SourceID, nowMs int64) (room SourceRoom, ok bool) {
	s := m.directory.SourceByID(id)
	if s == nil || !m.directory.HasLevel(Level5) {
		return room, false
	}
	r, shared := m.roomBeside(m.directory.Tenant(s.Tenant), id, m.events.sumOthers(m.directory.Sources(s.Tenant), id))
	count, bytes := m.events.tenants[s.Tenant].unsettled()
	mostCount, mostBytes, stored := r.limits.Events, r.limits.Bytes, r.stored-r.own.bytes
	if shared {
		count, bytes = r.own.count(), r.own.bytes
		mostCount, mostBytes, stored = shareOf(r.count), shareOf(r.bytes), shareOf(r.stored)-bytes
	}
	room.Events, room.Bytes = max(0, mostCount-count), max(0, min(mostBytes-bytes, stored))
	room.Failed = m.events.sources[id].failed
	room.UsedPercent = min(100, max(100*count/max(1, mostCount), 100*bytes/max(1, mostBytes)))
	if room.EventRate, room.ByteRate = m.inflows.bySource[id].perDay(nowMs); room.EventRate == 0 {
		return room, true
	}
	for _, other := range m.directory.Sources(s.Tenant) {
		if other.ID != id {
			events, bytes := m.inflows.bySource[other.ID].perDay(nowMs)
			if shared { // they shrink the room of which the source has a share
				events, bytes = shareOf(events), shareOf(bytes)
			}
			room.EventRate, room.ByteRate = room.EventRate+events, room.ByteRate+bytes
		}
	}
	_, all := m.inflows.all.perDay(nowMs)
	room.ClusterByteRate = max(all, room.ByteRate) // all is averaged over a longer time if the source is new
	return room, true
}

// inflows measures how fast the providers' events arrive. It is in no snapshot, and decides no result.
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
	// Fewer events, or a shorter time, tell nothing of a rate.
	minInflowEvents = 10
	minInflowMs     = 60_000
)

// inflow counts the events of about the last hour.
type inflow struct {
	sinceMs int64 // when this machine saw the first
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

// perDay returns zeros if the rate is not known. f may be nil.
func (f *inflow) perDay(nowMs int64) (events, bytes int64) {
	if f == nil {
		return 0, 0
	}
	first := nowMs/inflowSlotMs - inflowSlots + 1
	for _, s := range f.slots {
		if s.number >= first {
			events, bytes = events+s.events, bytes+s.bytes
		}
	}
	spanMs := nowMs - max(f.sinceMs, first*inflowSlotMs)
	if events < minInflowEvents || spanMs < minInflowMs {
		return 0, 0
	}
	return events * dayMs / spanMs, bytes * (dayMs / 1_000) / (spanMs / 1_000)
}
