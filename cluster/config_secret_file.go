package cluster

import "github.com/syllecta/syllecta/internal/secretfile"

// Reloaded is a value that is read from files, and read again once they have changed. It keeps its last good value while the
// files are unreadable or invalid. Its methods are Current, Reload, Check and Invalidate.
type Reloaded[T any] = secretfile.Reloaded[T]

// NewReloaded calls load for the first value. The files at paths are those that load reads.
func NewReloaded[T any](load func() (T, error), paths ...string) (*Reloaded[T], error) {
	return secretfile.NewReloaded(load, paths...)
}

// ReadSecretFile reads a file of at most 256 KiB that only its owner may read or write. If the owner is root, the group may read
// the file, too.
func ReadSecretFile(path string) ([]byte, error) { return secretfile.Read(path) }

// ReadSecretText is ReadSecretFile for a secret of which outer spaces may be a part: it does not trim the lines.
func ReadSecretText(path string) ([]byte, error) { return secretfile.ReadText(path) }

// ReadPublicFile reads a file of at most 256 KiB. Its permissions do not matter.
func ReadPublicFile(path string) ([]byte, error) { return secretfile.ReadPublic(path) }
