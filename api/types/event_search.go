package types

// EventSearch looks for a text in the kept payloads of the events that its filters select, the newest first.
type EventSearch struct {
	// PayloadContains is the text, such as order-48200. Upper and lower case differ. Masked values are not searched.
	PayloadContains string `json:"payloadContains" required:"true" minBytes:"1" maxBytes:"512"`
	EventFilter
	// Status selects events with this status, as in a list of events.
	Status string `json:"status,omitzero" enum:"queued,processed,delivery_failed,held,ignored,cached,payload_mismatch,unmatched"`
	// Raw searches sensitive values, too, for the admin or if the tenant's payload policy is raw_debug_window.
	Raw bool `json:"raw,omitzero"`
	// Limit is the largest number of events. The default is 50.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"500"`
	// Cursor is the NextCursor of the page before. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
}

// FoundEvents is a page of a search in payloads. Its numbers are those of this page.
type FoundEvents struct {
	// Events are those whose payload has the text, the newest first.
	Events []Event `json:"events"`
	// Searched is the number of payloads that were searched.
	Searched int64 `json:"searched"`
	// WithoutPayload is the number of events that were not searched, because no payload is kept.
	WithoutPayload int64 `json:"withoutPayload"`
	// Unreadable is the number of events whose payload is kept and could not be searched. Note says why.
	Unreadable int64 `json:"unreadable"`
	// Masked says that sensitive values were not searched.
	Masked bool `json:"masked"`
	// SearchedBackTo is when the last event that this page has looked at was received.
	SearchedBackTo Time `json:"searchedBackTo,omitzero"`
	// NextCursor selects the next page, which may be empty. The last page has none.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why a payload could not be searched, or that the provider, source or destination does not exist.
	Note string `json:"note,omitzero"`
}
