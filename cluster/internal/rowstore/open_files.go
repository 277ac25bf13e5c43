package rowstore

import (
	"math"
	"syscall"
)

// A store uses at most 1/openFilesShare of the process's file descriptors for tables. A node can have up to three stores
// open: its own, a second while it installs a snapshot, and a third while it checks a backup.
const (
	openFilesShare                   = 16
	fewestOpenTables, mostOpenTables = 4, 990
)

// OpenFileLimit returns how many files the process may have open. Go's runtime has already raised the soft limit to the hard
// limit.
func OpenFileLimit() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// openTables returns how many tables a store keeps open. It opens the others for each use.
func openTables(limit int) int {
	return min(max(limit/openFilesShare, fewestOpenTables), mostOpenTables)
}
