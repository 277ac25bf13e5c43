package fsm

import (
	"cmp"
	"encoding/binary"
	"strconv"
	"strings"
)

// A further destination is a Source with a Parent. So it has its own queue, share of the room and signing secret. The source itself
// is its first destination. All of this needs Level5.

// Limits of destinations.
const (
	MaxDestinations       = 10 // of a source, with the first
	MaxEventTypePatterns  = 50
	MaxHeaders            = 20
	MaxHeaderNameBytes    = 128
	MaxSealedHeadersBytes = 16 << 10
	MaxTimeoutMs          = 300_000
)

// DefaultDestination is the name of a source's first destination.
const DefaultDestination = "default"

// DestinationName returns the name that s has among the destinations of its source.
func (s *Source) DestinationName() string { return cmp.Or(s.Destination, DefaultDestination) }

// OriginID returns the public id of the source that receives the webhooks of s. Payloads are encrypted for that source.
func (s *Source) OriginID() string { return cmp.Or(s.Parent, s.PublicID) }

// Destinations returns the destinations of a source in order of creation, so the source itself comes first.
func (d *Directory) Destinations(source *Source) []*Source {
	further := d.further[source.ID]
	return append(append(make([]*Source, 0, 1+len(further)), source), further...)
}

// indexDestinations follows a change of s, which may have been removed. The directory must not be visible to readers yet.
func (d *Directory) indexDestinations(s *Source) {
	parent := d.Source(s.Tenant, s.OriginID())
	if parent == nil {
		delete(d.further, s.ID)
		return
	}
	var further []*Source
	for _, other := range d.sourcesByTenant[s.Tenant] {
		if other.Parent == parent.PublicID {
			further = append(further, other)
		}
	}
	if delete(d.further, parent.ID); len(further) > 0 {
		d.further[parent.ID] = further
	}
}

// Destination returns the destination of a source with that name, or nil.
func (d *Directory) Destination(source *Source, name string) *Source {
	for _, s := range d.Destinations(source) {
		if s.DestinationName() == name {
			return s
		}
	}
	return nil
}

// refuseDestination is refuseSource for a further destination.
func (d *Directory) refuseDestination(s *Source) Result {
	switch parent := d.Source(s.Tenant, s.Parent); {
	case parent == nil || parent.Parent != "":
		return Result{Outcome: NotFound}
	case parent.Provider == OwnProvider || d.Destination(parent, s.Destination) != nil:
		return Result{Outcome: Conflict}
	case len(d.Destinations(parent)) >= MaxDestinations:
		return Result{Outcome: LimitReached, Limit: MaxDestinations}
	}
	return Result{}
}

// inherit sets the fields that a further destination shares with its source.
func (s *Source) inherit(parent *Source) {
	s.Provider, s.Name, s.Raw, s.DedupeWindowMs = parent.Provider, parent.Name, parent.Raw, parent.DedupeWindowMs
}

// passOn updates the further destinations of a source that was changed. With all, they are disabled or enabled with it.
func (m *Machine) passOn(d *Directory, source *Source, all bool) {
	for _, old := range d.Destinations(source)[1:] {
		s := *old
		s.inherit(source)
		if all && s.Disabled != source.Disabled {
			s.Disabled, s.DisabledReason = source.Disabled, ""
		}
		if s.Raw != old.Raw || s.DedupeWindowMs != old.DedupeWindowMs || s.Disabled != old.Disabled {
			m.assignSource(d, &s, old)
			d.setSource(&s)
			m.noteOverlap(&s, old)
		}
	}
}

// auditKind begins the actions about s in the audit log.
func (s *Source) auditKind() string {
	if s.Parent != "" {
		return "destination"
	}
	return "source"
}

// MatchesPattern compares a text with a pattern in which * stands for any characters, or none.
func MatchesPattern(pattern, text string) bool {
	part, pattern, star := strings.Cut(pattern, "*")
	if !star {
		return text == part
	}
	text, ok := strings.CutPrefix(text, part)
	for ok {
		if part, pattern, star = strings.Cut(pattern, "*"); !star {
			return strings.HasSuffix(text, part)
		}
		_, text, ok = strings.Cut(text, part)
	}
	return false
}

// needsLevel5 reports whether a source has any of the fields that appendDestination encodes.
func (s *Source) needsLevel5() bool {
	return s.Parent != "" || s.Destination != "" || len(s.EventTypes) > 0 || len(s.HeaderNames) > 0 || len(s.Headers) > 0 || s.TimeoutMs != 0
}

// appendDestination encodes the fields that Level5 adds to a source.
func appendDestination(b []byte, s *Source) []byte {
	b = appendString(appendString(b, s.Parent), s.Destination)
	for _, list := range [][]string{s.EventTypes, s.HeaderNames} {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, text := range list {
			b = appendString(b, text)
		}
	}
	return binary.AppendVarint(appendString(b, s.Headers), s.TimeoutMs)
}

func (d *decoder) destination(s *Source) {
	s.Parent = d.string(0, MaxNameBytes, "parent")
	s.Destination = d.string(0, MaxSlugBytes, "destination")
	for range d.length(MaxEventTypePatterns, "event types") {
		s.EventTypes = append(s.EventTypes, d.string(1, MaxEventTypeBytes, "event type"))
	}
	for range d.length(MaxHeaders, "header names") {
		s.HeaderNames = append(s.HeaderNames, d.string(1, MaxHeaderNameBytes, "header name"))
	}
	s.Headers = d.kept(0, MaxSealedHeadersBytes, "headers")
	s.TimeoutMs = d.integer(0, MaxTimeoutMs, "timeout")
	if (s.Parent == "") != (s.Destination == "") || s.Parent != "" && len(s.Secrets) > 0 {
		d.fail("destination")
	}
}

// destinationFields are empty for a source without the fields of Level5, so that its audit entries are those of every release.
func destinationFields(s *Source) []field {
	timeout := ""
	if s.TimeoutMs != 0 {
		timeout = strconv.FormatInt(s.TimeoutMs, 10)
	}
	return []field{{"source", s.Parent}, {"destination", s.Destination}, {"eventTypes", shortText(strings.Join(s.EventTypes, " "))},
		{"headerNames", shortText(strings.Join(s.HeaderNames, " "))}, {"headers", sealedText(s.Headers)}, {"timeoutMs", timeout}}
}
