package types

// WebhookQuery says which source a webhook is for. Providers may send parameters of their own.
type WebhookQuery struct {
	// Source is the name of the source. The default is the name `default`.
	Source string `json:"source,omitzero" maxBytes:"64"`
}

// WebhookReceipt acknowledges a webhook. Some providers expect a response in their own format, and get that instead.
type WebhookReceipt struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Cached says that the provider has sent the same events before.
	Cached bool `json:"cached,omitzero"`
	// Queued says that the events are stored, but their delivery is held. Events of a disabled source wait until the source
	// is enabled. If all deliveries are held, the events wait until an operator releases the deliveries. Events that exceed
	// the plan's limit wait until they are replayed.
	Queued bool `json:"queued,omitzero"`
}
