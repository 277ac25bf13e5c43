package testcluster

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"
)

// Ports are reserved in blocks. The blocks and the method are the same as those of `syllecta dev --port 0`: a process owns a
// block while it has bound the block's first port, the base, for UDP. So all other tests and every `syllecta dev` respect a
// reservation, whichever user runs them.
//
// The blocks lie below the range of ports that the system uses for outgoing connections, so that a killed node finds its
// ports still free when it restarts.
const firstPort, blocks = 10_000, 560

// blockedByBrowsers is a base to which Chromium refuses to connect, with ERR_UNSAFE_PORT.
const blockedByBrowsers = 10_080

// reserve reserves a free block. A block has four ranges of ten ports, which start at base, base+100, base+200 and base+300.
// reserve returns the addresses of all these ports except base. They belong to the caller until it closes `lock`, or exits.
func reserve() (base int, addresses []string, lock io.Closer, err error) {
	for _, block := range rand.Perm(blocks) {
		base = firstPort + block/10*400 + block%10*10
		if base == blockedByBrowsers {
			continue
		}
		addresses = nil
		for i := range 40 {
			addresses = append(addresses, fmt.Sprint("127.0.0.1:", base+i/10*100+i%10))
		}
		lock, err := net.ListenPacket("udp", addresses[0])
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return 0, nil, nil, fmt.Errorf("reserving ports: %w", err)
		}
		if allFree(addresses, addresses[1:]) {
			return base, addresses[1:], lock, nil
		}
		lock.Close()
	}
	return 0, nil, nil, errors.New("there are too few free ports")
}

// allFree reports whether no other program has bound any of the addresses.
func allFree(tcp, udp []string) bool {
	// Prevent forks during this check. A child process would inherit the sockets that the check opens, and would keep their
	// ports bound until its exec. The lock is needed only on Linux, because on other systems net.Listen takes it itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	for _, address := range tcp {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return false
		}
		l.Close()
	}
	for _, address := range udp {
		c, err := net.ListenPacket("udp", address)
		if err != nil {
			return false
		}
		c.Close()
	}
	return true
}

// FreeBlock returns a base port for `syllecta dev --port`. The four ranges of ten ports that start at base, base+100,
// base+200 and base+300 belong to the test until it ends. The base is a multiple of 10. It is free only for TCP, because the
// reservation has bound it for UDP.
func FreeBlock(t testing.TB) int {
	t.Helper()
	base, _, lock, err := reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	return base
}

// reserved holds the blocks that FreeAddresses has reserved. Its mutex guards both fields.
var reserved struct {
	sync.Mutex
	unused []string
	locks  []io.Closer // kept so that the garbage collector does not close them
}

// FreeAddresses returns addresses on loopback, free for TCP and UDP, that no other caller gets while this process runs.
func FreeAddresses(count int) ([]string, error) {
	reserved.Lock()
	defer reserved.Unlock()
	for len(reserved.unused) < count {
		_, addresses, lock, err := reserve()
		if err != nil {
			return nil, err
		}
		reserved.unused = append(reserved.unused, addresses...)
		reserved.locks = append(reserved.locks, lock)
	}
	addresses := reserved.unused[:count:count]
	reserved.unused = reserved.unused[count:]
	return addresses, nil
}

// FreeAddress is FreeAddresses for one address. A test can also use the address to stand for a server that is down. The
// address of a closed httptest.Server is not safe for that, because another test may get its port at once.
func FreeAddress(t testing.TB) string {
	t.Helper()
	addresses, err := FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	return addresses[0]
}
