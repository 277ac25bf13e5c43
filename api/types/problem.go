package types

// Problem is an error response, in the format of RFC 9457.
type Problem struct {
	// LegacyError is a short form of the error. Only the endpoints that receive webhooks return it.
	LegacyError string `json:"error,omitzero"`
	// Type is a URI that identifies the code, as RFC 9457 requires.
	Type string `json:"type"`
	// Title is a short description of the error code.
	Title string `json:"title"`
	// Status is the HTTP status.
	Status int `json:"status"`
	// Detail is a human-readable explanation of what is wrong with this request.
	Detail string `json:"detail"`
	// Code is a machine-readable error code. Codes never change.
	Code string `json:"code"`
	// RequestID is the request's id. Use it to find the request in the node logs.
	RequestID string `json:"requestId"`
	// RetryAfterMs is how long to wait before you retry, at most one day. It is present only if retrying can help.
	RetryAfterMs int64 `json:"retryAfterMs,omitzero"`
	// Limit is the limit that was exceeded.
	Limit int64 `json:"limit,omitzero"`
	// Leader is the URL of the node to send the request to.
	Leader string `json:"leader,omitzero"`

	// Cached is present only if another client holds the lock, and is always false.
	Cached *bool `json:"cached,omitzero"`
	// Locked is present only if another client holds the lock. It is always false, because this request did not acquire the lock.
	Locked *bool `json:"locked,omitzero"`
	// LeaseRemainingMs is the time remaining on the other client's lease.
	LeaseRemainingMs *int64 `json:"leaseRemainingMs,omitzero"`
	// Fingerprint is the fingerprint of the claim that acquired the lock. It can be present if another client holds the lock, or
	// if the code is `fingerprint_mismatch`.
	Fingerprint string `json:"fingerprint,omitzero"`
	// State is the state of the record, if the code is `fingerprint_mismatch`.
	State string `json:"state,omitzero" enum:"locked,lapsed,completed"`
}
