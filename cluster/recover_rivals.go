package cluster

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
)

// rivalGone is how long a rival must be silent to count as gone. It is probed several times in between.
const rivalGone = 4 * time.Second

// Rivals returns the running nodes of other clusters from which only a recovery separates this one, each as "id at address". It
// combines what the nodes that respond have seen.
func Rivals(nodes []NodeStatus) (all []string) {
	for i := range nodes {
		if nodes[i].Reachable {
			all = append(all, nodes[i].Rivals...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// isRival reports whether only a recovery separates the node's cluster from the one with the id own.
func (h hello) isRival(own string) bool {
	return h.HasState && own != "" && h.ClusterID != own && autobackup.Origin(h.ClusterID) == autobackup.Origin(own)
}

// rivals notes when each rival said hello, on a connection in either direction. That raises an alarm, and never stops a node.
type rivals struct {
	mu   sync.Mutex
	seen map[RecoveryPeer]time.Time
}

func (r *rivals) heard(h hello) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = make(map[RecoveryPeer]time.Time)
	}
	who := RecoveryPeer{string(h.NodeID), oneLine(h.RaftAddr)}
	if _, known := r.seen[who]; known || len(r.seen) < maxProbes {
		r.seen[who] = time.Now()
	}
}

// running forgets the rivals that are gone, and returns the others.
func (r *rivals) running() []RecoveryPeer {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.seen, func(_ RecoveryPeer, at time.Time) bool { return time.Since(at) > rivalGone })
	return slices.Collect(maps.Keys(r.seen))
}
