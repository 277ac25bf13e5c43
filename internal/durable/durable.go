// Package durable replaces files so that a crash or a power failure leaves either the old content or all of the new.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace creates or replaces the file at path. The function `write` produces the content. The file has mode 0600, unless
// that function changes the mode.
func Replace(path string, write func(*os.File) error) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil {
		return err
	}
	return ReplaceWith(temporary, path, write)
}

// ReplaceWith is [Replace] for a caller that chooses the temporary file, which must be in the directory of path. ReplaceWith
// closes that file, and renames or removes it. After an error, path is unchanged, with one exception: if the final sync of
// the directory fails, path already has the new content.
func ReplaceWith(temporary *os.File, path string, write func(*os.File) error) error {
	return finish(temporary, path, write, os.Rename)
}

// CreateWith is like [ReplaceWith], but fails with [fs.ErrExist] if path exists when the content is complete.
func CreateWith(temporary *os.File, path string, write func(*os.File) error) error {
	return finish(temporary, path, write, renameUnlessExists)
}

// tryRenameExclusive is a variable so that tests can simulate a system that does not support it.
var tryRenameExclusive = renameExclusive

// renameUnlessExists renames a file, or fails with [fs.ErrExist]. A hard link would do that on more file systems, but programs
// that watch a directory for finished files wait for a rename.
//
// Without an exclusive rename, it can only look before it renames, so a file that appears between the two steps is replaced.
func renameUnlessExists(from, to string) error {
	err := tryRenameExclusive(from, to)
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrExist) {
		return &fs.PathError{Op: "create", Path: to, Err: fs.ErrExist}
	}
	// File systems, kernels and seccomp filters report missing support with different errors. Any other fault recurs below.
	if _, err := os.Lstat(to); err == nil {
		return &fs.PathError{Op: "create", Path: to, Err: fs.ErrExist}
	}
	return os.Rename(from, to)
}

func finish(temporary *os.File, path string, write func(*os.File) error, rename func(from, to string) error) error {
	err := write(temporary)
	if err == nil {
		err = temporary.Sync()
	}
	err = errors.Join(err, temporary.Close())
	if err == nil {
		err = rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir flushes a directory, so that the creation, renaming and removal of its files survive a crash.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
