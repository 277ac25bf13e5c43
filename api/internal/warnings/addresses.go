package warnings

import (
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

// wrongAddresses warns of advertised API addresses that do not lead to their nodes. Requests go to a node's address only while
// that node leads, so nothing fails until then.
//
// A warning makes `syllecta doctor` fail and fires an alert. So addresses that are merely unusual raise none: one address for
// all nodes may be a load balancer, and loopback addresses on all nodes may be the published ports of containers.
func (v *clusterView) wrongAddresses() (found []types.Warning) {
	// A permanent non-voter never leads, and the address of an unreachable node may belong to its replacement by now.
	nodes := slices.DeleteFunc(slices.Clone(v.Nodes), func(n cluster.NodeStatus) bool {
		return n.NonVoter || !n.Reachable || n.HTTPURL == ""
	})
	var urls []string
	advertisers := map[string][]string{}
	strandedURLs := map[string]bool{}
	for i := range nodes {
		n := &nodes[i]
		if advertisesPublicURL(n) {
			continue
		}
		if advertisers[n.HTTPURL] == nil {
			urls = append(urls, n.HTTPURL)
		}
		advertisers[n.HTTPURL] = append(advertisers[n.HTTPURL], n.ID)
		if isOnlyReachableLocally(n, nodes) {
			strandedURLs[n.HTTPURL] = true
		}
	}

	for _, address := range urls {
		ids := advertisers[address]
		var rule string
		switch {
		case strandedURLs[address]:
			rule = "an address that the other machines can reach"
		case len(ids) > 1 && len(ids) < len(nodes):
			rule = "each node's own address"
		default:
			continue
		}
		found = append(found, types.Warning{
			Target: "http-advertise", Text: "http-advertise must be " + rule + ", but is " + address + " on " + listed(ids),
			Action: "correct --http-addr or --http-advertise, and restart that node; while it leads, requests are sent to this address",
		})
	}
	return found
}

// advertisesPublicURL reports whether a node advertises the address of the cluster's load balancer.
func advertisesPublicURL(n *cluster.NodeStatus) bool {
	return slices.Contains(n.Settings, cluster.Setting{Name: "public-url", Value: n.HTTPURL})
}

// isOnlyReachableLocally reports whether a node advertises a loopback address, although a node on another machine does not.
// The Raft addresses tell the machines apart.
func isOnlyReachableLocally(n *cluster.NodeStatus, all []cluster.NodeStatus) bool {
	if !isLoopback(httpHost(n)) || isLoopback(raftHost(n)) {
		return false
	}
	return slices.ContainsFunc(all, func(other cluster.NodeStatus) bool {
		return raftHost(&other) != raftHost(n) && !isLoopback(httpHost(&other))
	})
}

func httpHost(n *cluster.NodeStatus) string {
	u, err := url.Parse(n.HTTPURL)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

func raftHost(n *cluster.NodeStatus) string {
	host, _, _ := net.SplitHostPort(n.RaftAddr) // the node has checked its address
	return host
}

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
