package envelope

import "errors"

var (
	// ErrNoKEK means that this node does not have the needed key-encryption key.
	ErrNoKEK = errors.New("no key-encryption key")
	// ErrDamaged means that a ciphertext is not valid here: it was changed, truncated, written by a newer release, or
	// encrypted for something else.
	ErrDamaged = errors.New("cannot be decrypted")
)

// MissingKEKError is the ErrNoKEK for a ciphertext that needs a certain key-encryption key.
type MissingKEKError struct {
	ID        string // the id of the missing key
	HasOthers bool   // the node has other keys
}

func (e *MissingKEKError) Error() string {
	if e.HasOthers {
		return ErrNoKEK.Error() + ": " + e.ID + " is missing from this node's key file"
	}
	return ErrNoKEK.Error() + ": this node has none configured, and needs " + e.ID
}

// Unwrap returns ErrNoKEK.
func (e *MissingKEKError) Unwrap() error { return ErrNoKEK }
