package fsm

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
)

// A filter selects events by their payload, but the state machine cannot decrypt a payload. So the node that proposes a
// command (the proposer) evaluates the filters, and lists in the command the filters that refuse the event. Filters need
// feature level 6.
//
// A filter may be added or changed after the command is proposed and before it is applied. The proposer has not evaluated
// that filter, so the list may be wrong. So from level 7 on, the command also carries the FilterVersion that the proposer saw.
// If that version is outdated when the command is applied, the state machine passes the command's events to no destination.

// Limits of filters.
const (
	MaxFilterFields     = 8
	MaxFilterValues     = 20 // of one field
	MaxFilterValueBytes = 256
	MaxPointerBytes     = 256
)

// FilterID identifies the content of a filter: equal filters have the same id, and different filters have different ids. The
// proposer computes it. It is 0 for no filter.
type FilterID uint64

// Filter selects the events of a destination by their payloads. All fields must match.
type Filter struct {
	ID     FilterID
	Fields []FieldFilter // at most MaxFilterFields
}

// FieldFilter lists the values that a field of the payload may have.
type FieldFilter struct {
	Pointer string   // a JSON Pointer, 1…MaxPointerBytes
	Values  []string // at most MaxFilterValues patterns of 0…MaxFilterValueBytes
}

// refuses reports whether the destination's current filter is in the list `refused`, in which the proposer names the filters
// that refuse an event.
func (s *Source) refuses(refused []FilterID) bool {
	return s.Filter.ID != 0 && slices.Contains(refused, s.Filter.ID)
}

// FilterVersion returns a number that changes whenever a filter of the given destinations is added, changed or removed. It
// is 0 if they have no filter, and always 0 below feature level 7.
func (d *Directory) FilterVersion(destinations ...*Source) (version uint64) {
	if d.HasLevel(Level7) {
		for _, s := range destinations {
			version += uint64(s.Filter.ID) * (2*s.Revision + 1) // multiplying by an odd number loses no bit of the id
		}
	}
	return version
}

// appendFilterVersion appends a FilterVersion as the last field of a command. It appends nothing for 0, so that only a
// command with a FilterVersion needs Level7.
func appendFilterVersion(b []byte, version uint64) []byte {
	if version == 0 {
		return b
	}
	return binary.AppendUvarint(b, version)
}

func (d *decoder) filterVersion() (version uint64) {
	if d.version >= Level7 {
		version = d.uvarint("filters")
		if version == 0 {
			d.fail("no field for this version")
		}
	}
	return version
}

// hasRouting reports whether a source has any of the fields that appendSourceRouting encodes.
func (s *Source) hasRouting() bool {
	return s.Filter.ID != 0 || len(s.Filter.Fields) > 0 || s.OrderBy != ""
}

func appendSourceRouting(b []byte, s *Source) []byte {
	b = binary.AppendUvarint(b, uint64(s.Filter.ID))
	b = binary.AppendUvarint(b, uint64(len(s.Filter.Fields)))
	for _, f := range s.Filter.Fields {
		b = binary.AppendUvarint(appendString(b, f.Pointer), uint64(len(f.Values)))
		for _, value := range f.Values {
			b = appendString(b, value)
		}
	}
	return appendString(b, s.OrderBy)
}

func (d *decoder) sourceRouting(s *Source) {
	s.Filter.ID = FilterID(d.uvarint("filter"))
	for range d.length(MaxFilterFields, "fields of the filter") {
		f := FieldFilter{Pointer: d.string(1, MaxPointerBytes, "pointer")}
		for range d.length(MaxFilterValues, "values of the filter") {
			f.Values = append(f.Values, d.string(0, MaxFilterValueBytes, "value of the filter"))
		}
		s.Filter.Fields = append(s.Filter.Fields, f)
	}
	s.OrderBy = d.string(0, MaxPointerBytes, "order pointer")
	if (s.Filter.ID == 0) != (len(s.Filter.Fields) == 0) {
		d.fail("filter")
	}
}

func appendRefused(b []byte, refused []FilterID) []byte {
	b = binary.AppendUvarint(b, uint64(len(refused)))
	for _, id := range refused {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return b
}

func (d *decoder) refused() (refused []FilterID) {
	for range d.length(MaxDestinations, "refusing filters") {
		refused = append(refused, FilterID(d.uvarint("refusing filter")))
	}
	return refused
}

// routingFields returns the filter and the order key as fields for the audit log. An audit entry lists only the fields that
// have changed. Both fields are empty for a source without these settings, so such a source gets the same audit entries as
// in releases that lack the settings.
//
// The log gets the filter's id instead of the values that the filter matches, because those values may be personal data.
func routingFields(s *Source) []field {
	var words []string
	if s.Filter.ID != 0 {
		words = append(words, strconv.FormatUint(uint64(s.Filter.ID), 16))
	}
	for _, f := range s.Filter.Fields {
		words = append(words, f.Pointer)
	}
	return []field{{"filter", shortText(strings.Join(words, " "))}, {"orderBy", shortText(s.OrderBy)}}
}
