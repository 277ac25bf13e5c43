package types

// Problem is the response to a request that was not carried out, as RFC 9457 defines it.
type Problem struct {
	// LegacyError is a short form of the error. Only the routes of webhooks have it.
	LegacyError string `json:"error,omitzero"`
	// Type is a URI that identifies the code, as RFC 9457 requires.
	Type string `json:"type"`
	// Title says what the code means.
	Title string `json:"title"`
	// Status is the HTTP status.
	Status int `json:"status"`
	// Detail explains to a person what is wrong with this request.
	Detail string `json:"detail"`
	// Code identifies the kind of problem, for programs. Codes never change.
	Code string `json:"code"`
	// RequestID identifies the request in the logs of the nodes.
	RequestID string `json:"requestId"`
	// RetryAfterMs is how long to wait before you repeat the request, at most a day. It is present only if a repetition can
	// help.
	RetryAfterMs int64 `json:"retryAfterMs,omitzero"`
	// Limit is the limit that was exceeded.
	Limit int64 `json:"limit,omitzero"`
	// Leader is the URL of the node to which the request must be sent.
	Leader string `json:"leader,omitzero"`

	// Cached is present only if another client holds the lock, and is then false.
	Cached *bool `json:"cached,omitzero"`
	// Locked is present only if another client holds the lock. It is then false, because this request did not get the lock.
	Locked *bool `json:"locked,omitzero"`
	// LeaseRemainingMs is how long the other client's lease still lasts.
	LeaseRemainingMs *int64 `json:"leaseRemainingMs,omitzero"`
	// Fingerprint is the fingerprint of the claim that got the lock. It can be present if another client holds the lock, or
	// if the code is `fingerprint_mismatch`.
	Fingerprint string `json:"fingerprint,omitzero"`
	// State is the state of the record, if the code is `fingerprint_mismatch`. Servers before 0.6.0 leave it out.
	State string `json:"state,omitzero" enum:"locked,lapsed,completed"`
}
