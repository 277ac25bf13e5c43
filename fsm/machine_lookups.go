package fsm

import (
	"encoding/binary"
	"iter"

	"github.com/syllecta/syllecta/fsm/store"
)

// Apply reads its rows one after another, and every claim waits meanwhile. So the machine's owner first asks which records
// and events an entry needs, and reads them concurrently. That only fills the disk's cache, and never affects a result.

// Lookups returns the ids of the records that will probably be read from the disk when a log entry is applied. The entry
// need not be valid. Several calls may run at once.
func (m *Machine) Lookups(entry []byte) (ids []RecordID) {
	key := make([]byte, 0, 128)
	for frame := range uncheckedFrames(entry) {
		switch CommandType(frame[0]) {
		case TypeClaim, TypeComplete, TypeDelete: // These make up most of the log, so only their ids are decoded.
			d := payloadOf(frame)
			id := d.recordID()
			key = store.AppendKey(key[:0], id.tenant, id.scope, id.key)
			if d.err == nil && m.records.MayHave(m.hasher.Key(key)) {
				ids = append(ids, id.id())
			}
		case TypeAudited, TypeDeletionStep:
			ids = append(ids, m.recordsOf(bareCommand(frame))...)
		}
	}
	return ids
}

// recordsOf returns the ids of the records that a command names.
func (m *Machine) recordsOf(cmd Command) (ids []RecordID) {
	switch c := cmd.(type) {
	case recordCommand:
		ids = append(ids, c.record())
	case DeletionStep:
		if tenant, ok := m.deletions.runningTenant(c.Deletion); ok {
			for _, r := range c.Records {
				ids = append(ids, RecordID{Tenant: tenant, Scope: r.Scope, Key: r.Key})
			}
		}
	}
	return ids
}

// Warm reads a record, so that it is in the disk's cache when a command needs it. Several calls may run at once.
func (m *Machine) Warm(id RecordID) (err error) {
	defer store.Catch(&err)
	m.records.Warm(m.hasher.Key(appendStoreKey(make([]byte, 0, 128), id)))
	return nil
}

// EventLookup reads the rows that a command needs for one event.
type EventLookup func()

// Warm runs the lookup, so that its rows are in the disk's cache when the command needs them. Several calls may run at once.
func (l EventLookup) Warm() (err error) {
	defer store.Catch(&err)
	l()
	return nil
}

// EventLookups is like Lookups, but returns a lookup for each stored event that the entry names or repeats. It leaves out
// the events that a command takes from a queue, such as those that it evicts.
func (m *Machine) EventLookups(entry []byte) (lookups []EventLookup) {
	for frame := range uncheckedFrames(entry) {
		// The commands about a single record have their own function `apply`. They need no event, and are not decoded.
		if commands[frame[0]].apply == nil {
			lookups = append(lookups, m.eventLookupsOf(bareCommand(frame))...)
		}
	}
	return lookups
}

func (m *Machine) eventLookupsOf(cmd Command) (lookups []EventLookup) {
	add := func(tenant TenantID, ids []EventID, warmRest func(*Event)) {
		for _, id := range ids {
			lookups = append(lookups, func() { m.warmEvent(tenant, id.Seq, warmRest) })
		}
	}
	switch c := cmd.(type) {
	case AcceptEvent:
		return m.duplicateLookups(c)
	case ReportAttempt:
		add(c.Tenant, []EventID{c.Event}, m.warmPayload)
	case ForgetEvent:
		add(c.Tenant, []EventID{c.Event}, m.warmDedupeRecord)
	case ReplayEvents:
		add(c.Tenant, c.Events, nil)
	case IgnoreEvents:
		add(c.Tenant, c.Events, nil)
	case EraseEvents:
		add(c.Tenant, c.Events, m.warmCopies)
	case ReplayTo:
		if to := m.directory.SourceByID(c.Destination); to != nil {
			add(c.Tenant, c.Events, func(e *Event) { m.warmReplay(e, to) })
		}
	case DeletionStep:
		if tenant, ok := m.deletions.runningTenant(c.Deletion); ok {
			for _, seq := range c.Events {
				lookups = append(lookups, func() { m.warmEvent(tenant, seq, nil) })
			}
		}
	}
	return lookups
}

// duplicateLookups returns a lookup for each destination that may have got the webhook before. Most webhooks are new, and
// need none.
func (m *Machine) duplicateLookups(c AcceptEvent) (lookups []EventLookup) {
	source := m.directory.SourceByID(c.Source)
	if source == nil {
		return nil
	}
	for _, destination := range m.directory.Destinations(source) {
		if m.FirstRow(dedupeID(c.Tenant, destination.ID, c.ProviderID)) != nil {
			own := c
			own.Source = destination.ID
			lookups = append(lookups, func() { m.warmOriginal(&own) })
		}
	}
	return lookups
}

// warmOriginal reads the earlier event that a webhook repeats, if there is one.
func (m *Machine) warmOriginal(c *AcceptEvent) {
	id, _ := m.identity(c)
	if v := m.View(dedupeID(c.Tenant, c.Source, id)); v.State == StateCompleted {
		m.warmEvent(c.Tenant, rememberedID(&v.Record).Seq, m.warmPayload)
	}
}

// warmEvent reads an event, and the blocks that count it. If the event exists and warmRest is not nil, it then calls warmRest.
func (m *Machine) warmEvent(tenant TenantID, seq uint64, warmRest func(*Event)) {
	e := eventAt(m.rows, tenant, seq)
	if e == nil {
		return
	}
	for tier, firstSeq := range e.blocks {
		m.rows.Get(rowKey(blockTiers[tier].kind, uint32(tenant), firstSeq))
	}
	if warmRest != nil {
		warmRest(e)
	}
}

func (m *Machine) warmPayload(e *Event) {
	if e.unreadBytes > 0 {
		m.rows.Warm(payloadKey(e))
	}
}

func (m *Machine) warmDedupeRecord(e *Event) { m.View(dedupeID(e.Tenant, e.Source, e.ProviderID)) }

// warmCopies reads the rows that the erasure of an event needs.
func (m *Machine) warmCopies(e *Event) {
	m.warmDedupeRecord(e)
	copies := m.ErasedWith(e)
	for _, other := range copies {
		m.warmEvent(e.Tenant, other.ID.Seq, m.warmDedupeRecord)
	}
	if m.directory.HasLevel(Level17) {
		for _, id := range m.dedupeIDsOf(e, copies) {
			m.records.Warm(m.hasher.Key(appendStoreKey(nil, id)))
		}
	}
}

// warmReplay reads the rows that the replay of an event to a destination needs.
func (m *Machine) warmReplay(e *Event, to *Source) {
	own := m.webhookAt(e, to).event
	if own != nil {
		m.warmEvent(own.Tenant, own.ID.Seq, nil)
	}
	if own == nil || !own.hasFullPayload() {
		m.warmPayload(e)
	}
}

// uncheckedFrames yields the commands of an entry without their checksums, which it does not verify. It stops at a truncated
// command.
func uncheckedFrames(entry []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		rest := entry[min(entryPrefixBytes, len(entry)):]
		for len(rest) >= commandHeaderBytes {
			size := commandHeaderBytes + int64(binary.LittleEndian.Uint32(rest[2:])) + commandCRCBytes
			if size > int64(len(rest)) {
				return
			}
			var frame []byte
			frame, rest = splitFrame(rest)
			if !yield(frame) {
				return
			}
		}
	}
}

// bareCommand decodes a command, and removes an [Audited] around it. It returns nil if the command is invalid, which Apply
// then reports. The command aliases the frame, so that no payload is copied.
func bareCommand(frame []byte) Command {
	row, err := rowOf(frame)
	if err != nil {
		return nil
	}
	d := payloadOf(frame)
	d.borrows = true
	cmd, err := row.read(d)
	if err != nil {
		return nil
	}
	return Bare(cmd)
}
