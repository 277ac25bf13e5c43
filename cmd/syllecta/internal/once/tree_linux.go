//go:build !portable

package once

import (
	"bytes"
	"os"
	"slices"
	"strconv"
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
func descendants(except []int) []int {
	children := map[int][]int{}
	zombies := map[int]bool{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || slices.Contains(except, pid) {
			continue
		}

		// The file has the form "pid (name) state parent …"; see proc_pid_stat(5). The constants index the fields after the name.
		const state, parent, threads = 0, 1, 17
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) <= threads {
			continue
		}
		ppid, _ := strconv.Atoi(string(fields[parent]))
		children[ppid] = append(children[ppid], pid)
		zombies[pid] = string(fields[state]) == "Z" && string(fields[threads]) == "1"
	}

	found := []int{os.Getpid()}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i]]...)
		delete(children, found[i]) // A pid that is reused during the scan could otherwise form a cycle.
	}
	return slices.DeleteFunc(found[1:], func(pid int) bool { return zombies[pid] })
}

// unreadBytes is the ioctl that returns the number of bytes waiting in a pipe.
const unreadBytes = unix.TIOCINQ
