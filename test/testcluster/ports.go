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

// Ports are reserved in the same blocks and in the same way as by `syllecta dev --port 0`: a block belongs to the process that has
// bound its base as a UDP port. So a reservation holds against all other tests and every dev, whichever user runs them. The blocks
// lie below the ports of outgoing connections, so that a killed node finds its own free again.
const firstPort, blocks = 10_000, 560

// reserve returns a free block: ten ports in a row from base, and from 100, 200 and 300 above it. The addresses are all of those but
// the base. They are the caller's until it closes the lock, or ends.
func reserve() (base int, addresses []string, lock io.Closer, err error) {
	for _, block := range rand.Perm(blocks) {
		base, addresses = firstPort+block/10*400+block%10*10, nil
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
	// A process that starts meanwhile would hold copies of the sockets until its exec. Other systems take this lock inside Listen.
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

// FreeBlock returns a base for `syllecta dev --port`: ten ports in a row from there, and from 100, 200 and 300 above it, are
// the test's until it ends. The base ends in 0, and is free only for TCP.
func FreeBlock(t testing.TB) int {
	t.Helper()
	base, _, lock, err := reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	return base
}

var reserved struct {
	sync.Mutex
	unused []string
	locks  []io.Closer // or the garbage collector would close them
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
		reserved.unused, reserved.locks = append(reserved.unused, addresses...), append(reserved.locks, lock)
	}
	addresses := reserved.unused[:count:count]
	reserved.unused = reserved.unused[count:]
	return addresses, nil
}

// FreeAddress is FreeAddresses for one address. It also serves as a server that is down, whereas the port of a closed
// httptest.Server may go to another test at once.
func FreeAddress(t testing.TB) string {
	t.Helper()
	addresses, err := FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	return addresses[0]
}
