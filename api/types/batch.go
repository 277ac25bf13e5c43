package types

import "encoding/json"

// Batch has operations that are committed together.
type Batch struct {
	// Operations are 1 to 256 operations, which may have at most 1 MiB in all.
	Operations []Operation `json:"operations" required:"true" maxItems:"256"`
}

// Operation is one operation of a batch. Exactly one of its fields must be present, and the object in that field must
// contain the record's key.
type Operation struct {
	// Claim asks for a lock. If the claim waits for a lock, the response to the whole batch waits, too.
	Claim *Claim `json:"claim,omitzero"`
	// Save saves a result. It needs the token of the lock.
	Save *Completion `json:"save,omitzero"`
	// Renew begins a new lease.
	Renew *HeldLock `json:"renew,omitzero"`
	// Release gives a lock back.
	Release *HeldLock `json:"release,omitzero"`
}

// BatchResults is the response to a batch.
type BatchResults struct {
	// Results are in the order of the operations.
	Results []OperationResult `json:"results"`
	// Ignored is present if the request had unknown fields or parameters.
	Ignored *IgnoredFields `json:"ignored,omitzero"`
}

// OperationResult is the response that the operation would get as a request of its own. Exactly one of its fields is set.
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
