package recordapi

import (
	"crypto/sha256"
	"runtime"
	"sync"

	"github.com/syllecta/syllecta/cluster"
)

// lockGroups forms groups of lock operations that arrive on several connections at the same moment. A group is served as one
// request, so checks such as authentication run only once for it, and a follower forwards it in one piece. A group never
// waits for another group or for a timer. Operations therefore share a group only on a busy node.
//
// mu guards the map `open`, and the ops of each group in that map. A group that was removed from the map gets no more
// operations, so the caller that started the group may then read ops without the lock.
type lockGroups struct {
	mu   sync.Mutex
	open map[lockGroupID]*lockGroup // the groups that still accept operations; at most one for each connection
}

// lockGroupID has the properties that all operations of a group share. It includes the action, because the action decides
// whether the operations may be sent again.
type lockGroupID struct {
	apiKey [sha256.Size]byte
	action LockAction
}

// lockGroup is one group of operations. The caller that started the group sets `results`, and then closes the channel
// `done`. The other callers wait for that channel.
type lockGroup struct {
	ops     []LockOp
	results []LockResult // nil if apply has panicked
	done    chan struct{}
}

// join adds an operation to a group, and returns the operation's result. The caller that starts a group executes all of the
// group's operations with its function `apply`. The functions of the other callers are not used.
func (gs *lockGroups) join(apiKey [sha256.Size]byte, op LockOp, apply func([]LockOp, []LockResult)) LockResult {
	id := lockGroupID{apiKey, op.Action}
	g, index := gs.add(id, op)
	if index > 0 {
		<-g.done
		if g.results == nil {
			return LockResult{Problem: lockProblemOf(cluster.ErrOutcomeUnknown)}
		}
		return g.results[index]
	}
	defer close(g.done)
	runtime.Gosched() // let other connections that have a command ready join the group
	gs.seal(id, g)
	results := make([]LockResult, len(g.ops))
	apply(g.ops, results)
	g.results = results
	return results[0]
}

// add appends op to the open group with that id, and returns its index there. It opens a new group if there is none, or if
// that one is full.
func (gs *lockGroups) add(id lockGroupID, op LockOp) (g *lockGroup, index int) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.open == nil {
		gs.open = make(map[lockGroupID]*lockGroup)
	}
	g = gs.open[id]
	if g == nil || len(g.ops) == cluster.MaxCallsPerProposal {
		g = &lockGroup{done: make(chan struct{})}
		gs.open[id] = g
	}
	g.ops = append(g.ops, op)
	return g, len(g.ops) - 1
}

// seal closes a group to further operations.
func (gs *lockGroups) seal(id lockGroupID, g *lockGroup) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.open[id] == g {
		delete(gs.open, id)
	}
}
