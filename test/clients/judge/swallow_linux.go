package judge

import (
	"cmp"
	"syscall"
)

// swallow(true) makes the kernel drop all packets for this listener, so that a dial hangs. swallow(false) undoes that.
// Neither needs a privilege.
func (a *address) swallow(on bool) error {
	raw, err := a.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) {
		if on {
			//lint:ignore SA1019 The replacement is a module that nothing else here needs.
			failure = syscall.AttachLsf(int(fd), []syscall.SockFilter{{Code: syscall.BPF_RET | syscall.BPF_K}})
		} else {
			failure = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_DETACH_FILTER, 0)
		}
	})
	return cmp.Or(err, failure)
}
