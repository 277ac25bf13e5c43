//go:build !portable

package once

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// ownProgram returns a path to this program, which stays valid if an upgrade has replaced the program's file.
func ownProgram() (string, error) { return "/proc/self/exe", nil }

// adoptOrphans makes this process the new parent of each descendant whose own parent ends.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// dieWithParent makes the kernel kill the user's command when its parent, the supervisor process, dies. That stops the
// command even if the supervisor is killed together with the `syllecta once` process that holds the lock.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// descendants returns the ids of the living descendants of this process, parents first. It leaves out the processes that the
// parameter `except` lists, and their descendants.
func descendants(except []int) []int { return descendantsIn("/proc", os.Getpid(), except) }

func descendantsIn(proc string, ancestor int, except []int) []int {
	children := map[int][]int{}
	zombies := map[int]bool{}
	entries, _ := os.ReadDir(proc)
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || slices.Contains(except, pid) {
			continue
		}

		// The file "stat" has the same facts, but reading it blocks while its process is in execve. So any slow process on the
		// machine could delay the signals until the lease has expired.
		status, _ := os.ReadFile(filepath.Join(proc, entry.Name(), "status"))
		parent, err := strconv.Atoi(statusField(status, "PPid"))
		if err != nil {
			continue // the process has ended
		}
		children[parent] = append(children[parent], pid)
		zombies[pid] = strings.HasPrefix(statusField(status, "State"), "Z") && statusField(status, "Threads") == "1"
	}

	found := []int{ancestor}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i]]...)
		delete(children, found[i]) // A pid that is reused during the scan could otherwise form a cycle.
	}
	return slices.DeleteFunc(found[1:], func(pid int) bool { return zombies[pid] })
}

// statusField returns a value of proc_pid_status(5), or "". The process's name cannot imitate a field, because the kernel
// escapes its line breaks.
func statusField(status []byte, name string) string {
	_, rest, _ := bytes.Cut(status, []byte("\n"+name+":\t"))
	value, _, _ := bytes.Cut(rest, []byte("\n"))
	return string(value)
}

// unreadBytes is the ioctl that returns the number of bytes waiting in a pipe.
const unreadBytes = unix.TIOCINQ
