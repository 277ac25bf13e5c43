package cluster

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// cloneOverlap is how long two addresses must both send requests under the same node id before they count as two nodes.
//
// A silence of more than cloneOverlap also ends an address's period of activity (a callRun). That prevents a false alarm
// when a single member moves to a new address and back again. If the member stays at the new address for longer than
// cloneOverlap, the period of its old address has ended by the time it returns, so the two periods do not overlap.
const cloneOverlap = 3 * time.Second

// Clone is one of several nodes that run with the same member id at the same time. Their addresses tell them apart.
type Clone struct{ ID, RaftAddr string }

// Clones returns the clones that the responding nodes have seen, sorted by id and address. A cloned node never hears from
// its copy, so only the other members can detect it.
func Clones(nodes []NodeStatus) (all []Clone) {
	for i := range nodes {
		if nodes[i].Reachable {
			all = append(all, nodes[i].Clones...)
		}
	}
	return sortedClones(all)
}

func sortedClones(all []Clone) []Clone {
	slices.SortFunc(all, func(a, b Clone) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.RaftAddr, b.RaftAddr)) })
	return slices.Compact(all)
}

// callers notes when members ping this node, and under which address. A copy of a member's machine has the same id, disk id
// and certificate as the original, so only the address distinguishes the two. mu guards the map `runs`, which has at most
// maxLearned entries.
type callers struct {
	mu   sync.Mutex
	runs map[Clone]callRun
}

// callRun is a period in which an address has sent requests without a silence of more than cloneOverlap.
type callRun struct{ first, last time.Time }

func (r callRun) endedBy(now time.Time) bool { return now.Sub(r.last) > cloneOverlap }

// overlap returns how long two periods overlap: the time from the later of their starts to the earlier of their ends.
func (r callRun) overlap(o callRun) time.Duration {
	return min(r.last.Sub(r.first), r.last.Sub(o.first), o.last.Sub(r.first), o.last.Sub(o.first))
}

func (c *callers) heard(from Clone, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs == nil {
		c.runs = make(map[Clone]callRun)
	}
	run, known := c.runs[from]
	if !known && len(c.runs) >= maxLearned {
		return
	}
	if !known || run.endedBy(now) {
		run.first = now
	}
	run.last = now
	c.runs[from] = run
}

// clones returns the addresses that send requests under the same id as another address. It forgets the addresses that have
// fallen silent.
func (c *callers) clones(now time.Time) (found []Clone) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.runs, func(_ Clone, r callRun) bool { return r.endedBy(now) })
	for a, one := range c.runs {
		for b, other := range c.runs {
			if a.ID == b.ID && a != b && one.overlap(other) > cloneOverlap {
				found = append(found, a)
			}
		}
	}
	return sortedClones(found)
}

// watchClones returns the clones that call this node now. It logs each pair of them that is not known yet.
func (n *Node) watchClones(known []Clone) []Clone {
	found := n.handshake.callers.clones(time.Now())
	for i := 1; i < len(found); i++ {
		one, other := found[i-1], found[i]
		isKnown := slices.Contains(known, one) && slices.Contains(known, other)
		if one.ID == other.ID && !isKnown {
			n.log.Error("two nodes have the same id", "peer", one.ID, "address", one.RaftAddr, "otherAddress", other.RaftAddr)
		}
	}
	return found
}

// callerConn is a member's connection to the peer service. It notes each request.
type callerConn struct {
	net.Conn
	callers *callers
	from    Clone
}

func (c *callerConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.callers.heard(c.from, time.Now())
	}
	return n, err
}
