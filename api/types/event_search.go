package types

// EventSearch looks for a text in the stored payloads of events. Its filters select the events, and the newest events are
// searched first.
type EventSearch struct {
	// PayloadContains is the text to find, such as order-48200. The search is case-sensitive. It skips sensitive values that
	// are masked.
	PayloadContains string `json:"payloadContains" required:"true" minBytes:"1" maxBytes:"512"`
	// Header is the name of a header, such as X-Shopify-Shop-Domain. The text is then searched in that header instead of the
	// payload. It needs feature level 9.
	Header string `json:"header,omitzero" minBytes:"1" maxBytes:"256"`
	EventFilter
	// Status selects events with this status, as in a list of events.
	Status string `json:"status,omitzero" enum:"queued,processed,delivery_failed,held,ignored,cached,payload_mismatch,unmatched"`
	// Raw includes sensitive values in the search. It has an effect only if the admin sends the request, or if the tenant's
	// payload policy is raw_debug_window.
	Raw bool `json:"raw,omitzero"`
	// Limit is the largest number of events on the page. The default is 50.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"500"`
	// Cursor is the NextCursor of the previous page. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
}

// FoundEvents is a page of a search in payloads. Its counts cover only this page.
type FoundEvents struct {
	// Events are the events whose payload contains the text, the newest first.
	Events []Event `json:"events"`
	// Searched is the number of payloads that were searched.
	Searched int64 `json:"searched"`
	// WithoutPayload is the number of events that were not searched, because their payload is not stored.
	WithoutPayload int64 `json:"withoutPayload"`
	// Unreadable is the number of events whose stored payload could not be searched. The field Note says why.
	Unreadable int64 `json:"unreadable"`
	// Masked says that sensitive values were not searched.
	Masked bool `json:"masked"`
	// SearchedBackTo says how far back in time this page has searched. It is the arrival time of the oldest event that was
	// examined.
	SearchedBackTo Time `json:"searchedBackTo,omitzero"`
	// NextCursor selects the next page, which may be empty. It is absent on the last page.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why a payload could not be searched, or that the provider, source or destination does not exist.
	Note string `json:"note,omitzero"`
}
