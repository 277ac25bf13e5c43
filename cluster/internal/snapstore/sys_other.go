//go:build !linux || portable

package snapstore

import "os"

// writeOut leaves it to the kernel when to write.
func writeOut(*os.File, int64, int64) {}
