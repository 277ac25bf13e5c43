// Package diskspace measures file systems.
package diskspace

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Of returns the free and the total bytes of the file system that holds dir. Space that is reserved for root is not free.
func Of(dir string) (free, total int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, 0, fmt.Errorf("free space of %s: %w", dir, err)
	}
	free, total = inBytes(&s)
	return free, total, nil
}

func inBytes(s *unix.Statfs_t) (free, total int64) {
	unit := blockBytes(s)
	return int64(s.Bavail) * unit, int64(s.Blocks) * unit
}
