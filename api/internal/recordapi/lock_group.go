package recordapi

import (
	"crypto/sha256"
	"runtime"
	"sync"

	"github.com/syllecta/syllecta/cluster"
)

// lockGroups joins operations that arrive on several connections at the same moment. They pass the checks once, and a follower
// forwards them in one request. No group waits for another one or for a timer, so groups form only on a busy node.
type lockGroups struct {
	mu   sync.Mutex
	open map[lockGroupID]*lockGroup // at most one for each connection
}

// lockGroupID is what the operations of a group have in common. The action decides whether they can be sent again.
type lockGroupID struct {
	apiKey [sha256.Size]byte
	action LockAction
}

type lockGroup struct {
	ops     []LockOp
	results []LockResult // nil if apply has panicked
	done    chan struct{}
}

// join returns the result of an operation. The first caller of a group runs its apply for all.
func (gs *lockGroups) join(apiKey [sha256.Size]byte, op LockOp, apply func([]LockOp, []LockResult)) LockResult {
	id := lockGroupID{apiKey, op.Action}
	g, place := gs.add(id, op)
	if place > 0 {
		if <-g.done; g.results == nil {
			return LockResult{Problem: lockProblemOf(cluster.ErrOutcomeUnknown)}
		}
		return g.results[place]
	}
	defer close(g.done)
	runtime.Gosched() // connections that have a command ready run first
	gs.seal(id, g)
	results := make([]LockResult, len(g.ops))
	apply(g.ops, results)
	g.results = results
	return results[0]
}

func (gs *lockGroups) add(id lockGroupID, op LockOp) (g *lockGroup, place int) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.open == nil {
		gs.open = make(map[lockGroupID]*lockGroup)
	}
	if g = gs.open[id]; g == nil || len(g.ops) == cluster.MaxCallsPerProposal {
		g = &lockGroup{done: make(chan struct{})}
		gs.open[id] = g
	}
	g.ops = append(g.ops, op)
	return g, len(g.ops) - 1
}

// seal lets no more operations into a group.
func (gs *lockGroups) seal(id lockGroupID, g *lockGroup) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.open[id] == g {
		delete(gs.open, id)
	}
}
