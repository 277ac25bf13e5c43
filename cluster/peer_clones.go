package cluster

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// cloneOverlap is how long two addresses must call under one id at the same time to be two nodes. A longer silence ends the run
// of an address, so a member that moves, or moves back, never overlaps with itself for that long.
const cloneOverlap = 3 * time.Second

// Clone is one of several addresses at which a member's id runs at the same time.
type Clone struct{ ID, RaftAddr string }

// Clones returns what the nodes that respond know of clones, by id and address. A cloned node never hears from its copy, so
// only the other members can tell.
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

// callers notes when members ping this node, and under which address. A copy of a machine has the member's id, disk id and
// certificate, so only the address tells the two apart.
type callers struct {
	mu   sync.Mutex
	runs map[Clone]callRun
}

// callRun is a time in which an address has called without a long silence.
type callRun struct{ first, last time.Time }

func (r callRun) endedBy(now time.Time) bool { return now.Sub(r.last) > cloneOverlap }

// overlap returns the time from the later beginning to the earlier end.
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

// clones returns the addresses that call under the same id as another one, and forgets those that have fallen silent.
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
