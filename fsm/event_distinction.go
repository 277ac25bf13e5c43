package fsm

import (
	"fmt"
	"strings"
)

// MaxDistinctionBytes limits AcceptEvent.Distinction.
const MaxDistinctionBytes = 64

// DistinctionSeparator joins the parts of a distinction from Level6 on. A stricter setting of a source appends parts, so two
// distinctions tell events apart only by the parts that both have.
const DistinctionSeparator = "."

// Repeats says how a provider repeats an event. Values other than RepeatsID need Level6, and are part of the log's format.
type Repeats uint8

const (
	// RepeatsID means that a retry has the same id and distinction.
	RepeatsID Repeats = iota
	// RepeatsBody means that a retry also has the same BodyHash. That decides if the id is remembered with fewer parts.
	RepeatsBody
	// RepeatsNever means that each request is a new event, and only the proposer retries it.
	RepeatsNever
)

// FormerID is what an event was known by before its source had a Dedupe setting, if that differs. It needs Level6.
type FormerID struct {
	ID          string // 0…MaxKeyBytes; "" for none
	Distinction string // 0…MaxDistinctionBytes
}

// proposerRetryMs is how long an event with RepeatsNever is remembered. Nodes give up a request much sooner.
const proposerRetryMs = 10 * 60_000

// RequiredLevel is the feature level that the command needs.
func (c AcceptEvent) RequiredLevel() uint32 {
	if c.APIVersion != "" {
		return Level8
	}
	if c.Filters != 0 {
		return Level7
	}
	if c.Routing != (Routing{}) || c.Repeats != RepeatsID || c.Former != (FormerID{}) || len(c.Refused) > 0 {
		return Level6
	}
	if c.Distinction != "" || len(c.Payload) > MaxEventPayloadBytes {
		return Level5
	}
	return 1
}

// windowMs is how long the event's id is remembered.
func (c *AcceptEvent) windowMs(source *Source) int64 {
	if c.Repeats == RepeatsNever {
		return min(source.DedupeWindowMs, proposerRetryMs)
	}
	return source.DedupeWindowMs
}

// longerID returns the provider's id with a suffix. The id is cut if both do not fit.
func (c *AcceptEvent) longerID(suffix string) string {
	fits := min(len(c.ProviderID), MaxKeyBytes-1-len(suffix))
	return strings.ToValidUTF8(c.ProviderID[:fits], "") + "/" + suffix
}

// identity returns the id under which an event is looked up and accepted, and the distinction to remember with that id. A former id
// that is still remembered wins, together with its own distinction, because a distinction is hashed with its id. From Level7 on, a
// remembered present id comes first, because a part of an older event may have arrived on its own since.
func (m *Machine) identity(c *AcceptEvent) (id, distinction string) {
	present := m.distinctID(c)
	if c.Former.ID != "" && c.Repeats != RepeatsNever &&
		(!m.directory.HasLevel(Level7) || m.View(dedupeID(c.Tenant, c.Source, present)).State != StateCompleted) {
		id = m.distinctID(&AcceptEvent{Tenant: c.Tenant, Source: c.Source, ProviderID: c.Former.ID, Distinction: c.Former.Distinction})
		if m.View(dedupeID(c.Tenant, c.Source, id)).State == StateCompleted {
			return id, c.Former.Distinction
		}
	}
	return present, c.Distinction
}

// leaveFormerID gives own, which is c for one destination, its present id before it becomes a new event. From Level7 on, the parts of an
// older event share its id as their former id. If the first part took that id over, the other parts would be its duplicates.
func (m *Machine) leaveFormerID(own, c *AcceptEvent) {
	if c.Former.ID != "" && m.directory.HasLevel(Level7) {
		own.ProviderID, own.Distinction = c.ProviderID, c.Distinction
		own.ProviderID = m.distinctID(own)
	}
}

// distinctID returns the id that tells an event from others of its ProviderID. The candidates are the provider's id, and that id
// with one part of the distinction more each. A candidate that remembers the same event wins, and otherwise the shortest free one.
// Longer ids are looked up first, because their records may outlast those of shorter ones.
func (m *Machine) distinctID(c *AcceptEvent) string {
	if c.Repeats == RepeatsNever {
		return c.longerID(fmt.Sprintf("%016x", c.Nonce))
	}
	if c.Distinction == "" {
		return c.ProviderID
	}
	free := c.longerID(c.Distinction)
	if m.View(dedupeID(c.Tenant, c.Source, free)).State == StateCompleted {
		return free
	}
	for parts := c.Distinction; parts != ""; {
		id, end := c.ProviderID, strings.LastIndex(parts, DistinctionSeparator)
		if end > 0 && m.directory.HasLevel(Level6) {
			parts = parts[:end]
			id = c.longerID(parts)
		} else {
			parts = ""
		}
		switch v := m.View(dedupeID(c.Tenant, c.Source, id)); {
		case v.State != StateCompleted && v.Fingerprint == "":
			free = id
		case m.remembersSame(c, &v.Record):
			return id
		}
	}
	return free
}

// remembersSame reports whether a record of the event's id is about that event.
func (m *Machine) remembersSame(c *AcceptEvent, remembered *Record) bool {
	own, other := c.Distinction, remembered.Fingerprint
	switch {
	case !m.directory.HasLevel(Level6):
		return other == "" || other == own
	case own == other || strings.HasPrefix(other, own+DistinctionSeparator):
		return true
	case other != "" && !strings.HasPrefix(own, other+DistinctionSeparator):
		return false
	case c.Repeats != RepeatsBody:
		return true
	}
	old := m.events.find(c.Tenant, rememberedID(remembered))
	return old == nil || old.BodyHash == c.BodyHash
}
