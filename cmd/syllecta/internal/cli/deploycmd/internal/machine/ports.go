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

// Addresses are those of one node, each as host:port.
type Addresses struct {
	HTTP   string `json:"http"`
	Raft   string `json:"raft"`
	Gossip string `json:"gossip"`
}

// wildcard also accepts IPv6.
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

// hold opens the ports, so that other machines can tell a firewall from a node that does not run yet. The kernel completes a connection
// that nobody accepts. A datagram of one byte gets an empty reply, which no holder replies to.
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
				_, _ = udp.WriteTo(nil, from) // the sender reports a reply that does not arrive
			}
		}
	})
	return release, nil
}

// Run makes the trial from this machine.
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
	return Outcome{slices.Compact(slices.DeleteFunc(failures, func(f string) bool { return f == "" }))}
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

// ping takes a reply from any address, because a machine with several addresses may reply from another one.
func ping(to *net.UDPAddr) error {
	if to.IP.IsLoopback() {
		return fmt.Errorf("the name leads to %s, which is not another machine", to.IP)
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
