package types

import "encoding/json"

// Batch has operations that are committed together.
type Batch struct {
	// Operations are the operations to run: 1 to 256, with a combined size of at most 1 MiB.
	Operations []Operation `json:"operations" required:"true" maxItems:"256"`
}

// Operation is one operation in a batch. Specify exactly one of its fields, and include the record's `key` in that object.
type Operation struct {
	// Claim claims a key. If the claim waits for a lock, the response to the whole batch is delayed, too.
	Claim *Claim `json:"claim,omitzero"`
	// Save saves a result. The lock's `token` is required.
	Save *Completion `json:"save,omitzero"`
	// Renew renews a lock's lease.
	Renew *HeldLock `json:"renew,omitzero"`
	// Release releases a lock.
	Release *HeldLock `json:"release,omitzero"`
}

// BatchResults is the response to a batch.
type BatchResults struct {
	// Results are the results, one for each operation, in request order.
	Results []OperationResult `json:"results"`
	// Ignored is present if the request contained unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// OperationResult is the response to one operation of a batch. Exactly one of its fields is set.
type OperationResult struct {
	_ struct{} `oneOf:"fields"`

	// Claim is the response to a claim.
	Claim *ClaimResult
	// Saved is the response to a save.
	Saved *Completed
	// Renewed is the response to a renewal.
	Renewed *RenewedLock
	// Released is the response to a release.
	Released *Done
	// Problem says why the operation failed.
	Problem *Problem
}

// UnmarshalJSON recognises the kind of response by a JSON field that this kind always has.
func (r *OperationResult) UnmarshalJSON(b []byte) error {
	var has struct{ Code, Cached, ExpiresAt, LeaseMs json.RawMessage }
	if err := json.Unmarshal(b, &has); err != nil {
		return err
	}

	*r = OperationResult{}
	switch {
	case has.Code != nil:
		return json.Unmarshal(b, &r.Problem)
	case has.Cached != nil:
		return json.Unmarshal(b, &r.Claim)
	case has.ExpiresAt != nil:
		return json.Unmarshal(b, &r.Saved)
	case has.LeaseMs != nil:
		return json.Unmarshal(b, &r.Renewed)
	default:
		return json.Unmarshal(b, &r.Released)
	}
}
