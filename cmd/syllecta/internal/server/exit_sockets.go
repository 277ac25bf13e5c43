package server

import (
	"os"
	"strconv"
	"syscall"
	"time"
)

// hangUpWithin limits the shutdown of the sockets. Together with exitWithin, it stays below a second.
const hangUpWithin = 200 * time.Millisecond

// hangUpAndExit shuts down the process's listeners and connections, and exits. The kernel would close them only after the
// last thread has returned from a stalled disk. Until then, the node would accept connections and never respond.
//
// It works on file descriptors, because the owners of the sockets may hold their mutexes while they wait for that disk. Files
// stay open, so the data directory stays locked while a write may still complete.
func hangUpAndExit(code int) {
	time.AfterFunc(hangUpWithin, func() { os.Exit(code) })
	shutDownSockets()
	shutDownSockets() // a listener may have accepted connections during the first pass
	os.Exit(code)
}

func shutDownSockets() {
	open, _ := os.ReadDir("/dev/fd") // without the list, the sockets are left to the kernel
	for _, entry := range open {
		fd, _ := strconv.Atoi(entry.Name())
		if fd > syscall.Stderr && isNetworkSocket(fd) {
			_ = syscall.Shutdown(fd, syscall.SHUT_RDWR) // fails if the peer has already left
		}
	}
}

// isNetworkSocket excludes Unix sockets, such as that of the journal, because other processes may share them.
func isNetworkSocket(fd int) bool {
	address, _ := syscall.Getsockname(fd) // nil for a file
	switch address.(type) {
	case *syscall.SockaddrInet4, *syscall.SockaddrInet6:
		return true
	default:
		return false
	}
}
