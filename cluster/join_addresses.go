package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
)

// findMoved looks for members whose IP address has changed, as a pod's address does with each restart. A host name in
// Config.Join still leads to such a member. So findMoved probes the addresses in Config.Join, except those in the list
// `known`, and returns the nodes that respond.
func (hs *handshake) findMoved(ctx context.Context, known []string) map[raft.ServerID]hello {
	var mu sync.Mutex
	found := make(map[raft.ServerID]hello)
	var probes errgroup.Group
	probes.SetLimit(maxProbes)
	for _, at := range hs.cfg.Join {
		if slices.Contains(known, at) {
			continue
		}
		probes.Go(func() error {
			who, err := hs.probe(ctx, at)
			if err != nil {
				return nil // no member responds at this address
			}
			mu.Lock()
			defer mu.Unlock()
			found[who.NodeID] = who
			return nil
		})
	}
	_ = probes.Wait() // no probe returns an error
	return found
}
