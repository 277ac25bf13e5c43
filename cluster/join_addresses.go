package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
)

// machinesAt returns one address for each machine behind an address. A host name can stand for several machines, such as all
// nodes of a cluster. A connection to that name would reach only one of them, so a search could miss an existing cluster.
//
// A name with at most one IPv4 and one IPv6 address counts as one machine. It stays a name, so that messages show it.
func machinesAt(ctx context.Context, at string) ([]string, error) {
	all, err := peerDialer.Addresses(ctx, at)
	if err != nil {
		return nil, err
	}
	var ipv4, ipv6 int
	for _, address := range all {
		if strings.HasPrefix(address, "[") {
			ipv6++
		} else {
			ipv4++
		}
	}
	if ipv4 > 1 || ipv6 > 1 {
		return all, nil
	}
	return []string{at}, nil
}

// forEachMachine calls visit concurrently for each machine behind the addresses, and waits for these calls. If the lookup of an
// address fails, visit gets that address and the error.
func forEachMachine(ctx context.Context, addresses []string, visit func(at string, unresolved error)) {
	forEachAddress(addresses, func(address string) {
		machines, err := machinesAt(ctx, address)
		if err != nil {
			visit(address, err)
			return
		}
		forEachAddress(machines, func(at string) { visit(at, nil) })
	})
}

// forEachAddress runs up to maxProbes calls of visit at a time, and waits for all of them.
func forEachAddress(addresses []string, visit func(at string)) {
	var group errgroup.Group
	group.SetLimit(maxProbes)
	for _, at := range addresses {
		group.Go(func() error {
			visit(at)
			return nil
		})
	}
	_ = group.Wait() // no call returns an error
}

// findMoved looks for members whose IP address has changed, as a pod's address does with each restart. A host name in
// Config.Join still leads to such a member. So findMoved probes the addresses in Config.Join, except those in the list
// `known`, and returns the nodes that respond.
func (hs *handshake) findMoved(ctx context.Context, known []string) map[raft.ServerID]hello {
	unknown := slices.DeleteFunc(slices.Clone(hs.cfg.Join), func(at string) bool { return slices.Contains(known, at) })
	var mu sync.Mutex
	found := make(map[raft.ServerID]hello)
	forEachMachine(ctx, unknown, func(at string, unresolved error) {
		if unresolved != nil {
			return
		}
		who, err := hs.probe(ctx, at)
		if err != nil {
			return // no member responds at this address
		}
		mu.Lock()
		defer mu.Unlock()
		found[who.NodeID] = who
	})
	return found
}
