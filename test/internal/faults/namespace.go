package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"
)

// namespace is a network namespace without a name. It vanishes with all its devices as soon as this process and its children
// have ended, however they end. So a later run never has anything to clean up.
type namespace struct{ file *os.File }

// ownNamespace returns the namespace in which this process started.
var ownNamespace = sync.OnceValues(currentNamespace)

// currentNamespace returns the namespace of the calling thread.
func currentNamespace() (*namespace, error) {
	f, err := os.Open("/proc/thread-self/ns/net")
	return &namespace{f}, err
}

// newNamespace makes an empty namespace.
func newNamespace() (ns *namespace, err error) {
	own, err := ownNamespace()
	if err != nil {
		return nil, err
	}
	err = own.do(func() error {
		if err := unshareNetwork(); err != nil {
			return fmt.Errorf("new network namespace: %w", err)
		}
		ns, err = currentNamespace()
		return err
	})
	return ns, err
}

// pathOf returns a path by which other programs can reach an open file.
func pathOf(f *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), f.Fd()) }

// path returns a path by which other programs can reach the namespace.
func (ns *namespace) path() string { return pathOf(ns.file) }

func (ns *namespace) close() { ns.file.Close() }

// do calls f on a thread that is inside the namespace. The sockets and processes that f creates stay in the namespace.
func (ns *namespace) do(f func() error) error {
	home, err := ownNamespace()
	if err != nil {
		return err
	}
	runtime.LockOSThread()
	if err := ns.enter(); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	err = f()
	if back := home.enter(); back != nil {
		// The thread is stuck in the wrong namespace. Leave it locked, so that Go ends it together with this goroutine.
		return errors.Join(err, back)
	}
	runtime.UnlockOSThread()
	return err
}

// command runs a program inside the namespace; input is its standard input.
func (ns *namespace) command(input, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Stdin = strings.NewReader(input)
	var out []byte
	err := ns.do(func() (err error) {
		out, err = cmd.CombinedOutput()
		return err
	})
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}

// DialPatience is the timeout of one attempt to connect.
const DialPatience = 2 * time.Second

// Dial connects to an address from inside the network that the address belongs to. That is either one of the test's virtual
// networks, or this machine's own network.
func Dial(ctx context.Context, kind, address string) (conn net.Conn, err error) {
	d := &net.Dialer{Timeout: DialPatience}
	hub := hubOf(address)
	if hub == nil {
		return d.DialContext(ctx, kind, address)
	}
	err = hub.do(func() error {
		conn, err = d.DialContext(ctx, kind, address)
		return err
	})
	return conn, err
}

// namespacesWork returns the reason why this machine cannot create virtual networks, or nil if it can. It tries only once.
var namespacesWork = sync.OnceValue(func() error {
	w, err := buildNetwork()
	if err != nil {
		return err
	}
	defer w.close()
	_, err = w.NewHost()
	return err
})
