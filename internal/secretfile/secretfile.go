// Package secretfile reads files with keys and certificates. It refuses a secret that other users can read, and it reads a file again
// after the file has changed, so that an operator can replace a key without a restart.
//
// A file that a node reads again must be a regular file. The functions whose names end in Once are for commands, and accept a pipe, too.
package secretfile

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/internal/input"
)

const (
	// MaxBytes bounds a file with certificates or keys; a bundle of a dozen certificates has about 20 KiB.
	MaxBytes = 256 << 10
	// othersMask has the permission bits for the group and for other users.
	othersMask = 0o077
	groupRead  = 0o040
)

// Reloaded is a value that is loaded from files, and loaded again when they change. If the files become unreadable or
// invalid, it keeps the last good value. It is safe for concurrent use.
//
// mu guards the fields stamps and failed, and serialises the calls of the function load. The field current is never nil.
// It is written under mu, and read without mu. The fields load and paths never change.
type Reloaded[T any] struct {
	load    func() (T, error)
	paths   []string
	current atomic.Pointer[T]

	mu     sync.Mutex
	stamps []fileStamp // taken just before the last attempt to load; nil after Invalidate
	failed string      // the error of the last attempt, or "" if it succeeded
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

// Reload loads the files again if they have changed, and reports whether it has replaced the value. After a failure, the
// next call tries again, because a certificate may have become valid meanwhile. If that call fails on the same files or with
// the same error, it returns nil, so that the caller sees the error only once.
func (r *Reloaded[T]) Reload() (changed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	// Take the stamps before reading, so that the next call notices a change during the read.
	stamps := stampsOf(r.paths)
	sameFiles := slices.Equal(stamps, r.stamps)
	if sameFiles && r.failed == "" {
		return false, nil
	}
	r.stamps = stamps
	v, err := r.load()
	if err != nil {
		// The text alone does not identify a failure: the error about an expired certificate contains the current time.
		reported := sameFiles || err.Error() == r.failed
		r.failed = err.Error()
		if reported {
			return false, nil
		}
		return false, err
	}

	// If broken files were restored to their earlier content, this stores an equal value, which is harmless.
	r.current.Store(&v)
	r.failed = ""
	return true, nil
}

// Check returns why the files cannot be loaded now, or nil. It leaves Current as it is.
func (r *Reloaded[T]) Check() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.load()
	return err
}

// Invalidate makes the next Reload read the files even if they seem unchanged, and report an error even if it has reported
// the same one before.
func (r *Reloaded[T]) Invalidate() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stamps = nil
	r.failed = ""
}

// fileStamp is what Reload compares to detect that a file has changed. The metadata is not enough, because tar gives a renewed
// certificate from a bundle the same date and mode as the old one, and the size is often the same, too.
type fileStamp struct {
	modified time.Time
	size     int64
	mode     os.FileMode
	digest   [sha256.Size]byte // of the content; zero if the file cannot be read
}

func stampsOf(paths []string) []fileStamp {
	stamps := make([]fileStamp, len(paths))
	for i, path := range paths {
		stamps[i] = stampOf(path)
	}
	return stamps
}

// stampOf returns the stamp of a file. It follows symbolic links, because certificates are often replaced by swapping a
// link to their directory. A missing file has the zero stamp.
func stampOf(path string) fileStamp {
	info, err := os.Stat(path)
	if err != nil {
		return fileStamp{}
	}
	stamp := fileStamp{modified: info.ModTime(), size: info.Size(), mode: info.Mode()}
	if content, err := readLimited(path, allowPublic); err == nil {
		stamp.digest = sha256.Sum256(content)
	}
	return stamp
}

// Read reads a secret of at most 256 KiB, and trims its lines. It refuses a file to which anybody but the owner has access.
// If the owner is root, the group may read the file, too, because Kubernetes mounts secrets that way. PostgreSQL has the
// same rule.
func Read(path string) ([]byte, error) { return trimmed(ReadText(path)) }

// ReadText is like Read, but does not trim the lines. It is for a secret that may begin or end with spaces.
func ReadText(path string) ([]byte, error) { return readLimited(path, checkPrivate) }

// ReadTextOnce is like ReadText, but also accepts a pipe.
func ReadTextOnce(path string) ([]byte, error) { return readOnce(path, checkPrivate) }

// accessRule returns an error if the permissions of a file do not suit its content.
type accessRule func(path string, info os.FileInfo) error

func allowPublic(string, os.FileInfo) error { return nil }

func checkPrivate(path string, info os.FileInfo) error {
	// Other users cannot open a pipe that this process has inherited, although some systems report the mode 0660 for it.
	isInherited := strings.HasPrefix(path, "/dev/fd/") || path == "/dev/stdin"
	if isInherited && input.IsPipe(info) {
		return nil
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return checkSecretMode(path, info.Mode().Perm(), owner, os.Geteuid())
}

// checkSecretMode refuses permissions that are too open. The parameter `user` is the uid of this process. The error suggests
// a mode that still lets that user read the file.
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
func ReadPublic(path string) ([]byte, error) { return trimmed(readLimited(path, allowPublic)) }

func trimmed(text []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return input.Lines(text), nil
}

// readOnce returns the text of a regular file or a pipe in UTF-8.
func readOnce(path string, allowed accessRule) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || !input.IsPipe(info) {
		return readLimited(path, allowed)
	}
	if err := allowed(path, info); err != nil {
		return nil, err
	}
	content, err := input.ReadFileText(path, MaxBytes)
	if errors.Is(err, input.ErrTooLong) {
		return nil, tooLarge(path)
	}
	return content, err
}

func tooLarge(path string) error { return fmt.Errorf("%s is larger than %d bytes", path, MaxBytes) }

// readLimited returns the text of a regular file in UTF-8.
func readLimited(path string, allowed accessRule) (content []byte, err error) {
	// Without O_NONBLOCK, opening a named pipe would wait for a writer, and the check below would not be reached.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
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
	if err := allowed(path, info); err != nil {
		return nil, err
	}
	content, err = input.Read(f, MaxBytes)
	switch {
	case errors.Is(err, input.ErrTooLong):
		return nil, tooLarge(path)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}
