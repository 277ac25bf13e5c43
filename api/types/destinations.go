package types

// Destination is where a source's events are delivered. Each has its own retries, breaker and signing secret.
type Destination struct {
	// Name identifies the destination in paths. The first is called default: it is the source's own callbackUrl and settings.
	Name string `json:"name"`
	// CallbackURL gets the events. Only the first destination can be without one.
	CallbackURL string `json:"callbackUrl"`
	// EventTypes are the patterns of the types that the destination gets. An empty list takes all.
	EventTypes []string `json:"eventTypes"`
	// Filter has JSON Pointers into the payload, each with the values that it may have.
	Filter map[string][]string `json:"filter,omitzero"`
	// HeaderNames are the names of the headers that each attempt has. Their values are never shown.
	HeaderNames []string `json:"headerNames,omitzero"`
	// ClearedHeaders are the names of the headers that this request removed, because callbackUrl names another server.
	ClearedHeaders []string `json:"clearedHeaders,omitzero"`
	// TimeoutSeconds is how long an attempt may take, unless that is the default.
	TimeoutSeconds int64 `json:"timeoutSeconds,omitzero"`
	// Enabled is false while the destination's events are held.
	Enabled bool `json:"enabled"`
	// DisabledReason is why the cluster disabled the destination, such as 410 Gone.
	DisabledReason string `json:"disabledReason,omitzero"`
	// DisabledAt is since when the destination is disabled.
	DisabledAt Time `json:"disabledAt,omitzero"`
	// RetryDelaysSeconds are the delays before the second and later attempts. An empty list is the default schedule.
	RetryDelaysSeconds []int64 `json:"retryDelaysSeconds"`
	// MaxConcurrency is how many attempts may be under way at the same time. 0 is the default.
	MaxConcurrency int64 `json:"maxConcurrency"`
	// MaxPerSecond is how many attempts may begin per second. 0 is the default.
	MaxPerSecond int64 `json:"maxPerSecond"`
	// SigningSecretCreatedAt is when the present signing secret was made.
	SigningSecretCreatedAt Time `json:"signingSecretCreatedAt,omitzero"`
	// PreviousSigningSecretEndsAt is until when deliveries are signed with the previous signing secret, too.
	PreviousSigningSecretEndsAt Time `json:"previousSigningSecretEndsAt,omitzero"`
	// CreatedAt is when the destination was created.
	CreatedAt Time `json:"createdAt"`
	// UpdatedAt is when the destination was changed last.
	UpdatedAt Time `json:"updatedAt"`
	// Delivery is what the leader has seen of the deliveries since it leads.
	Delivery SourceDelivery `json:"delivery"`
	// Room is what is left for undelivered events.
	Room *SourceRoom `json:"room,omitzero"`
	// Histogram has the destination's part of its source's histogram, if a request for the source asks for buckets.
	Histogram *EventHistogram `json:"histogram,omitzero"`
	// SigningSecret signs the deliveries. Only the response to the request that made it has it.
	SigningSecret string `json:"signingSecret,omitzero"`
}

// DestinationList has the destinations of a source.
type DestinationList struct {
	// Destinations are in the order of their creation, so default is the first.
	Destinations []Destination `json:"destinations"`
}

// NewDestination adds a destination to a source. It needs a callbackUrl.
type NewDestination struct {
	// Name tells the destinations of a source apart.
	Name string `json:"name" required:"true" format:"slug"`
	DestinationSettings
}

// DestinationChange changes a destination. A field that is absent keeps its value.
type DestinationChange struct {
	_ struct{} `refuse:"name cannot be changed"`

	DestinationSettings
}

// DestinationSettings are the fields of a destination that can be changed.
type DestinationSettings struct {
	_ struct{} `refuse:"raw is a setting of the source, for all its destinations"`
	_ struct{} `refuse:"orderBy is a setting of the source, for all its destinations"`
	_ struct{} `refuse:"dedupe is a setting of the source, for all its destinations"`
	_ struct{} `refuse:"dedupeWindowSeconds is a setting of the source, for all its destinations"`

	// CallbackURL gets the events.
	CallbackURL *string `json:"callbackUrl,omitzero" format:"url"`
	// EventTypes are patterns such as invoice.*, for an event's type, providerRawType or fineType. An empty list takes all, which is the default.
	EventTypes []string `json:"eventTypes,omitzero" maxItems:"50" minBytes:"1" maxBytes:"256"`
	// Filter has up to 8 JSON Pointers into the payload, each with up to 20 values or patterns. The destination gets an event only if all
	// pointers match. An empty object removes the filter.
	Filter map[string][]string `json:"filter,omitzero" maxItems:"20" maxBytes:"256"`
	// Headers replace all headers that the destination had. They are stored encrypted, and cleared when callbackUrl
	// gets another host or port, or loses https.
	Headers map[string]string `json:"headers,omitzero" maxItems:"20" maxBytes:"4096"`
	// TimeoutSeconds is how long an attempt may take. 0 restores the default of 15.
	TimeoutSeconds *int64 `json:"timeoutSeconds,omitzero" maximum:"300"`
	// Enabled is true by default. If it is false, the destination's events are held.
	Enabled *bool `json:"enabled,omitzero"`
	// RetryDelaysSeconds are the delays before the second and later attempts. An empty list restores the default schedule.
	RetryDelaysSeconds []int64 `json:"retryDelaysSeconds,omitzero" maxItems:"20" maximum:"604800"`
	// MaxConcurrency is how many attempts may be under way at the same time. 0 restores the default.
	MaxConcurrency *int64 `json:"maxConcurrency,omitzero" maximum:"100"`
	// MaxPerSecond is how many attempts may begin per second. 0 restores the default.
	MaxPerSecond *int64 `json:"maxPerSecond,omitzero" maximum:"10000"`
}

// DestinationRemoval says how to delete a destination.
type DestinationRemoval struct {
	// Force ignores the destination's undelivered events, which would otherwise prevent the deletion. It needs feature level 7.
	Force bool `json:"force,omitzero"`
}
