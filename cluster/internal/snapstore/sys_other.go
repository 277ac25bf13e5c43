//go:build !linux || portable

package snapstore

import "os"

// writeOut does nothing on this platform, so the kernel decides when to write.
func writeOut(*os.File, int64, int64) {}

// giveToOwner does nothing on this platform. So a temporary directory that root has created among the snapshots still
// belongs to root. If that directory is left behind, the node tries to remove it at its next start, and logs a warning if it
// cannot.
func giveToOwner(_, _ string) {}
