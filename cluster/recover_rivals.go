package cluster

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
)

// rivalGone is how long a rival (see Rivals) must be silent to count as gone. The node probes the rival several times during
// that time.
const rivalGone = 4 * time.Second

// Rivals returns the rivals that the responding nodes have seen, each as "id at address".
//
// A recovery creates a new cluster from an old one, and nodes of both clusters may be running afterwards. A rival is a
// running node of the other of these two clusters.
func Rivals(nodes []NodeStatus) (all []string) {
	for i := range nodes {
		if nodes[i].Reachable {
			all = append(all, nodes[i].Rivals...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// isRival reports whether the sender of h is a rival. The parameter `own` is the id of this node's cluster.
func (h hello) isRival(own string) bool {
	return h.HasState && own != "" && h.ClusterID != own && autobackup.Origin(h.ClusterID) == autobackup.Origin(own)
}

// rivals records when each rival last sent a hello, no matter which side opened the connection. This list only raises an
// alarm, and never makes a node stop. mu guards the field `seen`, which has at most maxProbes entries.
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
