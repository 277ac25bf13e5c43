package delivery

import (
	"context"
	"net/netip"
	"net/url"
)

// proxyTargets returns the targets that a proxy may be asked to connect to in order to reach hostPort. These are up to
// maxProxyTargets allowed addresses of the host.
//
// If the parameter `resolve` is false, a host name is returned unresolved, and the proxy resolves it. The guard then does not
// know the address, so it cannot tell whether the host is in one of the ranges that the operator has allowed. It therefore
// applies the rules for public addresses: the connection must use https and an allowed port.
func (g *Guard) proxyTargets(ctx context.Context, hostPort string, secure, resolve bool) (targets []string, err error) {
	u := &url.URL{Host: hostPort}
	port, portErr := portOf(u)
	literal, isAddress, hostErr := hostAddress(u)
	addresses := []netip.Addr{literal}
	switch {
	case portErr != nil || hostErr != nil:
		return nil, ErrNotAllowed
	case isAddress:
	case !resolve && g.allowsPublic(port, secure):
		return []string{hostPort}, nil
	case !resolve:
		return nil, ErrNotAllowed
	default:
		if addresses, err = g.resolver.LookupNetIP(ctx, "ip", u.Hostname()); err != nil {
			return nil, err
		}
	}

	for _, a := range addresses {
		to := netip.AddrPortFrom(a.Unmap(), port)
		if g.check(to, secure) == nil && len(targets) < maxProxyTargets {
			targets = append(targets, to.String())
		}
	}
	if targets == nil {
		return nil, ErrNotAllowed
	}
	return targets, nil
}
