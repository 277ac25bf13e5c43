package faults

import (
	"fmt"
	"sync"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/testcluster"
)

var flushCalls = []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC}

// callRequest and callResponse are the kernel's seccomp_notif and seccomp_notif_resp.
type (
	callRequest struct {
		id                 uint64
		thread, _, call, _ uint32
		_, fd              uint64
		_                  [5]uint64
	}
	callResponse struct {
		id, _      uint64
		minusErrno int32
		flags      uint32
	}
)

// heldCall is a system call of another process, which waits for this process's response.
type heldCall struct {
	listener uintptr
	request  callRequest
}

// finish makes the call return errno, which may be 0. The kernel does not execute the call.
func (c heldCall) finish(errno unix.Errno) {
	c.respond(callResponse{id: c.request.id, minusErrno: -int32(errno)})
}

// proceed lets the kernel execute the call.
func (c heldCall) proceed() {
	c.respond(callResponse{id: c.request.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE})
}

// respond ignores other errors than an interruption, because they mean that the waiting process was killed.
func (c heldCall) respond(response callResponse) {
	for ioctl(c.listener, unix.SECCOMP_IOCTL_NOTIF_SEND, &response) == unix.EINTR {
	}
}

// intercept passes certain system calls of the thread, and of the processes that it starts, to handle. It calls handle for one
// system call at a time, until the test ends.
func intercept(t testing.TB, thread testcluster.Thread, calls []uint32, handle func(heldCall)) error {
	var listener uintptr
	err := thread.Do(func() (err error) {
		listener, err = filterCalls(calls)
		return err
	})
	if err != nil {
		return fmt.Errorf("intercept system calls: %w", err)
	}
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	tasks.Go(func() { serveCalls(t, listener, handle) })
	return nil
}

// filterCalls makes these system calls of this thread, and of the processes that it starts, wait for the listener's response.
func filterCalls(calls []uint32) (listener uintptr, err error) {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the system call
	for i, call := range calls {
		toLastInstruction := uint8(len(calls) - i)
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jt: toLastInstruction})
	}
	filter = append(filter,
		unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})))
	if errno != 0 {
		return 0, errno
	}
	return listener, nil
}

// serveCalls ignores failed system calls on the listener, because they fail only for harmless reasons: a signal has
// interrupted the call, or the waiting process was killed.
func serveCalls(t testing.TB, listener uintptr, handle func(heldCall)) {
	defer unix.Close(int(listener))
	for t.Context().Err() == nil {
		waiting := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		_, err := unix.Poll(waiting, int(testcluster.PollInterval.Milliseconds()))
		if err != nil || waiting[0].Revents&unix.POLLIN == 0 {
			continue
		}
		c := heldCall{listener: listener}
		if ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, &c.request) == 0 {
			handle(c)
		}
	}
}

func ioctl[T any](fd, request uintptr, argument *T) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(unsafe.Pointer(argument)))
	return errno
}
