//go:build !linux

package judge

// swallow does nothing on this system. On Linux it makes the kernel drop a listener's packets, so that a dial hangs. On
// other systems a dial does not hang, and only the connections that are already open fall silent.
func (a *address) swallow(bool) error { return nil }
