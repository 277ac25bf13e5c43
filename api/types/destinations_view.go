package types

import "github.com/syllecta/syllecta/internal/fields"

// AsSource returns a source that has only this destination, and no intake. A program can thus show sources and destinations with the
// same code.
func (d *Destination) AsSource() *Source {
	source := fields.CopyAs[Source](d)
	// These fields would describe the source itself, and a change of it.
	source.Name = ""
	source.ClearedHeaders = nil
	return &source
}

// OfDestination returns the settings that each destination has for itself.
func (s *SourceSettings) OfDestination() DestinationSettings {
	return fields.CopyAs[DestinationSettings](s)
}

// Queued returns the number of events that wait for any destination of the source.
func (s *Source) Queued() (n int64) {
	if len(s.Destinations) == 0 {
		return s.Delivery.Queued
	}
	for i := range s.Destinations {
		n += s.Destinations[i].Delivery.Queued
	}
	return n
}

// DisabledDestinations returns the names of the disabled ones among Destinations.
func (s *Source) DisabledDestinations() (names []string) {
	for i := range s.Destinations {
		if d := &s.Destinations[i]; !d.Enabled {
			names = append(names, d.Name)
		}
	}
	return names
}
