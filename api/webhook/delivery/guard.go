package delivery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// Limits of a guard's settings.
const (
	MaxAllowedPrefixes = 64
	MaxPorts           = 64
)

// DefaultPort is the port for callbacks unless the operator names others.
const DefaultPort = 443

// dialTimeout limits the total time for connecting, however many addresses a host name resolves to.
const dialTimeout = 10 * time.Second

// ErrNotAllowed means that a callback must not go to an address. The error's text leaves out the address, because tenants
// must not learn what a host name resolves to inside the operator's network.
var ErrNotAllowed = errors.New("the address is not allowed")

// Guard decides where callbacks, the requests that deliver events, may go. They may go to public addresses by https, and to
// the address ranges that the operator allows. The guard checks the IP address that is about to be dialled, so it does not
// matter what a host name resolves to, or how often that changes.
type Guard struct {
	allowed []netip.Prefix
	ports   []uint16

	resolver *net.Resolver // nil is the system's; tests set it
}

// NewGuard returns a guard. The parameter `allowed` lists up to MaxAllowedPrefixes address ranges, which need not be public.
// Callbacks may go to every port in those ranges, even without TLS. The parameter `ports` lists up to MaxPorts ports that
// are allowed on public addresses. If it is empty, only DefaultPort is allowed there.
func NewGuard(allowed []netip.Prefix, ports []uint16) (*Guard, error) {
	if len(allowed) > MaxAllowedPrefixes {
		return nil, fmt.Errorf("too many allowed address ranges: %d, and the limit is %d", len(allowed), MaxAllowedPrefixes)
	}
	if len(ports) > MaxPorts {
		return nil, fmt.Errorf("too many callback ports: %d, and the limit is %d", len(ports), MaxPorts)
	}
	g := &Guard{ports: slices.Clone(ports)}
	for _, p := range allowed {
		if !p.IsValid() || p.Addr().Is4In6() {
			return nil, fmt.Errorf("the allowed range %s is not a range of IPv4 or IPv6 addresses", p)
		}
		g.allowed = append(g.allowed, p.Masked())
	}
	if slices.Contains(ports, 0) {
		return nil, errors.New("callback ports must be 1 to 65535, not 0")
	}
	if len(ports) == 0 {
		g.ports = []uint16{DefaultPort}
	}
	return g, nil
}

// check returns ErrNotAllowed unless callbacks may go to the address. Without TLS, only the operator's ranges are allowed.
func (g *Guard) check(to netip.AddrPort, secure bool) error {
	a := to.Addr()
	if !a.IsValid() || a.Zone() != "" {
		return ErrNotAllowed
	}
	a = a.Unmap()
	if g.isAllowed(a) {
		return nil
	}
	if !isPublic(a) || !g.allowsPublic(to.Port(), secure) {
		return ErrNotAllowed
	}
	return nil
}

// allowsPublic reports whether callbacks may go to that port of a public address.
func (g *Guard) allowsPublic(port uint16, secure bool) bool {
	return secure && slices.Contains(g.ports, port)
}

// isAllowed reports whether an address is in one of the operator's ranges.
func (g *Guard) isAllowed(a netip.Addr) bool {
	return slices.ContainsFunc(g.allowed, func(p netip.Prefix) bool { return p.Contains(a) })
}

// dialer returns a dialer that connects only to allowed addresses. It checks each address of a host name that it tries,
// after the socket is created and before the socket connects.
func (g *Guard) dialer(secure bool) *net.Dialer {
	return &net.Dialer{
		Timeout:  dialTimeout,
		Resolver: g.resolver,
		ControlContext: func(_ context.Context, _, address string, _ syscall.RawConn) error {
			to, err := netip.ParseAddrPort(address)
			if err != nil {
				return ErrNotAllowed
			}
			return g.check(to, secure)
		},
	}
}
