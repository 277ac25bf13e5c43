package fsm

import (
	"encoding/binary"
	"strings"

	"github.com/syllecta/syllecta/fsm/store"
)

// Erased reports whether an event's contents were removed by EraseEvents. Nothing gives such an event a payload again.
func (e *Event) Erased() bool { return e.past == pastErased }

// erase removes the contents of an event, and reports whether it was not erased before. A settled event refuses every ReportAttempt,
// so an attempt that is under way cannot store a payload or an answer.
func (m *Machine) erase(e *Event) bool {
	if e.Erased() {
		return false
	}
	e.dropPayload()
	e.Detail, e.OrderKey, e.Forgotten, e.past = "", 0, false, pastErased
	if e.Status.Settled() {
		m.scheduleSweep(e)
	} else {
		m.end(e, EventIgnored)
	}
	// The record has the mark, too, because the event may be evicted before its dedupe window ends.
	id := dedupeID(e.Tenant, e.Source, e.ProviderID)
	if v := m.View(id); v.State == StateCompleted && rememberedID(&v.Record) == e.ID {
		m.forget(e)
		m.rememberAs(statusErased, id, m.dedupeKey(id), e, v.Fingerprint, v.ChangesAtMs-m.clockMs)
	}
	return true
}

// copiesOf returns the other events of the same webhook, also those of deleted destinations. An id may appear twice.
func (m *Machine) copiesOf(e *Event) (ids []EventID) {
	var windowMs int64
	if origin := m.directory.Origin(e); origin != nil {
		windowMs = origin.DedupeWindowMs
		for _, s := range m.directory.Destinations(origin) {
			if other := m.webhookAt(e, s).event; other != nil && other.ID != e.ID {
				ids = append(ids, other.ID)
			}
		}
	}
	// search reads the last keys of a range of the providers' ids, and reports whether those were all.
	search := func(from, to []byte) (all bool) {
		var seqs []uint64
		m.rows.Scan(from, to, true, func(key, _ []byte) bool {
			seqs = append(seqs, binary.BigEndian.Uint64(key[len(key)-8:]))
			return len(seqs) < maxSiblingsRead
		})
		for _, seq := range seqs {
			if seq == e.ID.Seq {
				continue
			}
			if other := eventAt(m.rows, e.Tenant, seq); other != nil && sameWebhook(e, other, windowMs) {
				ids = append(ids, other.ID)
			}
		}
		return len(seqs) < maxSiblingsRead
	}
	// distinctID may have given a copy a longer or a shorter id.
	longer := providerIDsFrom(e.Tenant, e.ProviderID+"/")
	search(longer, store.PrefixEnd(longer))
	names := []string{e.ProviderID}
	if slash := strings.LastIndexByte(e.ProviderID, '/'); slash > 0 {
		names = append(names, e.ProviderID[:slash])
	}
	for _, name := range names {
		// Later copies are among the newest events, and those of the same request are next to e.
		first := providerIDsFrom(e.Tenant, name+"\x00")
		if !search(first, store.PrefixEnd(first)) {
			search(first, binary.BigEndian.AppendUint64(first[:len(first):len(first)], e.ID.Seq+MaxDestinations))
		}
	}
	return ids
}

// sameWebhook reports whether two events with related ids hold the same webhook. An equal id is not enough, because a provider may
// use an id again after the dedupe window. Within that window, only a resend gives one destination a second event of an id.
func sameWebhook(a, b *Event, windowMs int64) bool {
	switch {
	case a.Provider != b.Provider || a.SourceName != b.SourceName:
		return false
	case a.ProviderID != b.ProviderID:
		return a.ID.Nonce == b.ID.Nonce && a.BodyHash == b.BodyHash
	case a.BodyHash == b.BodyHash:
		return true
	default:
		apartMs := max(a.ReceivedAtMs-b.ReceivedAtMs, b.ReceivedAtMs-a.ReceivedAtMs)
		return a.Source == b.Source && (apartMs < windowMs || a.Forgotten && b.Resent || a.Resent && b.Forgotten)
	}
}
