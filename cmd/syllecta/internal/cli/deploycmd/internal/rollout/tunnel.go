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
	// tunnelWait bounds the login and the connection on the machine.
	tunnelWait = time.Minute
	// maxGreetingBytes bounds what the user's login scripts may print before a tunnel opens.
	maxGreetingBytes = 64 << 10
)

// route is the way to a node's API: the machine on which a tunnel ends, and the address to which that machine connects.
type route struct {
	via     *Host
	address string
}

// routeTo reaches a node's API on its own machine, where no firewall is in the way and no name needs to resolve.
func routeTo(h *Host) route {
	host, port, _ := net.SplitHostPort(h.settings.Get("http_addr")) // the node has checked its settings
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return route{h, net.JoinHostPort(host, port)}
}

// dial opens a connection through ssh. The process of ssh ends with the connection, or with ctx.
func (r *Rollout) dial(ctx context.Context, to route) (net.Conn, error) {
	host, port, err := net.SplitHostPort(to.address)
	if err != nil {
		return nil, err
	}
	conn, other, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("opening a tunnel: %w", err)
	}
	var said tail
	cmd := to.via.command(ctx, "bash --norc -ec "+cli.ShellWord(relay))
	cmd.Stdin = other
	cmd.Stdout = other
	cmd.Stderr = &said
	if err := errors.Join(cmd.Start(), other.Close()); err != nil {
		conn.Close()
		return nil, fmt.Errorf("starting ssh: %w", err)
	}
	if err := awaitRelay(conn, host, port); err != nil {
		conn.Close()
		_ = cmd.Process.Kill() // it has usually ended by itself
		_ = cmd.Wait()         // what ssh has said tells more than its exit code
		return nil, fmt.Errorf("%s cannot connect to %s: %s", to.via.Login, to.address, said.lastLine(err))
	}
	r.tunnels.Go(func() { _ = cmd.Wait() }) // the user of the connection sees its end
	return conn, nil
}

// awaitRelay tells the relay where to connect, and skips all that precedes its reply. It reads single bytes, so that it takes none of
// the server's.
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
			return errors.New("the login prints too much")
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
