package cluster

import (
	"context"
	"slices"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/generation"
)

// Generation returns a value that ends when a restore replaces this node's state. Package api uses it to end the requests that
// began before the restore. An election does not end it, and neither does a snapshot with which this node only catches up.
func (s *State) Generation() *generation.Generation { return s.generation.Load() }

// continuesState reports whether the loaded snapshot m is a later version of the state that it replaces. The parameters
// `old` and `epoch` describe that state.
func continuesState(m *fsm.Machine, old *fsm.Directory, epoch uint64) bool {
	if old.ClusterID == "" { // a new node has no tenants to confuse
		return true
	}
	// An equal epoch is not enough. The cluster may have dropped a restore that this node has loaded, and then reached the same
	// epoch with another backup.
	hasLostItsNumber := func(t *fsm.Tenant) bool {
		now := m.Directory().Tenant(t.ID)
		return now == nil || now.PublicID != t.PublicID
	}
	return m.Epoch() == epoch && !slices.ContainsFunc(old.Tenants(), hasLostItsNumber)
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
