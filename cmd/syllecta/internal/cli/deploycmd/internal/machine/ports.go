package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	// portWait is how long a port may stay silent before it counts as closed.
	portWait = 5 * time.Second
	// resendAfter is the time after which a datagram counts as lost.
	resendAfter = 500 * time.Millisecond
)

// Addresses has the three addresses of a node, each as host:port.
type Addresses struct {
	HTTP   string `json:"http"`
	Raft   string `json:"raft"`
	Gossip string `json:"gossip"`
}

// wildcard has the default addresses to listen on. A listener at 0.0.0.0 also accepts IPv6.
var wildcard = AddressesOf("0.0.0.0")

// AddressesOf returns the addresses of a node with the default ports.
func AddressesOf(host string) Addresses {
	return Addresses{net.JoinHostPort(host, "4000"), net.JoinHostPort(host, "4100"), net.JoinHostPort(host, "4200")}
}

// Peer is a port of another machine.
type Peer struct {
	Network string `json:"network"` // tcp or udp
	Address string `json:"address"`
}

// hold listens on a node's ports until release is called. Other machines can then test these ports before the node runs, and
// a failed test points to a firewall.
//
// For TCP, listening is enough: hold never calls Accept, because the kernel completes the handshake by itself. For UDP, hold
// answers a datagram of one byte with an empty datagram. It ignores empty datagrams, so two machines cannot keep replying to
// each other.
func hold(at Addresses) (release func(), err error) {
	var held []io.Closer
	var replying sync.WaitGroup
	release = func() {
		for _, port := range held {
			port.Close()
		}
		replying.Wait()
	}

	for _, address := range []string{at.HTTP, at.Raft, at.Gossip} {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			release()
			return nil, err
		}
		held = append(held, listener)
	}
	udp, err := net.ListenPacket("udp", at.Gossip)
	if err != nil {
		release()
		return nil, err
	}
	held = append(held, udp)

	replying.Go(func() {
		for {
			size, from, err := udp.ReadFrom(make([]byte, 2))
			if err != nil {
				return
			}
			if size == 1 {
				// The error can be ignored: if no reply arrives, the machine that is testing this port reports the failure.
				_, _ = udp.WriteTo(nil, from)
			}
		}
	})
	return release, nil
}

// Run tries to reach each peer from this machine, and to resolve the host name t.Host.
func (t Trial) Run(ctx context.Context) Outcome {
	failures := make([]string, len(t.Peers))
	var trying sync.WaitGroup
	for i, peer := range t.Peers {
		trying.Go(func() { failures[i] = peer.try(ctx) })
	}
	trying.Wait()
	if t.Host != "" {
		if _, err := net.DefaultResolver.LookupHost(ctx, t.Host); err != nil {
			failures = append(failures, "cannot resolve the name "+t.Host)
		}
	}
	failures = slices.DeleteFunc(failures, func(f string) bool { return f == "" })
	return Outcome{Failures: slices.Compact(failures)}
}

// try returns why the port cannot be reached, or "".
func (p Peer) try(ctx context.Context) string {
	host, port, _ := net.SplitHostPort(p.Address) // the dialer reports a wrong address
	conn, err := (&net.Dialer{Timeout: portWait}).DialContext(ctx, p.Network, p.Address)
	if err == nil {
		if to, isUDP := conn.RemoteAddr().(*net.UDPAddr); isUDP {
			err = ping(to)
		}
		conn.Close()
	}
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		return "cannot resolve the name " + host
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		err = failed.Err
	}
	if err != nil {
		return fmt.Sprintf("cannot reach port %s/%s of %s (%v)", port, p.Network, host, err)
	}
	return ""
}

// ping sends datagrams of one byte until it gets a reply, or portWait has passed. It accepts a reply from any address,
// because a machine with several addresses may reply from another one.
func ping(to *net.UDPAddr) error {
	if to.IP.IsLoopback() {
		return fmt.Errorf("the name resolves to the loopback address %s", to.IP)
	}
	conn, err := net.ListenUDP("udp", nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	for range portWait / resendAfter {
		if _, err = conn.WriteTo([]byte{0}, to); err == nil {
			err = conn.SetReadDeadline(time.Now().Add(resendAfter))
		}
		if err == nil {
			_, _, err = conn.ReadFrom(make([]byte, 1))
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return err
}
