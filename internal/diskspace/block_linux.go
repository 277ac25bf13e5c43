package diskspace

import "golang.org/x/sys/unix"

// blockBytes returns the unit in which statfs counts blocks. On Linux, that is Frsize. Bsize is only the preferred size of a
// transfer, which can be 256 times as large on virtiofs.
func blockBytes(s *unix.Statfs_t) int64 {
	if s.Frsize == 0 { // an emulation of Linux may leave it unset
		return int64(s.Bsize)
	}
	return int64(s.Frsize)
}
