package rollout

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

const (
	// tunnelWait limits the time to log in to a machine and to connect from there to the tunnel's address.
	tunnelWait = time.Minute
	// maxGreetingBytes limits the output of the user's login scripts before a tunnel opens.
	maxGreetingBytes = 64 << 10
)

// route describes a tunnel to a node's API: the machine on which the tunnel ends, and the address to which that machine
// connects.
type route struct {
	via     *Host
	address string
}

// routeTo returns a route that reaches a node's API from the machine on which the node runs, so that firewalls and DNS do
// not matter.
func routeTo(h *Host) route {
	host, port, _ := net.SplitHostPort(h.settings.Get("http_addr")) // the node has checked its settings
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return route{h, net.JoinHostPort(host, port)}
}

// dial opens a connection through ssh. The process of ssh ends with the connection, or with ctx.
func (n *network) dial(ctx context.Context, to route) (net.Conn, error) {
	host, port, err := net.SplitHostPort(to.address)
	if err != nil {
		return nil, err
	}
	conn, other, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("opening a tunnel: %w", err)
	}

	var stderr tail
	cmd := to.via.command(ctx, "bash --norc -ec "+cli.ShellWord(relay))
	cmd.Stdin = other
	cmd.Stdout = other
	cmd.Stderr = &stderr
	if err := errors.Join(cmd.Start(), other.Close()); err != nil {
		conn.Close()
		return nil, fmt.Errorf("starting ssh: %w", err)
	}

	if err := awaitRelay(conn, host, port); err != nil {
		conn.Close()
		_ = cmd.Process.Kill() // ssh has usually ended by itself
		_ = cmd.Wait()         // its standard error says more than its exit code
		return nil, fmt.Errorf("%s cannot connect to %s: %s", to.via.Login, to.address, stderr.lastLine(err))
	}
	n.background.Go(func() { _ = cmd.Wait() }) // if ssh fails, the caller notices that the connection has closed
	return conn, nil
}

// awaitRelay tells the relay, the script at the far end of the tunnel, where to connect. It then skips all output up to the
// relay's reply. It reads single bytes, so that it consumes no byte of the server's response.
func awaitRelay(conn net.Conn, host, port string) error {
	if err := conn.SetDeadline(time.Now().Add(tunnelWait)); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(conn, host, port); err != nil {
		return err
	}
	var greeting strings.Builder
	for !strings.HasSuffix(greeting.String(), relayOpen+"\n") {
		if greeting.Len() == maxGreetingBytes {
			return errors.New("the login scripts print too much output")
		}
		if _, err := io.CopyN(&greeting, conn, 1); err != nil {
			return err
		}
	}
	return conn.SetDeadline(time.Time{})
}

// socketPair returns a connection, and its other end as a file for a child process.
func socketPair() (net.Conn, *os.File, error) {
	syscall.ForkLock.RLock() // no other child may inherit the sockets
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}

	own := os.NewFile(uintptr(fds[0]), "tunnel")
	defer own.Close()
	other := os.NewFile(uintptr(fds[1]), "tunnel")
	conn, err := net.FileConn(own)
	if err != nil {
		return nil, nil, errors.Join(err, other.Close())
	}
	return conn, other, nil
}
