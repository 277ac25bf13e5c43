package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hashicorp/raft"
)

// useRaftPort is the remedy for an address at which something other than a node's Raft port may be listening.
const useRaftPort = "use the node's Raft port (4100 by default), not its HTTP or gossip port"

// whyUnreachable turns the error of a connection to another node into its cause and a remedy. Unlike the error, which may
// name a local port, the text is the same for each attempt. So a caller that logs each new reason logs it once.
func whyUnreachable(err error) string {
	if r, refused := refusalOf(err); refused {
		return r.Detail
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return whyUnresolved(lookup)
	}

	_, lacksTLS := errors.AsType[tls.RecordHeaderError](err)
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused; start that node, or correct the address"
	case isDialError(err):
		return "the host does not respond; check the address, that the machine is up, and that no firewall blocks the port"
	case isTimeout(err):
		return "it accepts connections, but does not respond; " + useRaftPort + ", and check that the node does not hang"
	case errors.Is(err, errNotOurs), lacksTLS, hungUp:
		return "it does not speak this node's protocol; " + useRaftPort + ", and check that both nodes or neither use TLS"
	case errors.Is(err, errNoNodeCertificate):
		return "its certificate is not a node certificate; " + useRaftPort
	case errors.Is(err, errHandshake):
		// An HTTP port may have a certificate from another CA.
		return err.Error() + "; check that this is the node's Raft port, and then both nodes' certificates"
	default:
		return err.Error()
	}
}

func whyUnresolved(lookup *net.DNSError) string {
	if lookup.IsNotFound {
		return "the host name does not resolve; correct it, or add it to DNS or /etc/hosts"
	}
	return "the host name does not resolve, because DNS fails; check the name and the name servers, or add it to /etc/hosts"
}

// unansweredError is the failure of a request to a node's advertised address, which need not appear in Config.Join.
type unansweredError struct {
	to  raft.ServerAddress
	err error
}

func (e *unansweredError) Error() string {
	if isTimeout(e.err) && !isDialError(e.err) {
		return fmt.Sprintf("%s did not respond in time", e.to) // a node advertises the right port, so it is only slow
	}
	return fmt.Sprintf("cannot reach %s (%s)", e.to, whyUnreachable(e.err))
}

func (e *unansweredError) Unwrap() error { return e.err }

// isDialError reports whether err arose before a connection existed.
func isDialError(err error) bool {
	_, isLookup := errors.AsType[*net.DNSError](err)
	network, isNetwork := errors.AsType[*net.OpError](err)
	return isLookup || (isNetwork && network.Op == "dial")
}

// whyNoGossip explains why gossip does not see a node that responds on its Raft port.
func whyNoGossip(ctx context.Context, who hello) string {
	reason := "its Raft port responds, but gossip with " + who.GossipAddr + " fails: "
	_, err := peerDialer.Addresses(ctx, who.GossipAddr)
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return reason + whyUnresolved(lookup)
	}
	return reason + "check that address and that both nodes have the same gossip key, and open the gossip port for TCP and UDP"
}

// obstacle is why the node at an address does not help this node into a cluster.
type obstacle struct {
	who    hello // empty if no node has identified itself
	reason string
	// waits says that nothing is wrong with the connection, but that the other node has no cluster either.
	waits bool
}

// obstacles holds the result of the last contact with each address. It only explains, and never decides anything. mu guards
// the map, which has at most maxRejectedPeers entries.
type obstacles struct {
	mu        sync.Mutex
	byAddress map[string]obstacle
}

func (o *obstacles) note(at string, found obstacle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byAddress == nil {
		o.byAddress = make(map[string]obstacle)
	}
	if _, known := o.byAddress[at]; known || len(o.byAddress) < maxRejectedPeers {
		o.byAddress[at] = found
	}
}

func (o *obstacles) forget(at string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byAddress, at)
}

// keepOnly forgets the obstacles at all other addresses. The machines behind a host name change over time.
func (o *obstacles) keepOnly(addresses map[string]bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.byAddress, func(at string, _ obstacle) bool { return !addresses[at] })
}

// all returns a copy, which the caller may change.
func (o *obstacles) all() map[string]obstacle {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := make(map[string]obstacle)
	maps.Copy(all, o.byAddress)
	return all
}

// describeObstacles lists the addresses with their reasons. One mistake often affects all addresses, so each reason appears
// once.
func describeObstacles(byAddress map[string]obstacle) string {
	byReason := make(map[string][]string)
	for at, o := range byAddress {
		if o.who.NodeID != "" {
			at = fmt.Sprintf("%s at %s", o.who.NodeID, at)
		}
		byReason[o.reason] = append(byReason[o.reason], at)
	}
	var groups []string
	for reason, addresses := range byReason {
		slices.Sort(addresses)
		groups = append(groups, fmt.Sprintf("%s (%s)", strings.Join(addresses, " and "), reason))
	}
	slices.Sort(groups)
	return strings.Join(groups, ", ")
}

// noteObstacle remembers what still keeps this node out of a cluster, after it has tried to gossip with an accepted peer.
func (m *membership) noteObstacle(ctx context.Context, at string, who hello) {
	_, inGossip := m.gossip.members()[who.NodeID]
	switch {
	case m.belongs(), who.HasState:
		m.bootstrap.obstacles.forget(at)
	case m.cfg.BootstrapExpect == 0:
		reason := choose(who.Expect > 0, "waiting to bootstrap a cluster", "not a member of a cluster either")
		m.bootstrap.obstacles.note(at, obstacle{who: who, reason: reason, waits: true})
	case !inGossip:
		m.bootstrap.obstacles.note(at, obstacle{who: who, reason: whyNoGossip(ctx, who)})
	default:
		m.bootstrap.obstacles.forget(at)
	}
}
