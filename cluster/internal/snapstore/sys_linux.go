//go:build !portable

package snapstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeOut sends a part of a file to the disk. It makes nothing durable, so an error does not matter.
func writeOut(f *os.File, from, bytes int64) {
	_ = unix.SyncFileRange(int(f.Fd()), from, bytes,
		unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
}
