package pipeline

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// clientNetworkBits is the length of the IPv6 prefix that identifies a client. A client with one address of a /64 can
// usually use all of them.
const clientNetworkBits = 64

// clientAddr returns the address under which the per-address limits count the client: its IPv4 address, or the /64 of its
// IPv6 address. For a client on a Unix socket, clientAddr returns the zero Addr.
//
// Anybody can write the header X-Forwarded-For, so that header is used only if it comes from a trusted proxy. All clients
// behind any other proxy share that proxy's address.
func (c *Caller) clientAddr() netip.Addr {
	if c.proxiedFor.IsValid() {
		return clientAddrAt(c.proxiedFor)
	}
	return clientAddrOf(c.remote)
}

func clientAddrOf(remote string) netip.Addr {
	hostPort, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Addr{}
	}
	return clientAddrAt(hostPort.Addr())
}

func clientAddrAt(addr netip.Addr) netip.Addr {
	addr = addr.Unmap()
	if !addr.IsValid() || addr.Is4() {
		return addr
	}
	network, _ := addr.Prefix(clientNetworkBits) // cannot fail: an IPv6 address has enough bits
	return network.Addr()
}

// OriginalClientAddr returns the address under which the per-address limits count the client. If another node has forwarded
// the request, that is still the client's address, and not the node's.
func (c *Caller) OriginalClientAddr() netip.Addr {
	addr, _ := netip.ParseAddr(c.clientAddress()) // the zero Addr if it is not known
	return clientAddrAt(addr)
}

// clientAddressHeader has the client's address when a node forwards a request.
const clientAddressHeader = "Syllecta-Caller-Address"

// clientAddress returns the client's IP address, or "" if it is unknown. The address of a forwarded request comes from the
// forwarding node.
func (c *Caller) clientAddress() string {
	if c.forwarded {
		addr, err := netip.ParseAddr(c.forwardedFor)
		return plainAddress(addr, err)
	}
	if c.proxiedFor.IsValid() {
		return c.proxiedFor.String()
	}
	hostPort, err := netip.ParseAddrPort(c.remote)
	return plainAddress(hostPort.Addr(), err)
}

func plainAddress(addr netip.Addr, err error) string {
	if err != nil {
		return ""
	}
	return addr.Unmap().WithZone("").String()
}

// proxies are the addresses of trusted proxies.
type proxies []netip.Prefix

func (p proxies) has(addr netip.Addr) bool {
	return slices.ContainsFunc(p, func(prefix netip.Prefix) bool { return prefix.Contains(addr) })
}

// clientOf returns the client of a request from a trusted proxy, and the zero Addr for any other request.
//
// Each proxy appends the address of its peer to X-Forwarded-For. So the client is the last address that is not a trusted proxy.
// The client may have made up all earlier addresses. If a proxy names no address, that proxy counts as the client.
func (p proxies) clientOf(r *http.Request) netip.Addr {
	if len(p) == 0 {
		return netip.Addr{}
	}
	client := parseHop(r.RemoteAddr)
	if !p.has(client) {
		return netip.Addr{}
	}
	for hops := strings.Join(r.Header["X-Forwarded-For"], ","); p.has(client); {
		comma := strings.LastIndexByte(hops, ',')
		hop := parseHop(hops[comma+1:])
		if !hop.IsValid() {
			break
		}
		client = hop
		hops = hops[:max(comma, 0)]
	}
	return client
}

// parseHop reads an IP address, to which some proxies add brackets or a port. It returns the zero Addr for anything else.
func parseHop(text string) netip.Addr {
	text = strings.TrimSpace(text)
	hostPort, err := netip.ParseAddrPort(text)
	addr := hostPort.Addr()
	if err != nil {
		addr, _ = netip.ParseAddr(strings.Trim(text, "[]"))
	}
	return addr.Unmap().WithZone("")
}
