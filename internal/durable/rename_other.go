//go:build !(linux || darwin) || portable

package durable

import "errors"

// renameExclusive is not available on this platform.
func renameExclusive(string, string) error { return errors.ErrUnsupported }
