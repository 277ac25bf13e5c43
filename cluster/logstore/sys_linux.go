//go:build !portable

package logstore

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// preallocate reserves disk space for a part of a file. If the file system does not support that, it returns nil, and a
// later write may find the disk full.
func preallocate(f *os.File, from, to int64) error {
	if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, from, to-from); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

// flushData makes the content of a file durable.
func flushData(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fdatasync "+f.Name(), err)
		}
	}
}

// keepAccessTime stops reads from updating the access time in the file's inode. Even with the mount option relatime, each
// read after a write would otherwise update that time, and the update goes through the file system's journal. Only the
// file's owner may set O_NOATIME, so the call can fail. The error is ignored.
func keepAccessTime(f *os.File) { _, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_NOATIME) }
