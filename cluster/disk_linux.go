//go:build !portable

package cluster

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocateFile gives an empty file that size, and the space for it.
func allocateFile(f *os.File, size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) }

// nameWatch learns from inotify that a name was removed or replaced. It is polled: a goroutine, as in fsnotify, could learn of a loss
// after the next write was acknowledged.
type nameWatch struct {
	fd     int
	events [4096]byte
}

// newNameWatch returns nil if the kernel refuses, such as at its limit for one user.
func newNameWatch() *nameWatch {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil
	}
	return &nameWatch{fd: fd}
}

// add reports whether dir is watched now, or does not exist. The kernel ends the watch when dir is deleted.
func (w *nameWatch) add(dir string) bool {
	_, err := unix.InotifyAddWatch(w.fd, dir, unix.IN_DELETE|unix.IN_MOVE|unix.IN_DELETE_SELF|unix.IN_MOVE_SELF)
	return err == nil || errors.Is(err, unix.ENOENT)
}

// quiet reports whether nothing has changed since its last call.
func (w *nameWatch) quiet() bool {
	_, err := unix.Read(w.fd, w.events[:])
	return errors.Is(err, unix.EAGAIN)
}

func (w *nameWatch) close() {
	if w != nil {
		_ = unix.Close(w.fd) // it was only read from
	}
}
