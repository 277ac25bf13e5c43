package types

import (
	"encoding/json"
	"strings"
)

// EventStatus translates the Backoffice's word for a status into the API's, such as Failed into delivery_failed. It returns
// any other word in lower case.
func EventStatus(word string) string {
	word = strings.ToLower(strings.TrimSpace(word))
	switch word {
	case "failed", "delivery failed", "delivery-failed":
		return "delivery_failed"
	case "delivered":
		return "processed"
	case "duplicate", "duplicates":
		return "cached"
	}
	return word
}

// EventFilter selects events. An omitted field matches all events.
type EventFilter struct {
	// Provider selects events from this provider, such as `stripe`.
	Provider string `json:"provider,omitzero" minBytes:"1" maxBytes:"64"`
	// Source selects events from sources with this name.
	Source string `json:"source,omitzero" minBytes:"1" maxBytes:"64"`
	// Destination selects events for destinations with this name. A source's first destination is named `default`.
	Destination string `json:"destination,omitzero" format:"destination"`
	// Type selects events whose `type`, `providerRawType` or `fineType` matches this pattern. `*` is a wildcard, as in
	// `payment.*`.
	Type string `json:"type,omitzero" minBytes:"1" maxBytes:"256"`
	// From selects events received at or after this time. A date without a time means the start of that day.
	From string `json:"from,omitzero" format:"dateOrTime"`
	// To selects events received before this time. A date without a time includes that whole day.
	To string `json:"to,omitzero" format:"dateOrTime"`
}

// EventQuery selects a page of the events, newest first.
type EventQuery struct {
	EventFilter
	// Status returns only events with this status. There are also three special values. `cached` returns events that the provider
	// sent more than once. `payload_mismatch` returns events that the provider resent with a different payload. `unmatched`
	// returns events that were ignored because no destination matched them.
	Status string `json:"status,omitzero" enum:"queued,processed,delivery_failed,held,ignored,cached,payload_mismatch,unmatched"`
	// ID returns only events with this id: an `eventId`, the provider's id, or the part of the provider's id before its first
	// slash.
	ID string `json:"id,omitzero" minBytes:"1" maxBytes:"512"`
	// Limit is the maximum number of events per page. The default is 50.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"500"`
	// Cursor is the NextCursor from the previous page. Omit it for the first page. You can also pass any `eventId` to list the
	// events accepted before that event.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
	// Counts says whether to include event counts in the response. By default, only the first page includes them.
	Counts *bool `json:"counts,omitzero"`
	// Buckets includes a histogram with this many buckets. It requires From, and works only on a page that includes counts.
	Buckets int64 `json:"buckets,omitzero" minimum:"1" maximum:"100"`
	// IDPrefix returns only events whose `eventId` or provider's id starts with this text. The search examines at most 20,000 ids
	// of each kind.
	IDPrefix string `json:"idPrefix,omitzero" minBytes:"1" maxBytes:"512"`
}

// EventPage is a page of events, newest first.
type EventPage struct {
	// Events are the matching events.
	Events []Event `json:"events"`
	// Counts are event counts for each provider. They cover all statuses, even if you filter by `status`.
	Counts map[string]EventCounts `json:"counts,omitzero"`
	// Histogram is a histogram of events over time. It covers all statuses, even if you filter by `status`.
	Histogram *EventHistogram `json:"histogram,omitzero"`
	// HistorySince is the arrival time of the tenant's oldest stored event that is delivered, ignored or unmatched. It is included
	// only on a page with counts.
	HistorySince Time `json:"historySince,omitzero"`
	// NextCursor is the Cursor to pass for the next page. It is omitted on the last page.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why events are missing from the result: the provider, source or destination does not exist, no event matches the
	// type, or too many ids start with the prefix.
	Note string `json:"note,omitzero"`
}

// EventHistogram contains event counts over time.
type EventHistogram struct {
	// From is the start of the first bucket.
	From Time `json:"from"`
	// BucketSeconds is the duration of each bucket.
	BucketSeconds int64 `json:"bucketSeconds"`
	// Buckets are the counts of events received in each interval, oldest first.
	Buckets []StatusCounts `json:"buckets"`
}

// EventCounts are counts of events and their duplicates.
type EventCounts struct {
	StatusCounts
	// Cached is the number of duplicates, which were not delivered again.
	Cached int64 `json:"cached"`
	// CachedWebhooks is the number of duplicate webhooks. Unlike Cached, it counts each webhook once, even if the event is
	// delivered to several destinations. Usage reports count duplicates the same way. The field is omitted if it equals Cached.
	CachedWebhooks int64 `json:"cachedWebhooks,omitzero"`
}

// StatusCounts are event counts by status.
type StatusCounts struct {
	// Queued is the number of events waiting for their next delivery attempt.
	Queued int64 `json:"queued"`
	// Processed is the number of delivered events.
	Processed int64 `json:"processed"`
	// DeliveryFailed is the number of dead letters, which are events whose attempts have all failed.
	DeliveryFailed int64 `json:"delivery_failed"`
	// Held is the number of events waiting for deliveries to be re-enabled for their source. It also includes events that exceeded
	// the plan's limit, which wait for a replay.
	Held int64 `json:"held"`
	// Ignored is the number of ignored events, which will not be delivered.
	Ignored int64 `json:"ignored"`
}

// Event is a verified webhook.
type Event struct {
	// EventID is Syllecta's id for the event, used in request paths.
	EventID string `json:"eventId"`
	// ID is the provider's id for the event. Duplicates share the same id. An erasure replaces it.
	ID string `json:"id"`
	// Provider is the name of the provider, such as `stripe`.
	Provider string `json:"provider"`
	// Source is the name of the source that received the event.
	Source string `json:"source"`
	// Destination is the name of the event's destination, if its source had more than one.
	Destination string `json:"destination,omitzero"`
	// Unmatched says that the event was ignored because no destination matched it, or no destination had a URL. The payload policy
	// determines whether its payload is kept, and for how long. Replaying the event delivers it to the destinations that match at
	// that time.
	Unmatched bool `json:"unmatched,omitzero"`
	// ProviderRawType is the provider's own event type, such as `charge.dispute.updated`.
	ProviderRawType string `json:"providerRawType"`
	// Type is the normalized event type, which is the same across providers, such as `chargeback.under_review`.
	Type string `json:"type"`
	// FineType is a more specific type, such as `page.messaging:echo`. It is present if the provider's type is too coarse for
	// routing.
	FineType string `json:"fineType,omitzero"`
	// Status is the delivery status. `cached` appears only when you list events that the provider sent more than once.
	Status string `json:"status" enum:"queued,processed,delivery_failed,held,ignored,cached"`
	// OccurredAt is when the event happened, according to the provider.
	OccurredAt Time `json:"occurredAt,omitzero"`
	// ReceivedAt is when Syllecta accepted the event.
	ReceivedAt Time `json:"receivedAt"`
	// Attempts is the number of delivery attempts.
	Attempts int64 `json:"attempts"`
	// ReplayCount is the number of duplicates that the provider sent. Despite its name, it does not count your replays.
	ReplayCount int64 `json:"replayCount"`
	// NextAttemptAt is when the next delivery attempt is scheduled. If the destination is paused, the attempt may start later.
	NextAttemptAt Time `json:"nextAttemptAt,omitzero"`
	// PausedBy says why the destination of a queued event is paused. The values are the same as in `SourceDelivery`.
	PausedBy string `json:"pausedBy,omitzero"`
	// LastAttempt is the most recent delivery attempt.
	LastAttempt *Attempt `json:"lastAttempt,omitzero"`
	// Synthetic says that the event was simulated.
	Synthetic bool `json:"synthetic,omitzero"`
	// PayloadForm says how much of the payload is stored: all of it (`raw`), a redacted copy (`redacted`), or nothing (`none`).
	PayloadForm string `json:"payloadForm" enum:"raw,redacted,none"`
	// PayloadMismatch says that the provider resent the event with a different payload.
	PayloadMismatch bool `json:"payloadMismatch,omitzero"`
	// Forgotten says that a user turned off deduplication for this event. If the provider resends the event, it is delivered
	// instead of being dropped as a duplicate.
	Forgotten bool `json:"forgotten,omitzero"`
	// Resent says that the event is the provider's resend of a forgotten event. It is delivered with a new `Idempotency-Key`.
	Resent bool `json:"resent,omitzero"`
	// Erased says that the payload, the headers and the destination's responses were erased. The event cannot be delivered
	// again.
	Erased bool `json:"erased,omitzero"`

	// SettledAt is when the event left the queue. No further attempt is scheduled unless the event is queued again.
	SettledAt Time `json:"settledAt,omitzero"`
	// PayloadKeptUntil is when the payload will be deleted. It is omitted for a queued event, which keeps its payload.
	PayloadKeptUntil Time `json:"payloadKeptUntil,omitzero"`
	// AttemptLog is the most recent delivery attempts, oldest first.
	AttemptLog []EventAttempt `json:"attemptLog,omitzero"`
	// Duplicates are the most recent duplicates, newest first.
	Duplicates []Duplicate `json:"duplicates,omitzero"`
	// ReplayError says why a replay of the event would be rejected now. It is included only when you retrieve a single event that
	// is not queued.
	ReplayError string `json:"replayError,omitzero"`
	// PayloadError says why the stored payload cannot be returned.
	PayloadError string `json:"payloadError,omitzero"`
	// LargePayloadBytes is the size of a large payload. To retrieve the payload itself, specify `large=true`.
	LargePayloadBytes int64 `json:"largePayloadBytes,omitzero"`
	// Masked says whether sensitive values in the payload and headers are masked.
	Masked *bool `json:"masked,omitzero"`
	// Headers are the headers of the provider's request. They include `Content-Length` only if the event has no body, and
	// consists of its headers.
	Headers map[string][]string `json:"headers,omitzero"`
	// RawBody is the body of the provider's request in base64, if it was not JSON.
	RawBody []byte `json:"rawBody,omitzero"`
	// Payload is the body that the provider sent: as JSON or, if it is not JSON, as a string.
	Payload json.RawMessage `json:"payload,omitzero"`
}

// EventAttempt is an attempt to deliver an event.
type EventAttempt struct {
	// Number is the attempt number, starting at 1.
	Number int64 `json:"number"`
	Attempt
	// Answer is the first 512 bytes of the destination's response, if the status was not 2xx. Sensitive values are masked, and without
	// `webhooks:write`, so is the URL's path. By default, the response is stored only for destinations with a public address. It is deleted with the payload.
	Answer string `json:"answer,omitzero"`
	// AnswerWithheld says why the body of an error response was not stored. `allowed_range` means that the destination's address
	// is in `callback_allow_cidr`, and `keep_private_answers` was disabled. `unknown_address` means that only the outgoing proxy
	// knows the address. The field is deleted with the payload.
	AnswerWithheld string `json:"answerWithheld,omitzero" enum:"allowed_range,unknown_address"`
	// Replay is the id of the replay that the attempt belongs to, if there is one.
	Replay string `json:"replay,omitzero"`
}

// WithheldNote explains AnswerWithheld to a person. It returns "" if nothing was withheld.
func (a *EventAttempt) WithheldNote() string {
	switch a.AnswerWithheld {
	case "":
		return ""
	case "allowed_range":
		return "The response body was withheld, because the destination is on an internal network (callback_allow_cidr). " +
			"An operator can set keep_private_answers to keep the bodies of later attempts."
	case "unknown_address":
		return "The response body was withheld, because only the outgoing proxy knows whether the destination's address " +
			"is public (callback_proxy_resolves)."
	default: // a reason of a later release
		return "The response body was withheld (" + a.AnswerWithheld + ")."
	}
}

// Duplicate is a repeated delivery of an event by its provider.
type Duplicate struct {
	// At is when the duplicate was received.
	At Time `json:"at"`
	// Source is the name of the source that received it.
	Source string `json:"source"`
}

// PayloadQuery controls how an event's payload is returned.
type PayloadQuery struct {
	// Raw returns sensitive values unmasked, if the tenant's payload policy is `raw_debug_window`.
	Raw bool `json:"raw,omitzero"`
	// Large returns the payload even if it is larger than about 1 MiB. The response can then be up to 80 MiB.
	Large bool `json:"large,omitzero"`
}

// ChangedEvents reports how many events were changed.
type ChangedEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Changed is the number of events that were changed.
	Changed int64 `json:"changed"`
}

// EventReplay selects events, newest first, and delivers them again with a fresh retry schedule. A queued event is attempted
// immediately, even if its destination was paused.
type EventReplay struct {
	EventFilter
	// Status selects events with this status. The default is `delivery_failed`, or any status if you specify `toDestination`.
	// `unmatched` selects events that were ignored because no destination matched them.
	Status string `json:"status,omitzero" enum:"delivery_failed,queued,held,processed,ignored,unmatched"`
	// Limit is the maximum number of events to select. The default is 10000.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"10000"`
	// DryRun counts the events that would be replayed, without changing anything.
	DryRun bool `json:"dryRun,omitzero"`
	// ToDestination is the name of a destination to replay to, for example to backfill a new one. It receives each selected
	// webhook that passes its filters, once. If it has no event for a webhook yet, Syllecta creates one. By default, each event
	// is replayed to its own destination.
	ToDestination string `json:"toDestination,omitzero" format:"destination"`
	// ID selects events by `eventId` or by the provider's id, as in `GET /v1/events`. It requires `toDestination`.
	ID string `json:"id,omitzero" minBytes:"1" maxBytes:"512"`
	// OldestFirst pages from the oldest events to the newest, which keeps the webhooks in order across pages.
	OldestFirst bool `json:"oldestFirst,omitzero"`
	// MissingOnly skips webhooks for which `toDestination` has an event, or once had one. It requires `toDestination`.
	MissingOnly bool `json:"missingOnly,omitzero"`
	// Cursor is the NextCursor from the previous response. Omit it for the first page.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"96"`
}

// ReplayedEvents reports how many events were replayed.
type ReplayedEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Matched is the number of selected events that can be replayed. With `toDestination`, all counts in this response refer to
	// webhooks instead of events.
	Matched int64 `json:"matched"`
	// Replayed is the number of events that were replayed. It is 0 after a dry run.
	Replayed int64 `json:"replayed"`
	// DryRun says that this was a dry run, and nothing was changed.
	DryRun bool `json:"dryRun"`
	// More says that more events match the request. To continue, repeat the request with Cursor set to NextCursor.
	More bool `json:"more,omitzero"`
	// PassedOver is the number of selected events that were skipped because they cannot be replayed.
	PassedOver int64 `json:"passedOver,omitzero"`
	// WithoutPayload is the number of events in PassedOver whose complete payload is no longer stored.
	WithoutPayload int64 `json:"withoutPayload,omitzero"`
	// Filtered is the number of events in PassedOver that do not match the filters of `toDestination`.
	Filtered int64 `json:"filtered,omitzero"`
	// QuotaFull says that the replay stopped because `toDestination` reached its quota. Continue later with NextCursor.
	QuotaFull bool `json:"quotaFull,omitzero"`
	// NextCursor is the Cursor to pass to continue with the remaining events. It is omitted if no events remain.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why no events were found, or why the replay stopped.
	Note string `json:"note,omitzero"`
}

// EventIgnore selects events, newest first, and stops delivering them. You can replay the events for as long as their payloads are
// kept. Specify a `status` or a filter field. To ignore all undelivered events, set `type` to `*`.
type EventIgnore struct {
	EventFilter
	// Status selects events with this status. By default, events with any of the three statuses are selected.
	Status string `json:"status,omitzero" enum:"delivery_failed,queued,held"`
	// Limit is the maximum number of events to select. The default is 10000.
	Limit int64 `json:"limit,omitzero" minimum:"1" maximum:"10000"`
	// DryRun counts the events that would be ignored, without changing anything.
	DryRun bool `json:"dryRun,omitzero"`
	// Cursor is the NextCursor from the previous response. Omit it to start with the newest events.
	Cursor string `json:"cursor,omitzero" minBytes:"1" maxBytes:"64"`
}

// IgnoredEvents reports how many events were ignored.
type IgnoredEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Matched is the number of selected events.
	Matched int64 `json:"matched"`
	// Ignored is the number of events that were ignored. It is 0 after a dry run.
	Ignored int64 `json:"ignored"`
	// DryRun says that this was a dry run, and nothing was changed.
	DryRun bool `json:"dryRun"`
	// More says that more events match the request. To continue, repeat the request with Cursor set to NextCursor.
	More bool `json:"more,omitzero"`
	// NextCursor is the Cursor to pass to continue with the remaining events. It is omitted if no events remain.
	NextCursor string `json:"nextCursor,omitzero"`
	// Note says why no events were found.
	Note string `json:"note,omitzero"`
}

// Simulation sends signed events for a simulated chargeback.
type Simulation struct {
	// Provider is the provider whose events are simulated.
	Provider string `json:"provider" required:"true" enum:"stripe,braintree,adyen"`
	// Source is the name of the source that receives the events. The default is `default`.
	Source string `json:"source,omitzero" format:"slug"`
	// Amount is the amount in the smallest currency unit, such as cents.
	Amount int64 `json:"amount" required:"true" minimum:"1" maximum:"99999999999"`
	// Currency is a three-letter currency code, such as `usd`.
	Currency string `json:"currency" required:"true" format:"currency"`
	// TransactionID is the provider's id for the disputed payment. By default, Syllecta generates one.
	TransactionID string `json:"transactionId,omitzero" minBytes:"1" maxBytes:"128"`
	// SimulateLifecycle sends an event for each step of the chargeback. The default is true. If false, only one event is sent.
	SimulateLifecycle *bool `json:"simulateLifecycle,omitzero"`
	// FinalStatus is the outcome of the chargeback. The default is `lost`.
	FinalStatus string `json:"finalStatus,omitzero" enum:"won,lost"`
}

// SimulatedEvents are the events of a simulation.
type SimulatedEvents struct {
	// OK is always true.
	OK bool `json:"ok"`
	// Provider is the provider whose events were simulated.
	Provider string `json:"provider"`
	// Events are the simulated events, oldest first.
	Events []SimulatedEvent `json:"events"`
}

// SimulatedEvent is one event in a simulation.
type SimulatedEvent struct {
	// ID is Syllecta's id for the event, used in request paths. It is omitted if the event was not stored.
	ID string `json:"id,omitzero"`
	// Type is the normalized event type, which is the same across providers, such as `chargeback.opened`.
	Type string `json:"type"`
	// ProviderRawType is the provider's own event type.
	ProviderRawType string `json:"providerRawType"`
	// EventID is the provider's id for the event.
	EventID string `json:"eventId"`
	// Cached says that the event is a duplicate.
	Cached bool `json:"cached"`
}
