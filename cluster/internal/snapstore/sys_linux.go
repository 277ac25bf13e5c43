//go:build !portable

package snapstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeOut sends a part of a file to the disk. No caller relies on it for durability, so an error does not matter.
func writeOut(f *os.File, from, bytes int64) {
	_ = unix.SyncFileRange(int(f.Fd()), from, bytes,
		unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
}

// giveToOwner changes the owner of path to the owner of dir, if the process runs as root. A node that runs as the owner of
// dir can then remove a directory that root has left behind. giveToOwner ignores errors, because a starting node warns about
// a directory that it cannot remove.
func giveToOwner(path, dir string) {
	var info unix.Stat_t
	if os.Geteuid() == 0 && unix.Stat(dir, &info) == nil {
		_ = os.Lchown(path, int(info.Uid), -1)
	}
}
