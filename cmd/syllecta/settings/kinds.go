package settings

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/words"
)

// maxTextBytes bounds a setting that is free text, such as a path.
const maxTextBytes = 4096

func freeText(name, unit, def, allowed, usage string, to *string) setting {
	return setting{name: name, unit: unit, def: def, allowed: allowed, usage: usage,
		set: func(value string) bool {
			*to = value
			return len(value) <= maxTextBytes && !strings.ContainsRune(value, 0)
		}}
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// IsName reports whether text can name a node or a cluster.
func IsName(text string) bool { return namePattern.MatchString(text) }

// identifier returns a setting whose value names a node or a cluster. The value may be empty if there is no default.
func identifier(flag, def, usage string, to *string) setting {
	return setting{name: flag, unit: "name", def: def, usage: usage,
		allowed: "1 to 63 letters, digits, dots, dashes or underscores, starting with a letter or digit",
		set: func(value string) bool {
			*to = value
			if value == "" {
				return def == ""
			}
			return IsName(value)
		}}
}

func choice(name, def string, choices []string, usage string, to *string) setting {
	return setting{name: name, unit: "word", def: def, usage: usage, choices: choices, allowed: OneOf(choices),
		set: func(value string) bool {
			*to = value
			return slices.Contains(choices, value)
		}}
}

// OneOf lists words that are allowed: "a, b or c".
func OneOf(allowed []string) string { return words.OneOf(allowed) }

// whole is the constraint for the integer types of settings.
type whole interface{ ~int | ~int64 | ~uint64 }

func integer[T whole](name, unit string, def, low, high int64, usage string, to *T) setting {
	return setting{name: name, unit: unit, def: strconv.FormatInt(def, 10), usage: usage,
		allowed: wholeNumber(unit, low, high), number: true,
		set: func(value string) bool {
			n, ok := parseWhole(value, low, high)
			*to = T(n)
			return ok
		}}
}

// span returns a setting for a duration that is given as a whole number of units, such as seconds. The parameters low and
// high bound that number.
func span(name, units string, def, unit time.Duration, low, high int64, usage string, to *time.Duration) setting {
	return setting{name: name, unit: units, def: strconv.FormatInt(int64(def/unit), 10), usage: usage,
		allowed: wholeNumber(units, low, high),
		set: func(value string) bool {
			n, ok := parseWhole(value, low, high)
			*to = time.Duration(n) * unit
			return ok
		}}
}

// wholeNumber describes the allowed values of an integer setting, for the help and for errors.
func wholeNumber(unit string, low, high int64) string {
	alternatives := map[string]string{
		"bytes":        ", or a size such as 1MB",
		"seconds":      ", or a duration such as 7d",
		"milliseconds": ", or a duration such as 90s",
	}
	return fmt.Sprintf("a whole number from %d to %d%s", low, high, alternatives[unit])
}

func parseWhole(value string, low, high int64) (int64, bool) {
	n, err := input.Whole(value)
	return n, err == nil && low <= n && n <= high
}

// duration returns a setting for a duration that is given with its unit, such as 1m30s or 7d.
func duration(name string, def, low, high time.Duration, usage string, to *time.Duration) setting {
	return setting{name: name, unit: "duration", def: def.String(), usage: usage,
		allowed: fmt.Sprintf("a duration from %v to %v, with a unit such as ms, s, m, h or d", low, high),
		set: func(value string) bool {
			d, err := input.Duration(value)
			*to = d
			return err == nil && low <= d && d <= high
		}}
}

// toggle returns a boolean setting that is off by default.
func toggle(name, usage string, to *bool) setting {
	return setting{name: name, unit: "bool", def: "false", usage: usage, allowed: "true or false",
		choices: []string{"true", "false"}, boolean: true,
		set: func(value string) bool {
			*to = value == "true"
			return value == "true" || value == "false"
		}}
}

// address returns a setting for a host:port. The value of an optional setting may be empty.
func address(name, def string, optional bool, usage string, to *string) setting {
	return setting{name: name, unit: "host:port", def: def, usage: usage,
		allowed: "a host or IP address, a colon and a port from 1 to 65535",
		set: func(value string) bool {
			*to = value
			if value == "" {
				return optional
			}
			return isHostPort(value)
		}}
}

func withAlias(env string, s setting) setting {
	s.alias = env
	return s
}

// maxJoin bounds the list of nodes to join.
const maxJoin = 64

func (n *Node) setJoin(value string) bool {
	return parseList(value, maxJoin, &n.Cluster.Join, func(address string) (string, bool) {
		return address, isHostPort(address) && !isWildcard(address)
	})
}

// parseList parses a comma-separated list into *to, and skips empty elements. It reports whether every element is valid and
// the list has no more than limit elements.
func parseList[T any](value string, limit int, to *[]T, parse func(string) (T, bool)) bool {
	*to = nil
	for part := range strings.SplitSeq(value, ",") {
		part = input.Value(part)
		if part == "" {
			continue
		}
		element, ok := parse(part)
		if !ok {
			return false
		}
		*to = append(*to, element)
	}
	return len(*to) <= limit
}

// setHTTPAdvertise accepts a base URL or a host:port. [Node.reconcile] later adds the scheme to a host:port.
func (n *Node) setHTTPAdvertise(value string) bool {
	if value == "" || isHostPort(value) {
		n.Cluster.HTTPURL = value
		return value == "" || !isWildcard(value)
	}
	u := parseBaseURL(value)
	if u == nil {
		return false
	}
	n.Cluster.HTTPURL = u.String()
	return true
}

// parseBaseURL parses an http or https URL that has only a scheme and a host. It returns nil for any other value, and for a
// wildcard host.
func parseBaseURL(value string) *url.URL {
	u, err := url.Parse(value)
	if err != nil {
		return nil
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	if !isHTTP || isWildcardHost(u.Hostname()) {
		return nil
	}
	hasPath := u.Path != "" && u.Path != "/"
	if hasPath || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}
}

func (n *Node) setPublicURL(value string) bool {
	n.API.PublicURL = nil
	if value != "" {
		n.API.PublicURL = parseBaseURL(value)
	}
	return value == "" || n.API.PublicURL != nil
}

const maxTrustedProxies = 256

// setTrustedProxies sets addresses and ranges of addresses. It refuses the range of all addresses, because every client
// could then forge its address in X-Forwarded-For.
func (n *Node) setTrustedProxies(value string) bool {
	return parseList(value, maxTrustedProxies, &n.API.TrustedProxies, func(text string) (netip.Prefix, bool) {
		if addr, err := netip.ParseAddr(text); err == nil {
			addr = addr.Unmap()
			return netip.PrefixFrom(addr, addr.BitLen()), true
		}
		prefix, err := netip.ParsePrefix(text)
		return prefix, err == nil && prefix == prefix.Masked() && prefix.Bits() > 0 && !prefix.Addr().Is4In6()
	})
}

func (n *Node) setBackoffice(value string) bool {
	n.API.NoBackoffice = value == "false"
	return value == "true" || value == "false"
}

func isHostPort(value string) bool {
	host, port, err := net.SplitHostPort(value)
	if err != nil || strings.ContainsAny(host, " /@\x00") {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}

// isWildcard reports whether a host:port stands for all addresses of the machine. Nobody can connect to such an address.
func isWildcard(hostPort string) bool {
	host, _, _ := net.SplitHostPort(hostPort)
	return isWildcardHost(host)
}

func isWildcardHost(host string) bool {
	if host == "" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsUnspecified()
}

// isLoopback reports whether only this machine can reach a host:port.
func isLoopback(hostPort string) bool {
	host, _, _ := net.SplitHostPort(hostPort)
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// setCallbackAllowCIDR sets ranges of addresses. It refuses a range whose host bits are set, such as 10.1.2.3/8, because the
// operator may have meant a smaller range.
func (n *Node) setCallbackAllowCIDR(value string) bool {
	return parseList(value, delivery.MaxAllowedPrefixes, &n.CallbackAllowCIDR, func(text string) (netip.Prefix, bool) {
		prefix, err := netip.ParsePrefix(text)
		return prefix, err == nil && prefix == prefix.Masked() && !prefix.Addr().Is4In6()
	})
}

// setCallbackPorts sets a list of ports, which must not be empty.
func (n *Node) setCallbackPorts(value string) bool {
	valid := parseList(value, delivery.MaxPorts, &n.CallbackPorts, func(text string) (uint16, bool) {
		port, err := strconv.ParseUint(text, 10, 16)
		return uint16(port), err == nil && port > 0
	})
	return valid && len(n.CallbackPorts) > 0
}
