// Package hostdial connects to hosts by name, also while the name servers are slow or down.
//
// If the first name server is silent, each lookup takes five seconds, which is longer than our attempts to connect. net.Dialer
// would cancel the lookup with the attempt, so no attempt would ever succeed. Here, a lookup outlives its attempt, and a
// connection uses the last answer if the name servers fail or take too long. This is not a cache: working name
// servers are asked for every connection.
package hostdial

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	// nextAddressDelay is the longest time that a Dialer waits for one address of a host before it also tries the next.
	nextAddressDelay = 250 * time.Millisecond
	// tryAllWithin shortens that delay for a host with many addresses.
	tryAllWithin = time.Second
)

// Dialer connects to one of the addresses of a host. Names and Timeout are required.
type Dialer struct {
	Names *Names
	// Timeout limits the wait for the addresses, and then the time to connect.
	Timeout time.Duration
	// First selects the address to begin with. It may exceed the number of addresses.
	First int
	// Connect replaces net.Dialer for the connection to one IP address.
	Connect func(ctx context.Context, network, address string) (net.Conn, error)
}

// DialContext connects to an address of the form host:port.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	addresses, err := d.Addresses(ctx, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	if len(addresses) == 1 {
		return d.connect(ctx, network, addresses[0])
	}
	return d.connectToAny(ctx, network, addresses)
}

// Addresses replaces the host in host:port with each of its IP addresses, in the order in which d tries them.
func (d Dialer) Addresses(ctx context.Context, address string) ([]string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !isName(host) {
		return []string{address}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	ips, err := d.Names.Lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	addresses := make([]string, len(ips))
	for i := range addresses {
		ip := ips[(d.First+i)%len(ips)]
		addresses[i] = net.JoinHostPort(ip.String(), port)
	}
	return addresses, nil
}

// isName reports whether a host needs a lookup.
func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

func (d Dialer) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if d.Connect != nil {
		return d.Connect(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// connectToAny returns the first connection that succeeds, or the first error if all fail. It tries the addresses concurrently,
// and starts the next one after a short delay or a failure. net.Dialer would spend its time on a first address that drops packets.
func (d Dialer) connectToAny(ctx context.Context, network string, addresses []string) (net.Conn, error) {
	type dialed struct {
		conn net.Conn
		err  error
	}
	results := make(chan dialed)
	returned := make(chan struct{})
	defer close(returned)

	try := func(address string) {
		conn, err := d.connect(ctx, network, address)
		select {
		case results <- dialed{conn, err}:
		case <-returned: // another address has won
			if err == nil {
				conn.Close()
			}
		}
	}

	delay := min(nextAddressDelay, min(d.Timeout, tryAllWithin)/time.Duration(len(addresses)))
	var begun, failed int
	var firstErr error
	for failed < len(addresses) {
		var nextIsDue <-chan time.Time
		if begun < len(addresses) {
			nextIsDue = time.After(delay)
			go try(addresses[begun])
			begun++
		}
		select {
		case <-nextIsDue:
		case result := <-results:
			if result.err == nil {
				return result.conn, nil
			}
			failed++
			firstErr = cmp.Or(firstErr, result.err)
		}
	}
	return nil, firstErr
}
