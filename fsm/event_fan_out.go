package fsm

import (
	"cmp"
	"slices"
)

// noDestination is the Destination of an event that no destination took. It is no valid name.
const noDestination = "*"

// Unmatched reports whether an event is ignored because no destination took it.
func (e *Event) Unmatched() bool { return e.Destination == noDestination }

// Takers returns the destinations of a source that get an event. refused are the filters that refuse its payload. Without a
// CallbackURL, the first destination takes events only below Level6, and while it is alone.
func (d *Directory) Takers(source *Source, kind EventKind, refused []FilterID) []*Source {
	all := d.Destinations(source)
	needsURL := len(all) > 1 || d.HasLevel(Level6)
	return slices.DeleteFunc(all, func(s *Source) bool { return needsURL && s.CallbackURL == "" || !s.Takes(kind, refused) })
}

// matchedTypes remembers what Takers has returned for one directory. A provider has few types of events.
type matchedTypes struct {
	directory *Directory
	takers    map[matchedType][]*Source
}

type matchedType struct {
	source SourceID
	kind   EventKind
}

// maxMatchedTypes keeps matchedTypes below a megabyte.
const maxMatchedTypes = 1_024

// takers is Takers for commands. The caller must not change the slice.
func (m *Machine) takers(source *Source, kind EventKind, refused []FilterID) []*Source {
	takers := m.takersOfKind(source, kind)
	if len(refused) == 0 || kind.isTest() {
		return takers
	}
	return slices.DeleteFunc(slices.Clone(takers), func(s *Source) bool { return s.refuses(refused) })
}

func (m *Machine) takersOfKind(source *Source, kind EventKind) []*Source {
	known, key := &m.matched, matchedType{source.ID, kind}
	takers, ok := known.takers[key]
	if ok && known.directory == m.directory {
		return takers
	}
	if known.directory != m.directory || len(known.takers) == maxMatchedTypes {
		*known = matchedTypes{m.directory, make(map[matchedType][]*Source)}
	}
	takers = m.directory.Takers(source, kind, nil)
	known.takers[key] = takers
	return takers
}

// nameInEvents returns the Destination of the new events of s.
func (d *Directory) nameInEvents(s *Source) string {
	if s.Parent == "" && len(d.further[s.ID]) == 0 {
		return ""
	}
	return s.DestinationName()
}

// fanOut is what a webhook means to the destinations of its source.
type fanOut struct {
	missing []missingEvent
	// known says that a destination had the webhook before, so it was counted in usage. held says that it exceeded the plan then.
	known, held bool
	// noted says that a stored event has counted the webhook as its duplicate.
	noted  bool
	result Result
}

// missingEvent is an event that a destination does not have yet.
type missingEvent struct {
	event       *Event
	superseded  *Event // or nil
	distinction string // to remember with its id
}

// findMissing asks each destination whether it has a webhook, and counts the duplicate if any has. It asks also those that do not
// take the webhook, because they may have had other patterns.
func (m *Machine) findMissing(c *AcceptEvent, source *Source) (f fanOut) {
	takers := m.takers(source, c.kind(), c.Refused)
	var unmatched *Event
	var sentAgain, retried, erased bool
	for _, s := range m.directory.Destinations(source) {
		own, takes := *c, slices.Contains(takers, s)
		own.Source = s.ID
		own.ProviderID, own.Distinction = m.identity(&own)
		var remembered Record
		var superseded *Event
		if m.records.Get(m.dedupeKey(dedupeID(c.Tenant, s.ID, own.ProviderID)), m.clockMs, &remembered) {
			old := m.events.find(c.Tenant, rememberedID(&remembered))
			erased = erased || remembered.Status == statusErased
			if old != nil && old.Unmatched() && len(takers) > 0 && !erased {
				f.known, unmatched = true, old
			} else if takes && remembered.Status == statusForgotten && rememberedID(&remembered).Nonce != c.Nonce {
				if old == nil || old.BodyHash != c.BodyHash { // the whole event keeps its id, by which an erasure finds both
					m.leaveFormerID(&own, c)
				}
				f.missing = append(f.missing, m.resendOf(&own, s, old))
				continue
			} else if len(takers) == 0 && m.bringsPayloadBack(&own, old) && m.keepsUnmatched(old) {
				unmatched = cmp.Or(unmatched, old) // the new event takes over the record of the first destination
			} else if superseded = m.supersededBy(&own, old); superseded == nil || !takes {
				m.noteVersions(&own, &remembered)
				r, again := m.noteDuplicate(&own, &remembered, f.noted)
				f.noted = f.noted || r.Event != nil
				f.note(m.directory, r)
				f.known, f.held = true, f.held || old != nil && old.Status == EventHeld
				sentAgain, retried = true, retried || !again
				continue
			}
		}
		if takes {
			m.leaveFormerID(&own, c)
			f.missing = append(f.missing, missingEvent{m.newEvent(&own, s, m.directory.nameInEvents(s)), superseded, own.Distinction})
		}
	}
	if remembered, ok := m.rememberedByRemoved(*c, source); ok {
		erased = erased || remembered.Status == statusErased
		if !sentAgain {
			r, again := m.noteDuplicate(c, &remembered, false)
			f.note(m.directory, r)
			f.known, sentAgain, retried = true, true, !again
		}
	}
	if sentAgain && !retried {
		m.count(c.Tenant, MeterDuplicates, 1)
	}
	switch {
	case erased:
		f.missing = nil
	case len(takers) == 0 && !f.known:
		own := *c
		own.ProviderID, own.Distinction = m.identity(c)
		m.leaveFormerID(&own, c)
		f.missing = []missingEvent{{m.newEvent(&own, source, noDestination), unmatched, own.Distinction}}
	case unmatched != nil && len(f.missing) > 0 && f.missing[0].superseded == nil:
		f.missing[0].superseded = unmatched
	}
	return f
}

// rememberedByRemoved returns the record of a deleted destination that was done with a webhook.
func (m *Machine) rememberedByRemoved(c AcceptEvent, source *Source) (Record, bool) {
	for _, c.Source = range source.removed {
		id, _ := m.identity(&c)
		if v := m.View(dedupeID(c.Tenant, c.Source, id)); v.State == StateCompleted && v.Record.Status != statusForgotten {
			if old := m.events.find(c.Tenant, rememberedID(&v.Record)); old == nil || !old.owed() {
				return v.Record, true
			}
		}
	}
	return Record{}, false
}

// note keeps the result that the provider must hear of: a refusal, so that it sends the webhook again; otherwise an event that is on
// its way, one that is held, or a duplicate.
func (f *fanOut) note(d *Directory, r Result) {
	rank := func(r *Result) int {
		switch {
		case r.Outcome == 0:
			return 0
		case r.Outcome == EventDuplicate:
			return 1
		case r.Outcome != EventAccepted:
			return 4
		case r.Event.StatusIn(d) == EventHeld:
			return 2
		default:
			return 3
		}
	}
	if rank(&r) > rank(&f.result) {
		f.result = r
	}
}

// reroute gives an unmatched event, which is being replayed, to the destinations that take it by now. The first gets e itself, and
// the others get copies. It changes nothing and returns false if there is none, or if the tenant has no room for copies.
func (m *Machine) reroute(e *Event, refused []FilterID) bool {
	d, t := m.directory, m.directory.Tenant(e.Tenant)
	c := AcceptEvent{Tenant: e.Tenant, ProviderID: e.ProviderID, Distinction: m.View(dedupeID(e.Tenant, e.Source, e.ProviderID)).Fingerprint}
	var routed []Event
	for _, s := range m.takers(d.SourceByID(e.Source), e.Kind(), refused) {
		if s.ID != e.Source && d.HasLevel(Level6) {
			if known := m.webhookAt(e, s); known.event != nil || known.remembered { // a copy may have a shorter id than e
				continue
			}
		}
		c.Source = s.ID
		next := *e
		next.Source, next.Destination, next.ProviderID = s.ID, d.nameInEvents(s), m.distinctID(&c)
		if v := m.View(dedupeID(e.Tenant, s.ID, next.ProviderID)); v.State != StateCompleted || rememberedID(&v.Record) == e.ID {
			routed = append(routed, next)
		}
	}
	if len(routed) == 0 || len(routed) > 1 && m.backlogIsFull(t) {
		return false
	}
	m.forget(e)
	for i := range routed {
		next := &routed[i]
		if i > 0 {
			readPayload(m.rows, next)
			m.keepEvent(next)
		}
		id := dedupeID(e.Tenant, next.Source, next.ProviderID)
		m.remember(id, m.dedupeKey(id), next, c.Distinction, d.SourceByID(next.Source).DedupeWindowMs)
	}
	*e = routed[0]
	return true
}

// backlogIsFull reports whether a tenant has reached a limit that its unsettled events count against.
func (m *Machine) backlogIsFull(t *Tenant) bool {
	limits := m.directory.EventLimits(t)
	count, bytes := m.events.tenants[t.ID].unsettled()
	_, full := m.full(t)
	return full || count >= limits.Events || bytes >= limits.Bytes
}
