// Package durable replaces files so that a crash or a power failure leaves either the old content or all of the new.
package durable

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace creates or replaces the file at path with the content that write produces. The file has mode 0600, unless write changes that.
func Replace(path string, write func(*os.File) error) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.tmp")
	if err != nil {
		return err
	}
	return ReplaceWith(temporary, path, write)
}

// ReplaceWith is [Replace] for a caller that chooses the temporary file, which must be in the directory of path. ReplaceWith closes that
// file, and renames or removes it. After an error path is unchanged, unless only the last step has failed, the sync of the directory.
func ReplaceWith(temporary *os.File, path string, write func(*os.File) error) error {
	err := write(temporary)
	if err == nil {
		err = temporary.Sync()
	}
	if err = errors.Join(err, temporary.Close()); err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes created, renamed and removed files of a directory durable.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
