package delivery

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/fsm"
)

// maxHostBytes is the longest name in the DNS (RFC 1035).
const maxHostBytes = 253

// CheckURL returns an error if a URL is not allowed as a destination, so that a tenant learns the reason when it sets the
// URL. CheckURL resolves no host names. The guard checks the address again before every connection.
func (g *Guard) CheckURL(raw string) error {
	if len(raw) > fsm.MaxURLBytes {
		return fmt.Errorf("the URL is %d bytes long, and the limit is %d", len(raw), fsm.MaxURLBytes)
	}
	u, err := parseURL(raw)
	if err != nil {
		return err
	}
	secure := u.Scheme == "https"
	if !secure && len(g.allowed) == 0 {
		return errors.New("the URL must begin with https://, unless an operator adds the destination's private address to callback_allow_cidr")
	}
	port, err := portOf(u)
	if err != nil {
		return err
	}
	a, isAddress, err := hostAddress(u)
	switch {
	case err != nil:
		return err
	case isAddress:
		if g.check(netip.AddrPortFrom(a, port), secure) != nil {
			return g.rule()
		}
		return nil
	case len(g.allowed) == 0 && g.check(netip.AddrPortFrom(anyPublic, port), secure) != nil:
		return g.rule()
	}
	return nil
}

// rule returns an ErrNotAllowed that says which callbacks are allowed. It keeps the operator's ranges secret.
func (g *Guard) rule() error {
	ports := strings.ReplaceAll(strings.Trim(fmt.Sprint(g.ports), "[]"), " ", " or ")
	return ruleError("it must be an https URL with a public address and port " + ports +
		"; operators allow others with --callback-allow-cidr")
}

// ruleError is an ErrNotAllowed with a text of its own.
type ruleError string

func (e ruleError) Error() string { return string(e) }

func (ruleError) Is(target error) bool { return target == ErrNotAllowed }

// anyPublic is an arbitrary public address. CheckURL uses it in place of the address of a host name, which is not known yet.
var anyPublic = netip.MustParseAddr("1.1.1.1")

// parseURL parses an absolute http or https URL. It refuses parts that a callback cannot use.
func parseURL(raw string) (*url.URL, error) {
	if strings.ContainsAny(raw, " \\") || strings.ContainsFunc(raw, func(r rune) bool { return r > '~' }) {
		return nil, errors.New("the URL contains a space, a backslash or non-ASCII characters; percent-encode them, and use Punycode (xn--) for the host")
	}
	if strings.Contains(raw, "#") {
		return nil, errors.New("the URL has a fragment, which is never sent")
	}
	u, err := url.Parse(raw)
	if err != nil {
		return nil, errors.New("the URL cannot be parsed") // the parser's error would quote the URL, which may contain a secret
	}
	switch {
	case u.Scheme != "https" && u.Scheme != "http":
		return nil, errors.New("the URL must begin with https://")
	case u.User != nil:
		return nil, errors.New("the URL must not contain a user name or password; send credentials in a custom header")
	case u.Opaque != "" || u.Hostname() == "":
		return nil, errors.New("the URL has no host")
	}
	return u, nil
}

// portOf returns the URL's port, or its scheme's.
func portOf(u *url.URL) (uint16, error) {
	switch {
	case u.Port() != "":
		n, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || n == 0 {
			return 0, errors.New("the URL's port is not a number from 1 to 65535")
		}
		return uint16(n), nil
	case strings.HasSuffix(u.Host, ":"):
		return 0, errors.New("the URL's port is empty")
	case u.Scheme == "http":
		return 80, nil
	}
	return DefaultPort, nil
}

var (
	hostPattern = regexp.MustCompile(`^([A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.)*[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?\.?$`)
	// numberPattern finds hosts that other URL parsers read as IPv4 addresses, in the forms of inet_aton: 127.1,
	// 2130706433, 0x7f.1 (WHATWG URL, "ends in a number").
	numberPattern = regexp.MustCompile(`(^|\.)([0-9]+|0[xX][0-9A-Fa-f]*)\.?$`)
)

// hostAddress returns the URL's host as an IP address. If the host is a name, isAddress is false.
func hostAddress(u *url.URL) (a netip.Addr, isAddress bool, err error) {
	host := u.Hostname()
	if a, err := netip.ParseAddr(host); err == nil {
		if a.Zone() != "" {
			return a, true, errors.New("the URL's address must not have an IPv6 zone")
		}
		return a, true, nil
	}
	switch {
	case len(host) > maxHostBytes || !hostPattern.MatchString(host):
		return a, false, errors.New("the URL's host is not a valid host name or IP address")
	case numberPattern.MatchString(host):
		return a, false, errors.New("the URL's host is a number; write an IPv4 address in dotted decimal form")
	}
	return a, false, nil
}
