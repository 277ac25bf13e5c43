// Package secretfile reads files with keys and certificates. It refuses a secret that other users can read, and it reads a file again
// after the file has changed, so that an operator can replace a key without a restart.
package secretfile

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/internal/input"
)

const (
	// MaxBytes bounds a file with certificates or keys; a bundle of a dozen certificates has about 20 KiB.
	MaxBytes = 256 << 10
	// othersMask is the permission bits of all but the owner.
	othersMask = 0o077
	groupRead  = 0o040
)

// Reloaded is a value that is read from files, and read again once they have changed. It never loses a good value to
// files that cannot be read or make no sense.
type Reloaded[T any] struct {
	load    func() (T, error)
	paths   []string
	current atomic.Pointer[T]

	mu     sync.Mutex // of Reload
	stamps []fileStamp
	failed string // what the last attempt failed with; "" if it did not
}

// NewReloaded calls load for the first value. The files at paths are those that load reads.
func NewReloaded[T any](load func() (T, error), paths ...string) (*Reloaded[T], error) {
	r := &Reloaded[T]{load: load, paths: paths, stamps: stampsOf(paths)}
	v, err := load()
	if err != nil {
		return nil, err
	}
	r.current.Store(&v)
	return r, nil
}

// Current returns the newest good value.
func (r *Reloaded[T]) Current() T { return *r.current.Load() }

// Reload looks at the files, and reports whether Current is another value than before. An attempt that fails is
// repeated on the next call; each failure is returned once, until another one or a success follows it.
func (r *Reloaded[T]) Reload() (changed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// Taken before the files are read: a change after this moment is seen next time.
	stamps := stampsOf(r.paths)
	if r.failed == "" && slices.Equal(stamps, r.stamps) {
		return false, nil
	}
	v, err := r.load()
	if err != nil {
		if err.Error() == r.failed {
			return false, nil
		}
		r.failed = err.Error()
		return false, err
	}
	// Files that were repaired to what they had been before are loaded once more, which does no harm.
	r.current.Store(&v)
	r.stamps, r.failed = stamps, ""
	return true, nil
}

// Check returns why the files cannot be loaded now, or nil. It leaves Current as it is.
func (r *Reloaded[T]) Check() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.load()
	return err
}

// Invalidate makes the next Reload read the files even if they seem unchanged, and return a failure that it has returned before.
func (r *Reloaded[T]) Invalidate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stamps, r.failed = nil, ""
}

// fileStamp changes when a file does.
type fileStamp struct {
	modified time.Time
	size     int64
	mode     os.FileMode
}

// stampsOf follows symbolic links: those that swap a whole directory of certificates at once are common. A file that
// is not there has the zero stamp.
func stampsOf(paths []string) []fileStamp {
	stamps := make([]fileStamp, len(paths))
	for i, path := range paths {
		if info, err := os.Stat(path); err == nil {
			stamps[i] = fileStamp{info.ModTime(), info.Size(), info.Mode()}
		}
	}
	return stamps
}

// Read reads a file of at most 256 KiB that nobody but its owner may read or write; others are refused. If the
// owner is root, the group may read it too: Kubernetes mounts secrets that way. PostgreSQL has the same rule.
func Read(path string) ([]byte, error) { return trimmed(ReadText(path)) }

// ReadText is Read for a secret of which outer spaces may be a part: it does not trim the lines.
func ReadText(path string) ([]byte, error) {
	return readLimited(path, func(info os.FileInfo) error {
		return checkSecretMode(path, info.Mode().Perm(), int(info.Sys().(*syscall.Stat_t).Uid), os.Geteuid())
	})
}

// checkSecretMode refuses a mode that is too open. The mode that it suggests lets the user go on reading the file.
func checkSecretMode(path string, mode os.FileMode, owner, user int) error {
	switch others := mode & othersMask; {
	case others == 0, others == groupRead && owner == 0:
		return nil
	case owner == 0 && user != 0:
		return fmt.Errorf("%s can be read by others (mode %04o); give it this user's group, and run: chmod 640 %s", path, mode, path)
	default:
		return fmt.Errorf("%s can be read by others (mode %04o); run: chmod 600 %s", path, mode, path)
	}
}

// ReadPublic reads a file of at most 256 KiB. Its permissions do not matter.
func ReadPublic(path string) ([]byte, error) {
	return trimmed(readLimited(path, func(os.FileInfo) error { return nil }))
}

func trimmed(text []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return input.Lines(text), nil
}

// readLimited returns the text of a file in UTF-8.
func readLimited(path string, allowed func(os.FileInfo) error) (content []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if err := allowed(info); err != nil {
		return nil, err
	}
	switch content, err = input.Read(f, MaxBytes); {
	case errors.Is(err, input.ErrTooLong):
		return nil, fmt.Errorf("%s is larger than %d bytes", path, MaxBytes)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}
