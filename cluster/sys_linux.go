//go:build !portable

package cluster

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocateFile gives an empty file that size, and the space for it.
func allocateFile(f *os.File, size int64) error { return unix.Fallocate(int(f.Fd()), 0, 0, size) }
