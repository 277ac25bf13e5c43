package clusterfile

import (
	"net/netip"
	"regexp"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const (
	dnsLabel    = `[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?`
	maxDNSBytes = 253
)

var (
	dnsPattern     = regexp.MustCompile(`^` + dnsLabel + `(\.` + dnsLabel + `)*$`)
	machinePattern = regexp.MustCompile(`^(?:([^=@]+)=)?(\w[\w.@$\\+-]*@)?(?:\[([\w:.]+)\]|([^@]+))$`)
)

// IsHost reports whether a text is an IP address or a DNS name.
func IsHost(address string) bool {
	if _, err := netip.ParseAddr(address); err == nil {
		return !strings.Contains(address, "%") // an IPv6 zone is valid on one machine only
	}
	return dnsPattern.MatchString(address) && len(address) <= maxDNSBytes
}

// ParseMachine parses a text of the form [ID=][USER@]HOST. If the text is valid, the node's Login is safe to pass to ssh as
// an argument.
func ParseMachine(text string) (n Node, valid bool) {
	m := machinePattern.FindStringSubmatch(text)
	if m == nil {
		return Node{}, false
	}
	host := m[3] + m[4]
	n = Node{ID: m[1], Login: m[2] + host, Address: host}
	validID := n.ID == "" || settings.IsName(n.ID)
	return n, validID && IsHost(host)
}
