package types

import "github.com/syllecta/syllecta/internal/fields"

// AsSource presents the destination as a source that has only this destination. A program can then show sources and
// destinations with the same code. The source's field Intake, which describes received webhooks, stays empty.
func (d *Destination) AsSource() *Source {
	source := fields.CopyAs[Source](d)
	// Clear the fields that mean something else in a Source. There, Name is the name of the source, and ClearedHeaders
	// reports a change of the source.
	source.Name = ""
	source.ClearedHeaders = nil
	return &source
}

// OfDestination returns the part of the settings that belongs to a destination, rather than to the whole source.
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

// Held returns how many of the events that [Source.Queued] counts have the status `held`.
func (s *Source) Held() (n int64) {
	if len(s.Destinations) == 0 && s.Delivery.Held {
		return s.Delivery.Queued
	}
	for i := range s.Destinations {
		if d := &s.Destinations[i].Delivery; d.Held {
			n += d.Queued
		}
	}
	return n
}

// Failed returns the number of dead letters of all destinations of the source.
func (s *Source) Failed() (n int64) {
	if len(s.Destinations) == 0 {
		return s.Delivery.Failed
	}
	for i := range s.Destinations {
		n += s.Destinations[i].Delivery.Failed
	}
	return n
}

// DisabledDestinations returns the names of the entries of Destinations that are disabled.
func (s *Source) DisabledDestinations() (names []string) {
	for i := range s.Destinations {
		if d := &s.Destinations[i]; !d.Enabled {
			names = append(names, d.Name)
		}
	}
	return names
}

// ListenerText says for people whether a listener is connected, in place of the URL of a destination that is made for listeners.
func (d *SourceDelivery) ListenerText() string {
	if d.ListenerConnected {
		return "listener (connected)"
	}
	return "listener (not connected)"
}
