package types

// AsSource returns a source that has only this destination, and no intake. So a program can show both by the same code.
func (d *Destination) AsSource() *Source {
	return &Source{
		CallbackURL: d.CallbackURL, EventTypes: d.EventTypes, HeaderNames: d.HeaderNames, TimeoutSeconds: d.TimeoutSeconds,
		Enabled: d.Enabled, DisabledReason: d.DisabledReason, DisabledAt: d.DisabledAt,
		RetryDelaysSeconds: d.RetryDelaysSeconds, MaxConcurrency: d.MaxConcurrency, MaxPerSecond: d.MaxPerSecond,
		SigningSecret: d.SigningSecret, SigningSecretCreatedAt: d.SigningSecretCreatedAt,
		PreviousSigningSecretEndsAt: d.PreviousSigningSecretEndsAt,
		CreatedAt:                   d.CreatedAt, UpdatedAt: d.UpdatedAt, Delivery: d.Delivery, Room: d.Room, Filter: d.Filter, Histogram: d.Histogram,
	}
}

// OfDestination returns those settings that each destination has for itself.
func (s *SourceSettings) OfDestination() DestinationSettings {
	return DestinationSettings{
		CallbackURL: s.CallbackURL, EventTypes: s.EventTypes, Headers: s.Headers, TimeoutSeconds: s.TimeoutSeconds, Enabled: s.Enabled,
		RetryDelaysSeconds: s.RetryDelaysSeconds, MaxConcurrency: s.MaxConcurrency, MaxPerSecond: s.MaxPerSecond, Filter: s.Filter,
	}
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
