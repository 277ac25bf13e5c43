package types

// Problem is the response to a request that was not carried out, as RFC 9457 defines it.
type Problem struct {
	// LegacyError is a short form of the error. Only the routes of webhooks have it.
	LegacyError string `json:"error,omitzero"`
	// Type is a URI for the code, as the standard asks for.
	Type string `json:"type"`
	// Title says what the code means.
	Title string `json:"title"`
	// Status is the HTTP status.
	Status int `json:"status"`
	// Detail says what is wrong with this request, for people.
	Detail string `json:"detail"`
	// Code identifies the kind of problem, for programs. Codes never change.
	Code string `json:"code"`
	// RequestID identifies the request in the logs of the nodes.
	RequestID string `json:"requestId"`
	// RetryAfterMs is how long to wait before the request is repeated, if that can help. It is at most a day.
	RetryAfterMs int64 `json:"retryAfterMs,omitzero"`
	// Limit is the limit that was exceeded.
	Limit int64 `json:"limit,omitzero"`
	// Leader is the URL of the node to which the request must be sent.
	Leader string `json:"leader,omitzero"`

	// Cached is false if another client holds the lock.
	Cached *bool `json:"cached,omitzero"`
	// Locked is false if another client holds the lock.
	Locked *bool `json:"locked,omitzero"`
	// LeaseRemainingMs is how long the lock of the other client is still protected.
	LeaseRemainingMs *int64 `json:"leaseRemainingMs,omitzero"`
	// Fingerprint is that of the claim that got the lock. A problem with the code `fingerprint_mismatch` has it, too.
	Fingerprint string `json:"fingerprint,omitzero"`
	// State is the state of the record, if the code is `fingerprint_mismatch`. Servers before 0.6.0 leave it out.
	State string `json:"state,omitzero" enum:"locked,lapsed,completed"`
}
