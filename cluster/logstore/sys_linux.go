//go:build !portable

package logstore

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// preallocate reserves the space for a part of a file. Where the file system cannot, the writes find the space, or do not.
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

// keepAccessTime stops reads from changing the file's inode. Even with relatime, each read after a write would go through the file
// system's journal. Only the file's owner may ask for this.
func keepAccessTime(f *os.File) { _, _ = unix.FcntlInt(f.Fd(), unix.F_SETFL, unix.O_NOATIME) }
