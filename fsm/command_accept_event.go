package fsm

import (
	"encoding/binary"
	"slices"
	"strings"
)

// AcceptEvent accepts a verified event, unless it was accepted before.
type AcceptEvent struct {
	Tenant       TenantID
	Source       SourceID
	Nonce        uint64 // drawn by the proposer, not 0, the same in a retry; becomes a part of the event's id
	ProviderID   string // 1…MaxKeyBytes
	RawType      string // 0…MaxEventTypeBytes
	Type         string // 0…MaxEventTypeBytes
	OccurredAtMs int64
	Synthetic    bool
	BodyHash     [16]byte
	Payload      []byte // encrypted; 0…MaxEventPayloadBytes, or MaxLargeEventPayloadBytes with Level5
	// Distinction tells events with the same ProviderID apart, see distinctID. 0…MaxDistinctionBytes; needs Level5.
	Distinction string
}

func (AcceptEvent) commandType() CommandType { return TypeAcceptEvent }

func (c AcceptEvent) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	b = binary.AppendUvarint(b, uint64(c.Source))
	b = binary.AppendUvarint(b, c.Nonce)
	for _, text := range []string{c.ProviderID, c.RawType, c.Type} {
		b = appendString(b, text)
	}
	b = binary.AppendVarint(b, c.OccurredAtMs)
	b = appendBool(b, c.Synthetic)
	b = append(b, c.BodyHash[:]...)
	b = appendString(b, c.Payload)
	if c.RequiredLevel() >= Level5 {
		b = appendString(b, c.Distinction)
	}
	return b
}

func decodeAcceptEvent(d *decoder) Command {
	c := AcceptEvent{
		Tenant:       d.tenant(),
		Source:       d.sourceID(),
		Nonce:        d.uvarint("nonce"),
		ProviderID:   d.string(1, MaxKeyBytes, "event id"),
		RawType:      d.string(0, MaxEventTypeBytes, "raw type"),
		Type:         d.string(0, MaxEventTypeBytes, "type"),
		OccurredAtMs: d.integer(-maxInstantMs, maxInstantMs, "occurred"),
		Synthetic:    d.bool("synthetic"),
		BodyHash:     d.bodyHash(),
		Payload:      d.kept(0, MaxLargeEventPayloadBytes, "payload"),
	}
	if d.version >= Level5 {
		c.Distinction = d.string(0, MaxDistinctionBytes, "distinction")
	}
	if (d.version >= Level5) != (c.RequiredLevel() >= Level5) {
		d.fail("payload or distinction for this version")
	}
	if c.Nonce == 0 || c.Source == 0 {
		d.fail("nonce or source")
	}
	return c
}

// apply accepts an event, unless it was accepted before. A completed record remembers the event's id for the source's
// dedupe window.
func (c AcceptEvent) apply(m *Machine) Result {
	d := m.directory
	t, source := d.Tenant(c.Tenant), d.SourceByID(c.Source)
	if t == nil || source == nil || source.Tenant != c.Tenant {
		return Result{Outcome: NotFound}
	}
	c.ProviderID = m.distinctID(&c)
	id := dedupeID(c.Tenant, c.Source, c.ProviderID)
	m.keyBuf = appendStoreKey(m.keyBuf[:0], id)
	key := m.hasher.Key(m.keyBuf)
	var remembered Record
	var superseded *Event
	if m.records.Get(key, m.clockMs, &remembered) {
		if superseded = m.supersededBy(&c, &remembered); superseded == nil {
			return m.countDuplicate(&c, &remembered)
		}
	}
	e := m.newEvent(&c, source)
	if r := m.queueEvent(t, e); r.Outcome != 0 {
		return r
	}
	if superseded != nil {
		m.supersede(superseded)
	}
	m.keepEvent(e)
	m.inflows.note(e, m.clockMs)
	m.remember(id, key, e, c.Distinction, source.DedupeWindowMs)
	m.count(c.Tenant, MeterEvents, 1)
	m.warnOfEvents(t)
	m.warnOfShare(t, source)
	m.warnOfStorage(t)
	m.fitPlan(c.Tenant)
	return Result{Outcome: EventAccepted, Event: e}
}

// newEvent returns the event that a command describes. Its Seq is not set yet.
func (m *Machine) newEvent(c *AcceptEvent, source *Source) *Event {
	return &Event{
		ID: EventID{Nonce: c.Nonce}, Tenant: c.Tenant, Source: c.Source, Provider: source.Provider, SourceName: source.Name,
		ProviderID: c.ProviderID, RawType: c.RawType, Type: c.Type, OccurredAtMs: c.OccurredAtMs, ReceivedAtMs: m.wallMs(),
		Synthetic: c.Synthetic, BodyHash: c.BodyHash, Status: EventQueued, Payload: c.Payload, Form: payloadForm(c.Payload),
		NextAtMs: m.clockMs,
	}
}

func payloadForm(payload []byte) PayloadForm {
	if len(payload) == 0 {
		return PayloadNone
	}
	return PayloadWhole
}

// queueEvent decides whether a new event is queued, held or ignored. If it is refused instead, the Outcome says why;
// otherwise that is 0.
func (m *Machine) queueEvent(t *Tenant, e *Event) Result {
	source := m.directory.SourceByID(e.Source)
	switch plan := m.directory.PlanOf(t); {
	case t.Suspended:
		e.dropPayload()
		m.end(e, EventIgnored)
	case plan.MonthlyEvents > 0 && m.monthlyEvents(t.ID) >= plan.MonthlyEvents:
		if !plan.HoldEvents {
			m.count(t.ID, MeterRejected, 1)
			m.usage.at(m.wallMs())
			return Result{Outcome: UsageLimitExceeded, Limit: plan.MonthlyEvents, ResetAtMs: m.usage.endMs}
		}
		m.end(e, EventHeld)
	case source.CallbackURL == "":
		m.ignore(e)
	}
	if e.Status == EventIgnored {
		m.notePast(e, pastSkipped)
	}
	r := m.admitEvent(t, e)
	if r.Outcome != 0 {
		m.count(t.ID, MeterRejected, 1)
	}
	return r
}

// countDuplicate records that the provider sent an event again. If only the proposer retried its command, nothing
// changes and the result is the same as before.
func (m *Machine) countDuplicate(c *AcceptEvent, remembered *Record) Result {
	id, _ := ParseEventID(strings.Trim(string(remembered.Body), `"`)) // as written by remember
	old := m.events.get(c.Tenant, id)
	switch {
	case old != nil && id.Nonce == c.Nonce:
		return Result{Outcome: EventAccepted, Event: old}
	case old != nil && slices.Contains(old.duplicateNonces, c.Nonce):
		return Result{Outcome: EventDuplicate, Event: old}
	}
	m.count(c.Tenant, MeterDuplicates, 1)
	if old == nil {
		return Result{Outcome: EventDuplicate}
	}
	e := *old
	e.Duplicates++
	e.Mismatch = e.Mismatch || e.BodyHash != c.BodyHash
	e.KeptDuplicates = appendNewest(old.KeptDuplicates, m.wallMs(), MaxKeptDuplicates)
	e.duplicateNonces = appendNewest(old.duplicateNonces, c.Nonce, MaxKeptDuplicates)
	m.events.put(&e, old)
	return Result{Outcome: EventDuplicate, Event: &e}
}
