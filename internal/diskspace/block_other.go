//go:build !linux

package diskspace

import "golang.org/x/sys/unix"

// blockBytes returns the unit in which statfs counts blocks. macOS has no Frsize, and reports the size of a transfer as Iosize.
func blockBytes(s *unix.Statfs_t) int64 { return int64(s.Bsize) }
