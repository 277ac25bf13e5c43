package fsm

// MaxEntryWork is the most ExtraWork that a proposer puts into an entry, because all claims wait while an entry is applied. No single
// command has more.
const MaxEntryWork = 512

// patternBytesPerWork is how many bytes of patterns take, at worst, about as long to match as an event takes to store.
const patternBytesPerWork = 1_024

// copiedBytesPerWork is how many bytes of a payload count as one event when they are copied.
const copiedBytesPerWork = 16 << 10

// ExtraWork estimates how much longer a command takes to apply than a usual one. Its unit is the change of one event. The size of a
// command does not show that work, so a proposer needs the estimate to keep its entries short. It decides no result.
func (d *Directory) ExtraWork(cmd Command) int {
	switch c := Bare(cmd).(type) {
	case AcceptEvent:
		source := d.SourceByID(c.Source)
		if source == nil {
			return 0
		}
		further := d.further[source.ID]
		bytes := source.patternBytes()
		for _, s := range further {
			bytes += s.patternBytes()
		}
		return len(further) + bytes/patternBytesPerWork
	case ReplayEvents: // each destination may get a copy of an unmatched event
		return min(len(c.Events)*d.mostDestinations(c.Tenant), MaxEntryWork)
	case EraseEvents: // it searches each event's copies, and changes those, too
		return min(2*len(c.Events)*d.mostDestinations(c.Tenant), MaxEntryWork)
	case ReplayTo: // it reads an event and writes another
		return 2*len(c.Events) + int(c.PayloadBytes/copiedBytesPerWork)
	case IgnoreEvents:
		return len(c.Events)
	case DeletionStep, EvictPayloads, ForceDelete:
		return MaxEntryWork
	default:
		return 0
	}
}

// mostDestinations returns the largest number of destinations that a source of the tenant has, and at least 1.
func (d *Directory) mostDestinations(tenant TenantID) int {
	further := 0
	for _, s := range d.Sources(tenant) {
		further = max(further, len(d.further[s.ID]))
	}
	return 1 + further
}

// EventsPerErasure returns how many events an EraseEvents of the tenant should name, so that their copies do not make its entry long.
func (d *Directory) EventsPerErasure(tenant TenantID) int {
	return MaxEventsPerErasure / d.mostDestinations(tenant)
}

func (s *Source) patternBytes() (n int) {
	for _, pattern := range s.EventTypes {
		n += len(pattern)
	}
	return n
}
