package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
)

// findMoved returns the nodes that respond at the addresses of the setting join, except at the known addresses. A name in that
// setting still leads to a member that has a new IP address, as a pod has after each restart.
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
				return nil // no member is there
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
