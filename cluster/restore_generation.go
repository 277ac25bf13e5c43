package cluster

import (
	"context"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/generation"
)

// Generation returns a value that ends when a restore replaces this node's state. Package api uses it to end the requests that
// began before the restore. An election does not end it, and neither does a snapshot with which this node only catches up.
func (s *State) Generation() *generation.Generation { return s.generation.Load() }

// continuesState reports whether the loaded snapshot m is known to be a later version of the state that it replaces. The
// parameter epoch is the epoch of that state.
func (a *applier) continuesState(m *fsm.Machine, epoch uint64) bool {
	switch {
	case a.Directory().ClusterID == "": // a new node has no tenants to confuse
		return true
	case a.uncommitted != nil: // the cluster may have dropped that restore, and reached the same epoch with another backup
		return false
	default:
		return m.Epoch() == epoch
	}
}

// restartedByRestore wraps a duty of the leader that remembers parts of the state, such as its position in a queue. A restore
// cancels the duty, and the proposer rejects its remaining proposals. The duty then starts again, as on a new leader.
//
// The restore never waits for the duty, and one that fails before it replaces the state does not interrupt it.
func (n *Node) restartedByRestore(duty func(context.Context)) func(context.Context) {
	return func(leading context.Context) {
		for leading.Err() == nil {
			// Take the generation first. If the node serves after that, the restore that began the generation is over.
			current := n.Generation()
			isServing := func() bool { return !n.clusterView.suspended.Load() }
			if pollUntil(leading, isServing) && !current.Ended() {
				runDuty(leading, current, duty)
			}
		}
	}
}

// runDuty calls duty once. It returns when duty has returned, and either the leadership or the generation has ended.
func runDuty(leading context.Context, current *generation.Generation, duty func(context.Context)) {
	ctx, cancel := context.WithCancel(current.Context())
	defer cancel()
	stop := context.AfterFunc(leading, cancel)
	defer stop()
	duty(ctx)
	<-ctx.Done()
}
