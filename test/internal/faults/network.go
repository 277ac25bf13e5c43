// Package faults breaks what a process depends on. It has networks that can be partitioned and, on Linux, disks that lose
// power, stall, are slow or fail, a log pipe that blocks, and a lack of CPU time. The networks and most disks need root.
package faults

import (
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// Network is a virtual network of hosts around a switch. Each host has its own network namespace and address. This process
// sits at the switch and reaches every host. The test decides which packets pass between the hosts.
type Network struct {
	hub    *namespace
	prefix netip.Prefix
	own    netip.Addr // this process's address
	last   netip.Addr // the newest host's address

	// mu serializes NewHost and Move, which change the fields `last` and Hosts. Readers of Hosts do not lock, so they must
	// not run concurrently with NewHost.
	mu    sync.Mutex
	Hosts []*Host
}

// Host is a machine on a network.
type Host struct {
	network *Network
	ns      *namespace
	IP      netip.Addr
}

const (
	// networkBits allows about 250 addresses. The old addresses of moved hosts count, too.
	networkBits = 24
	hubHost     = 254
	hostLink    = "eth0"
)

var (
	networksMade atomic.Uint32
	// hubs maps the prefix of each virtual network to the namespace of its switch.
	hubs sync.Map
)

// hubOf returns the namespace of the switch in the virtual network to which an address (host:port) belongs. It returns nil
// if the address is in no virtual network.
func hubOf(address string) *namespace {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil
	}
	prefix, err := at.Addr().Prefix(networkBits)
	if err != nil {
		return nil
	}
	hub, _ := hubs.Load(prefix)
	ns, _ := hub.(*namespace)
	return ns
}

// switchRules filter the packets between hosts. They drop all packets between hosts that are cut off from each other, and a
// share of the packets of a lossy host. The traffic of this process does not pass through these rules.
const switchRules = `table bridge faults {
	set cut { type ipv4_addr . ipv4_addr; }
	chain forward {
		type filter hook forward priority 0;
		ip saddr . ip daddr @cut drop
		jump loss
	}
	chain loss { }
}`

// NewNetwork makes a network that ends with the test.
func NewNetwork(t *testing.T) *Network {
	t.Helper()
	testcluster.NeedRoot(t)
	if err := namespacesWork(); err != nil {
		testcluster.Missing(t, "needs network namespaces, bridges and nft: %v", err)
	}
	w, err := buildNetwork()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.close)
	return w
}

func buildNetwork() (*Network, error) {
	hub, err := newNamespace()
	if err != nil {
		return nil, err
	}
	number := networksMade.Add(1)
	base := netip.AddrFrom4([4]byte{10, byte(100 + number/256), byte(number), 0})
	own := netip.AddrFrom4([4]byte{10, base.As4()[1], base.As4()[2], hubHost})
	w := &Network{hub: hub, prefix: netip.PrefixFrom(base, networkBits), own: own, last: base}
	for _, args := range [][]string{
		{"link", "add", "br0", "type", "bridge", "forward_delay", "0"},
		{"addr", "add", netip.PrefixFrom(own, networkBits).String(), "dev", "br0"},
		{"link", "set", "br0", "up"},
		{"link", "set", "lo", "up"},
	} {
		if err := hub.command("", "ip", args...); err != nil {
			w.close()
			return nil, err
		}
	}
	if err := hub.command(switchRules, "nft", "-f", "-"); err != nil {
		w.close()
		return nil, err
	}
	hubs.Store(w.prefix, hub)
	return w, nil
}

func (w *Network) close() {
	hubs.Delete(w.prefix)
	for _, h := range w.Hosts {
		h.ns.close()
	}
	w.hub.close()
}

// NewHost adds a machine.
func (w *Network) NewHost() (*Host, error) {
	ns, err := newNamespace()
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = w.last.Next()
	h := &Host{network: w, ns: ns, IP: w.last}
	w.Hosts = append(w.Hosts, h)
	port := fmt.Sprintf("port%d", len(w.Hosts))
	for _, args := range [][]string{
		{"link", "add", port, "type", "veth", "peer", "name", hostLink, "netns", ns.path()},
		{"link", "set", port, "master", "br0", "up"},
	} {
		if err := w.hub.command("", "ip", args...); err != nil {
			return nil, err
		}
	}
	for _, args := range [][]string{
		{"addr", "add", netip.PrefixFrom(h.IP, networkBits).String(), "dev", hostLink},
		{"link", "set", hostLink, "up"},
		{"link", "set", "lo", "up"},
	} {
		if err := ns.command("", "ip", args...); err != nil {
			return nil, err
		}
	}
	return h, nil
}

// Listen opens a port of this process at the switch. Every host reaches it, whatever happens between the hosts.
func (w *Network) Listen() (l net.Listener, err error) {
	err = w.hub.do(func() error {
		l, err = net.Listen("tcp", netip.AddrPortFrom(w.own, 0).String())
		return err
	})
	return l, err
}

// OwnIP returns the address of this process at the switch.
func (w *Network) OwnIP() netip.Addr { return w.own }

// Do calls f at the switch. The sockets and processes that f creates reach every host, as this process does.
func (w *Network) Do(f func() error) error { return w.hub.do(f) }

// Unplug drops all packets to and from the host, including those of this process, until plugIn is called.
func (h *Host) Unplug(t *testing.T) (plugIn func()) {
	t.Helper()
	h.network.must(t, h.ns, "ip", "link", "set", hostLink, "down")
	return func() { h.network.must(t, h.ns, "ip", "link", "set", hostLink, "up") }
}

// Do calls f on the host. The sockets and processes that f creates stay on the host.
func (h *Host) Do(f func() error) error { return h.ns.do(f) }

// Move gives the host an address that no host has had before. The host's processes must have exited.
func (h *Host) Move(t *testing.T) {
	t.Helper()
	w := h.network
	w.mu.Lock()
	w.last = w.last.Next()
	h.IP = w.last
	w.mu.Unlock()
	for _, args := range [][]string{
		{"addr", "flush", "dev", hostLink, "scope", "global"},
		{"addr", "add", netip.PrefixFrom(h.IP, networkBits).String(), "dev", hostLink},
	} {
		h.network.must(t, h.ns, "ip", args...)
	}
}

func (w *Network) must(t *testing.T, ns *namespace, name string, args ...string) {
	t.Helper()
	if err := ns.command("", name, args...); err != nil {
		t.Fatal(err)
	}
}

// CutOneWay drops the packets that one host sends to another. Packets in the other direction still pass.
func (w *Network) CutOneWay(t *testing.T, from, to *Host) {
	t.Helper()
	w.must(t, w.hub, "nft", fmt.Sprintf("add element bridge faults cut { %s . %s }", from.IP, to.IP))
}

// Cut drops everything between two hosts.
func (w *Network) Cut(t *testing.T, a, b *Host) {
	t.Helper()
	w.CutOneWay(t, a, b)
	w.CutOneWay(t, b, a)
}

// Isolate cuts a host off from all others.
func (w *Network) Isolate(t *testing.T, h *Host) {
	t.Helper()
	for _, other := range w.Hosts {
		if other != h {
			w.Cut(t, h, other)
		}
	}
}

// Lose drops some of the packets that a host sends to others.
func (w *Network) Lose(t *testing.T, h *Host, percent int) {
	t.Helper()
	w.must(t, w.hub, "nft", fmt.Sprintf("add rule bridge faults loss ip saddr %s numgen random mod 100 < %d drop",
		h.IP, percent))
}

// LoseIncoming drops some of the packets that others send to a host.
func (w *Network) LoseIncoming(t *testing.T, h *Host, percent int) {
	t.Helper()
	w.must(t, w.hub, "nft", fmt.Sprintf("add rule bridge faults loss ip daddr %s numgen random mod 100 < %d drop",
		h.IP, percent))
}

// Heal reconnects all hosts, and ends all packet loss.
func (w *Network) Heal(t *testing.T) {
	t.Helper()
	w.must(t, w.hub, "nft", "flush set bridge faults cut; flush chain bridge faults loss")
}
