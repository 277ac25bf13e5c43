package types

import (
	"encoding/json"
	"strings"
)

// EventStatus returns the status that a word of the Backoffice names, such as delivery_failed for Failed. It returns other words
// in lower case.
func EventStatus(word string) string {
	switch word = strings.ToLower(strings.TrimSpace(word)); word {
	case "failed", "delivery failed", "delivery-failed":
		return "delivery_failed"
	case "delivered":
		return "processed"
	case "duplicate", "duplicates":
		return "cached"
	}
	return word
}

// EventFilter selects events. A field that is absent matches all.
type EventFilter struct {
	// Provider is the name of a provider, such as stripe.
	Provider string `json:"provider,omitzero" minBytes:"1" maxBytes:"64"`
	// Source is the name of a source.
	Source string `json:"source,omitzero" minBytes:"1" maxBytes:"64"`
	// Destination is the name of a destination. A source's first is called default.
	Destination string `json:"destination,omitzero" format:"slug"`
	// Type is any name of the events' type: the shared one, the provider's, or the finer one. * stands for any characters, as in payment.*.
	Type string `json:"type,omitzero" minBytes:"1" maxBytes:"256"`
	// From is the time, or the first day, from which on the events were received.
	From string `json:"from,omitzero" format:"dateOrTime"`
	// To is the time before which the events were received, or the last day.
	To string `json:"to,omitzero" format:"dateOrTime"`
}

// EventQuery selects a page of the events, the newest first.
type EventQuery struct {
	EventFilter
	// Status selects events with this status. Those that were sent again are cached. payload_mismatch selects the cached ones
	// of which a duplicate had another payload. unmatched selects the ignored ones that no destination took.
	Status string `json:"status,omitzero" enum:"queued,processed,delivery_failed,held,ignored,cached,payload_mismatch,unmatched"`
	// ID selects events by their eventId, by the provider's id, or by the part of it before the first slash.
	ID string `json:"id,omitzero" minBytes:"1" maxBytes:"512"`
	// Limit is the largest number of events. The default is 50.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"500"`
	// Cursor is the NextCursor of the page before, or the id of any event: the page has those that were accepted before it. The
	// default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
	// Counts says whether the events are counted. By default only the first page has counts.
	Counts *bool `json:"counts,omitzero"`
	// Buckets asks for a histogram of so many parts. It needs from and the counts.
	Buckets int64 `json:"buckets,omitzero" minimum:"1" maximum:"100"`
	// IDPrefix selects events whose eventId, or the provider's id, begins with it: up to 20,000 of each.
	IDPrefix string `json:"idPrefix,omitzero" minBytes:"1" maxBytes:"512"`
}

// EventPage has events, the newest first.
type EventPage struct {
	// Events are the selected events.
	Events []Event `json:"events"`
	// Counts are the numbers of events by provider, whatever their status.
	Counts map[string]EventCounts `json:"counts,omitzero"`
	// Histogram has the numbers of events over time, whatever their status.
	Histogram *EventHistogram `json:"histogram,omitzero"`
	// HistorySince is when the tenant's oldest delivered, ignored or unmatched event arrived that is still stored. It comes with the counts.
	HistorySince Time `json:"historySince,omitzero"`
	// NextCursor is the Cursor of the next page. The last page has none.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why events are missing: the provider, source or destination does not exist, no event has the type, or too many ids begin with the prefix.
	Note string `json:"note,omitzero"`
}

// EventHistogram has the numbers of events over time.
type EventHistogram struct {
	// From is when the first bucket begins.
	From Time `json:"from"`
	// BucketSeconds is how long each bucket lasts.
	BucketSeconds int64 `json:"bucketSeconds"`
	// Buckets are the numbers of events that were received in each part of the time.
	Buckets []StatusCounts `json:"buckets"`
}

// EventCounts are numbers of events, and of their duplicates.
type EventCounts struct {
	StatusCounts
	// Cached is the number of duplicates, which were not delivered again.
	Cached int64 `json:"cached"`
	// CachedWebhooks counts each duplicate once, as the usage does, however many destinations have its event. It is absent if that
	// is the same as Cached.
	CachedWebhooks int64 `json:"cachedWebhooks,omitzero"`
}

// StatusCounts are numbers of events by their status.
type StatusCounts struct {
	// Queued is the number of events that wait for their next attempt.
	Queued int64 `json:"queued"`
	// Processed is the number of delivered events.
	Processed int64 `json:"processed"`
	// DeliveryFailed is the number of dead letters: all their attempts have failed.
	DeliveryFailed int64 `json:"delivery_failed"`
	// Held is the number of events that wait for their source to deliver again or, beyond the plan's limit, for a replay.
	Held int64 `json:"held"`
	// Ignored is the number of events that are not delivered.
	Ignored int64 `json:"ignored"`
}

// Event is a verified webhook.
type Event struct {
	// EventID identifies the event in paths.
	EventID string `json:"eventId"`
	// ID is the provider's own id of the event. Duplicates have the same one.
	ID string `json:"id"`
	// Provider is the name of the provider, such as stripe.
	Provider string `json:"provider"`
	// Source is the name of the source that received the event.
	Source string `json:"source"`
	// Destination is the name of the event's destination, if its source had several.
	Destination string `json:"destination,omitzero"`
	// Unmatched says that the event is ignored because no destination took it: none matched, or none had a URL. The payload policy
	// decides whether it keeps its payload, and for how long. A replay gives it to those that match by then.
	Unmatched bool `json:"unmatched,omitzero"`
	// ProviderRawType is the type as the provider calls it, such as charge.dispute.updated.
	ProviderRawType string `json:"providerRawType"`
	// Type is the type that all providers share, such as chargeback.under_review.
	Type string `json:"type"`
	// FineType is a finer name, such as page.messaging:echo, if the provider's type is too coarse to route by.
	FineType string `json:"fineType,omitzero"`
	// Status is cached only in a list of events that were sent again.
	Status string `json:"status" enum:"queued,processed,delivery_failed,held,ignored,cached"`
	// OccurredAt is the provider's time of the event.
	OccurredAt Time `json:"occurredAt,omitzero"`
	// ReceivedAt is when the cluster accepted the event.
	ReceivedAt Time `json:"receivedAt"`
	// Attempts is the number of requests to the destination.
	Attempts int64 `json:"attempts"`
	// ReplayCount is how often the provider sent the event again.
	ReplayCount int64 `json:"replayCount"`
	// NextAttemptAt is when the next attempt begins.
	NextAttemptAt Time `json:"nextAttemptAt,omitzero"`
	// PausedBy says why the destination of a queued event is paused, as in SourceDelivery.
	PausedBy string `json:"pausedBy,omitzero"`
	// LastAttempt is the latest attempt.
	LastAttempt *Attempt `json:"lastAttempt,omitzero"`
	// Synthetic says that the event was simulated.
	Synthetic bool `json:"synthetic,omitzero"`
	// PayloadForm is what is stored of the payload: all, a part, or nothing.
	PayloadForm string `json:"payloadForm" enum:"raw,redacted,none"`
	// PayloadMismatch says that the provider sent the event again with another payload.
	PayloadMismatch bool `json:"payloadMismatch,omitzero"`
	// Forgotten says that a person has let the provider's next resend of the event through.
	Forgotten bool `json:"forgotten,omitzero"`
	// Resent says that the event is such a resend. It has an Idempotency-Key of its own.
	Resent bool `json:"resent,omitzero"`
	// Erased says that the payload, the headers and the answers were erased. The event cannot be delivered again.
	Erased bool `json:"erased,omitzero"`

	// SettledAt is since when no attempt is scheduled.
	SettledAt Time `json:"settledAt,omitzero"`
	// PayloadKeptUntil is when the payload is deleted. A queued event keeps it.
	PayloadKeptUntil Time `json:"payloadKeptUntil,omitzero"`
	// AttemptLog are the latest attempts, the oldest first.
	AttemptLog []EventAttempt `json:"attemptLog,omitzero"`
	// Duplicates are the latest duplicates, the newest first.
	Duplicates []Duplicate `json:"duplicates,omitzero"`
	// PayloadError says why a stored payload cannot be shown.
	PayloadError string `json:"payloadError,omitzero"`
	// LargePayloadBytes is the size of a payload that is shown only with large.
	LargePayloadBytes int64 `json:"largePayloadBytes,omitzero"`
	// Masked says whether sensitive values of the payload and the headers are masked.
	Masked *bool `json:"masked,omitzero"`
	// Headers are those of the provider's request.
	Headers map[string][]string `json:"headers,omitzero"`
	// RawBody is the body of the provider's request in Base64, if it was not JSON.
	RawBody []byte `json:"rawBody,omitzero"`
	// Payload is what the provider sent: JSON, or a string with anything else.
	Payload json.RawMessage `json:"payload,omitzero"`
}

// EventAttempt is an attempt to deliver an event.
type EventAttempt struct {
	// Number counts the attempts: 1, 2, 3…
	Number int64 `json:"number"`
	Attempt
	// Answer is the first 512 bytes of a response without a 2xx status, with sensitive values masked. It is kept only from public
	// addresses, and deleted with the payload.
	Answer string `json:"answer,omitzero"`
	// Replay is the id of the replay that the attempt belongs to, if there is one.
	Replay string `json:"replay,omitzero"`
}

// Duplicate is an event that the provider sent again.
type Duplicate struct {
	// At is when the duplicate was received.
	At Time `json:"at"`
	// Source is the name of the source that received it.
	Source string `json:"source"`
}

// PayloadQuery says how the payload of an event is shown.
type PayloadQuery struct {
	// Raw shows sensitive values, too, if the tenant's payload policy is raw_debug_window.
	Raw bool `json:"raw,omitzero"`
	// Large shows the payload even if the provider sent more than about 1 MiB. The response may then have up to 80 MiB.
	Large bool `json:"large,omitzero"`
}

// ChangedEvents says how many events were changed.
type ChangedEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Changed is the number of events that were changed.
	Changed int64 `json:"changed"`
}

// EventReplay replays the newest events that it selects: they are delivered again, with a new schedule of attempts. The next
// attempt for a queued event starts at once, even if its destination was paused.
type EventReplay struct {
	EventFilter
	// Status selects events with this status. The default is delivery_failed, and with toDestination any status. unmatched selects
	// the ignored ones that no destination took.
	Status string `json:"status,omitzero" enum:"delivery_failed,queued,held,processed,ignored,unmatched"`
	// Limit is the largest number of events. The default is 10000.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"10000"`
	// DryRun changes nothing, and counts the events that would be replayed.
	DryRun bool `json:"dryRun,omitzero"`
	// ToDestination is the name of the destination that gets the webhooks of the selected events, each once, if its filters take them.
	// It gets a new event, unless it has one of that webhook. By default each event goes to its own destination. It needs feature level 6.
	ToDestination string `json:"toDestination,omitzero" format:"slug"`
	// OldestFirst lets the pages go from the oldest events to the newest, so that all webhooks keep their order. It needs feature level 8,
	// or with toDestination level 7.
	OldestFirst bool `json:"oldestFirst,omitzero"`
	// MissingOnly leaves out the webhooks that toDestination has or had. It needs feature level 7.
	MissingOnly bool `json:"missingOnly,omitzero"`
	// Cursor is the NextCursor of the response before. The default is the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"96"`
}

// ReplayedEvents says how many events were replayed.
type ReplayedEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Matched is the number of selected events that can be replayed. With toDestination, this and the other numbers count webhooks.
	Matched int64 `json:"matched"`
	// Replayed is the number of events that were replayed. It is 0 after a dry run.
	Replayed int64 `json:"replayed"`
	// DryRun says that nothing was changed.
	DryRun bool `json:"dryRun"`
	// More says that there are more such events than the limit allows.
	More bool `json:"more,omitzero"`
	// PassedOver is the number of selected events that cannot be replayed.
	PassedOver int64 `json:"passedOver,omitzero"`
	// WithoutPayload is how many of those have no complete payload any more.
	WithoutPayload int64 `json:"withoutPayload,omitzero"`
	// Filtered is how many of those the filters of toDestination do not take.
	Filtered int64 `json:"filtered,omitzero"`
	// QuotaFull says that the replay has stopped because toDestination has used up its quota. Continue later with NextCursor.
	QuotaFull bool `json:"quotaFull,omitzero"`
	// NextCursor is the Cursor of the request for the rest, if there are more.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why no event was found, or why the replay has stopped.
	Note string `json:"note,omitzero"`
}

// EventIgnore ends the delivery of the newest events that it selects. They can be replayed while their payloads are kept. It needs
// a status or a field of the filter; the type * selects all.
type EventIgnore struct {
	EventFilter
	// Status selects events with this status. The default is all three.
	Status string `json:"status,omitzero" enum:"delivery_failed,queued,held"`
	// Limit is the largest number of events. The default is 10000.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"10000"`
	// DryRun changes nothing, and counts the events that would be ignored.
	DryRun bool `json:"dryRun,omitzero"`
	// Cursor is the NextCursor of the response before. The default is to begin with the newest events.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
}

// IgnoredEvents says how many events were ignored.
type IgnoredEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Matched is the number of selected events.
	Matched int64 `json:"matched"`
	// Ignored is the number of events that were ignored. It is 0 after a dry run.
	Ignored int64 `json:"ignored"`
	// DryRun says that nothing was changed.
	DryRun bool `json:"dryRun"`
	// More says that there are more such events than the limit allows.
	More bool `json:"more,omitzero"`
	// NextCursor is the Cursor of the request for the rest, if there are more.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why no event was found.
	Note string `json:"note,omitzero"`
}

// Simulation sends signed events about a chargeback that never happened.
type Simulation struct {
	// Provider is the provider that seems to send the events.
	Provider string `json:"provider" required:"true" enum:"stripe,braintree,adyen"`
	// Source is the name of the source that receives the events. The default is default.
	Source string `json:"source,omitzero" format:"slug"`
	// Amount is in the smallest unit of the currency, such as cents.
	Amount int64 `json:"amount" required:"true" minimum:"1" maximum:"99999999999"`
	// Currency is a code of three letters, such as usd.
	Currency string `json:"currency" required:"true" format:"currency"`
	// TransactionID is the provider's id of the disputed payment. Without it, one is made up.
	TransactionID string `json:"transactionId,omitzero" minBytes:"1" maxBytes:"128"`
	// SimulateLifecycle sends an event for each step, which is the default. Otherwise there is one event.
	SimulateLifecycle *bool `json:"simulateLifecycle,omitzero"`
	// FinalStatus is how the chargeback ends. The default is lost.
	FinalStatus string `json:"finalStatus,omitzero" enum:"won,lost"`
}

// SimulatedEvents are the events of a simulation.
type SimulatedEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Provider is the provider that seems to have sent the events.
	Provider string `json:"provider"`
	// Events are the events, the oldest first.
	Events []SimulatedEvent `json:"events"`
}

// SimulatedEvent is an event of a simulation.
type SimulatedEvent struct {
	// ID identifies the event in paths. It is absent if the event was not stored.
	ID string `json:"id,omitzero"`
	// Type is the type that all providers share, such as chargeback.opened.
	Type string `json:"type"`
	// ProviderRawType is the type as the provider calls it.
	ProviderRawType string `json:"providerRawType"`
	// EventID is the provider's own id of the event.
	EventID string `json:"eventId"`
	// Cached says that the event is a duplicate.
	Cached bool `json:"cached"`
}
