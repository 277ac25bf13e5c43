//go:build !linux || portable

package logstore

import "os"

// preallocate reserves nothing on this platform, so a later write may find the disk full.
func preallocate(*os.File, int64, int64) error { return nil }

// flushData must use Sync, which is F_FULLFSYNC on macOS. A plain fsync there leaves the data in the cache of the drive.
func flushData(f *os.File) error { return f.Sync() }

func keepAccessTime(*os.File) {}
