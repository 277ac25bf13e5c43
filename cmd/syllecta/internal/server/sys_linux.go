//go:build !portable

package server

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// serverTimerSlack is how late the kernel may wake a sleeping thread of a node. A node needs no timer finer than tens of
// milliseconds. But Go's monitor thread asks to wake every 20 µs while any thread is in a system call, and the thread that
// flushes the log is always in a system call. With the kernel's default slack of 50 µs, these wake-ups cost a tenth of the
// CPU time of a cluster under load.
const serverTimerSlack = 2 * time.Millisecond

// RelaxTimers gives this process a timer slack of at least serverTimerSlack. Each thread has its own slack, which it inherits
// from the thread that starts it; see PR_SET_TIMERSLACK in prctl(2). Go's monitor thread starts before any of our code, so it
// would keep the default slack. RelaxTimers therefore sets the slack and then executes the program again.
//
// RelaxTimers does nothing if the process has the slack already. If the kernel refuses the slack, the process only runs
// slower.
func RelaxTimers() {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if slack, err := timerSlack(); err != nil || slack >= serverTimerSlack {
		return
	}
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(serverTimerSlack), 0, 0, 0); err != nil {
		return
	}
	// Check that the slack has taken effect, because the kernel gives a real-time thread no slack. Without this check, such
	// a process would execute itself again and again.
	if slack, err := timerSlack(); err != nil || slack < serverTimerSlack {
		return
	}
	if program, err := os.Executable(); err == nil {
		_ = syscall.Exec(program, os.Args, os.Environ()) // returns only if it fails
	}
}

// timerSlack returns the timer slack of the calling thread.
func timerSlack() (time.Duration, error) {
	ns, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	return time.Duration(ns), err
}
