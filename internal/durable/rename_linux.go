//go:build !portable

package durable

import "golang.org/x/sys/unix"

// renameExclusive renames a file atomically, unless the new name exists. Some file systems, such as NFS, do not support that.
func renameExclusive(from, to string) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
}
