//go:build !linux || portable

package once

import (
	"cmp"
	"os"
	"runtime"
	"syscall"
)

// On systems other than Linux, the supervisor can signal only the command and its process group.

func ownProgram() (string, error) { return os.Executable() }

func adoptOrphans() {}

func dieWithParent(*syscall.SysProcAttr) {}

func descendants([]int) []int { return nil }

// unreadBytes is the request code of the ioctl FIONREAD, which returns how many bytes wait in a pipe. The code on Linux
// differs from the code on macOS and the BSDs. Linux is listed here because it also uses this file, under the build tag
// `portable`.
var unreadBytes = cmp.Or(map[string]uint{"linux": 0x541b}[runtime.GOOS], 0x4004667f)
