package cluster

import "github.com/syllecta/syllecta/internal/secretfile"

// Reloaded is a value that is read from files, and read again once they have changed. It keeps its last good value while the
// files are unreadable or invalid. Its methods are Current, Reload, Check and Invalidate.
type Reloaded[T any] = secretfile.Reloaded[T]

// NewReloaded returns a Reloaded, and calls load to get its first value. paths must name the files that load reads.
func NewReloaded[T any](load func() (T, error), paths ...string) (*Reloaded[T], error) {
	return secretfile.NewReloaded(load, paths...)
}

// ReadSecretFile reads a file of at most 256 KiB, and trims the spaces around its lines. It refuses a file that anybody but
// the owner may read or write. If the owner is root, the group may read the file, too.
func ReadSecretFile(path string) ([]byte, error) { return secretfile.Read(path) }

// ReadSecretText is like ReadSecretFile, but does not trim the lines. Use it for a secret that may begin or end with spaces.
func ReadSecretText(path string) ([]byte, error) { return secretfile.ReadText(path) }

// ReadPublicFile reads a file of at most 256 KiB. Its permissions do not matter.
func ReadPublicFile(path string) ([]byte, error) { return secretfile.ReadPublic(path) }
