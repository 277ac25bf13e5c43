package listeners

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// expiresAfter is how long a temporary destination lasts without a listener. A new leader counts that time anew.
	expiresAfter = 10 * time.Minute
	checkEvery   = 15 * time.Second
)

// Node has the methods of *cluster.Node that a Hub uses.
type Node interface {
	Directory() *fsm.Directory
	Propose(ctx context.Context, calls ...cluster.Call) ([]fsm.Result, cluster.Receipt, error)
}

// Run serves listeners, and removes the temporary destinations that have none, until ctx ends. The caller must end ctx when the node
// steps down as leader. Calls of Run must not overlap.
func (h *Hub) Run(ctx context.Context, node Node) {
	h.locked(func() {
		h.term = ctx
		h.lines = make(map[key]*line)
	})
	defer h.locked(func() { h.lines = nil })

	for ctxtime.Sleep(ctx, checkEvery) {
		h.dropDeleted(node)
		for _, s := range node.Directory().TemporaryDestinations(nil) {
			if h.isAbandoned(s) {
				removing, cancel := context.WithTimeout(ctx, checkEvery)
				_, _ = Remove(removing, node, s) // after an error, the next check begins again
				cancel()
			}
		}
	}
}

// dropDeleted drops the lines of deleted destinations, and ends their attempts.
func (h *Hub) dropDeleted(node Node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	directory := node.Directory() // read under the lock, so that it is at least as new as every line
	for id, l := range h.lines {
		if directory.Source(id.tenant, id.publicID) == nil {
			close(l.removed)
			delete(h.lines, id)
		}
	}
}

func (h *Hub) isAbandoned(s *fsm.Source) (isAbandoned bool) {
	h.withLine(s, func(l *line) {
		isAbandoned = !l.isConnected() && min(time.Since(l.seenAt), time.Since(l.openedAt)) >= expiresAfter
	})
	return isAbandoned
}

// Remove removes a temporary destination, in as many steps as its events need. After an error, hasBegun says that
// earlier steps were applied.
func Remove(ctx context.Context, node Node, s *fsm.Source) (hasBegun bool, err error) {
	for {
		results, _, err := node.Propose(ctx, cluster.Call{Command: fsm.RemoveTemporary{Tenant: s.Tenant, PublicID: s.PublicID}})
		if err != nil || results[0].Outcome != fsm.EventsChanged {
			return hasBegun, err
		}
		hasBegun = true
	}
}
