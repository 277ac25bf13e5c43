//go:build !portable

package durable

import "golang.org/x/sys/unix"

// renameExclusive renames a file atomically, unless the new name exists. Some file systems do not support that.
func renameExclusive(from, to string) error { return unix.RenamexNp(from, to, unix.RENAME_EXCL) }
