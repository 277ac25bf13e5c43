//go:build !linux || portable

package memory

// OfSystem returns the zero Budget, which means no limit. This package can read the limits only on Linux.
func OfSystem() Budget { return Budget{} }
