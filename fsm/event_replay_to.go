package fsm

import "encoding/binary"

// Limits of a ReplayTo. Together they keep its work within MaxEntryWork.
const (
	MaxEventsPerReplayTo = 200
	MaxReplayToBytes     = 1792 << 10 // of payloads; more than the largest one
)

// ReplayTo delivers the webhooks of events to one destination of their source, whichever destination the events are of. It does not
// ask the destination's filters: some of them need the decrypted payload, so the proposer asks all of them.
type ReplayTo struct {
	Tenant      TenantID
	Destination SourceID
	Events      []EventID // 1…MaxEventsPerReplayTo
	// PayloadBytes is how many bytes of payloads the command may copy, 0…MaxReplayToBytes. It tells ExtraWork what the ids do not.
	PayloadBytes int64
	// Nonce is drawn by the proposer, 1…MaxNameBytes. Commands with the same nonce deliver a webhook once.
	Nonce string
	// Filters is the FilterVersion of the destination that the proposer has asked.
	Filters uint64
}

func (ReplayTo) commandType() CommandType { return TypeReplayTo }

// RequiredLevel is the feature level that the command needs.
func (c ReplayTo) RequiredLevel() uint32 {
	if c.Filters != 0 {
		return Level7
	}
	return Level6
}

func (c ReplayTo) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.Tenant)), uint64(c.Destination))
	b = binary.AppendVarint(appendEventIDs(b, c.Events), c.PayloadBytes)
	return appendFilterVersion(appendString(b, c.Nonce), c.Filters)
}

func decodeReplayTo(d *decoder) Command {
	c := ReplayTo{Tenant: d.tenant(), Destination: d.sourceID(), Events: d.eventIDs(),
		PayloadBytes: d.integer(0, MaxReplayToBytes, "payload bytes"), Nonce: d.string(1, MaxNameBytes, "nonce"), Filters: d.filterVersion()}
	if len(c.Events) > MaxEventsPerReplayTo {
		d.fail("events")
	}
	return c
}

// apply replays the destination's own event of each webhook, or gives the destination a copy if it has none. It skips events of
// other sources and events without a complete payload. At the first payload that exceeds the destination's quota, or
// if the destination's filter has changed, it stops, and sets the result's Source.
func (c ReplayTo) apply(m *Machine) Result {
	to := m.directory.SourceByID(c.Destination)
	if to == nil || to.Tenant != c.Tenant || to.CallbackURL == "" {
		return Result{Outcome: NotFound}
	}
	if c.Filters != m.directory.FilterVersion(to) {
		return Result{Outcome: EventsChanged, Source: to}
	}
	r, level7 := Result{Outcome: EventsChanged}, m.directory.HasLevel(Level7)
	for _, id := range c.Events {
		e := m.events.find(c.Tenant, id)
		if e == nil || !e.hasFullPayload() {
			r.Gone++
			continue
		}
		if !m.directory.sharesSource(e, to) {
			continue
		}
		queued, full := c.deliver(m, e, to)
		if full {
			r.Source = to
			break
		}
		if queued {
			r.Count++
		}
		if queued && level7 {
			m.endAwaiting(c.Tenant, id)
			m.payForCopy(c.Tenant, id)
		}
	}
	if r.Count > 0 {
		m.warnOfShare(m.directory.Tenant(c.Tenant), to)
		m.warnOfStorage(m.directory.Tenant(c.Tenant), to)
		if !level7 {
			m.fitPlan(c.Tenant)
		}
	}
	return r
}

// deliver queues the webhook of e for a destination. It takes the payloads that it copies off c.PayloadBytes.
func (c *ReplayTo) deliver(m *Machine, e *Event, to *Source) (queued, full bool) {
	known := m.webhookAt(e, to)
	own := known.event
	if own == nil && known.remembered || own != nil && (own.Replay == c.Nonce || own.Erased()) {
		return false, false // an event that was removed while its id is remembered was delivered or ignored
	}
	if own == nil || !own.hasFullPayload() {
		if c.PayloadBytes -= int64(e.PayloadBytes()); c.PayloadBytes < 0 {
			return false, false
		}
		if !m.withinQuota(to, e.size()) {
			return false, true
		}
		readPayload(m.rows, e)
	}
	if own == nil {
		queued = m.copyEvent(e, to, &known, c.Nonce)
		return queued, !queued
	}
	if own.Unmatched() || !own.hasFullPayload() {
		ready := *own
		ready.Destination = m.directory.nameInEvents(to)
		if !own.hasFullPayload() {
			ready.Payload, ready.unreadBytes, ready.Form = e.Payload, 0, PayloadWhole
		}
		m.events.put(&ready, own)
	}
	return ReplayEvents{Tenant: c.Tenant, Events: []EventID{own.ID}, Nonce: c.Nonce}.apply(m).Count > 0, false
}

func (c ReplayTo) audit(before, _ *Directory, r *Result) subject {
	s := eventsSubject("event.replay", before.Tenant(c.Tenant), c.Events, r)
	s.changes = append(s.changes, AuditChange{Member: "destination", After: before.SourceByID(c.Destination).DestinationName()})
	return s
}

func (c ReplayTo) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay / 2 }
