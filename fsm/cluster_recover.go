package fsm

import "strconv"

// Recovery describes how a cluster continues after it has lost the majority of its voters.
type Recovery struct {
	// ClusterID is the new id. It makes sure that lost members cannot connect to the recovered cluster.
	ClusterID string
	// Epoch is the new value for the upper bits of every fence. It must be above the current epoch, see RaiseEpoch.
	Epoch   uint64
	LeftOut []string // the ids of the nodes to remove; these ids are never used again
}

// Recover turns this state into that of the recovered cluster. Tenants, keys and records stay. Calling it again changes
// nothing. It returns false, and changes nothing, if it cannot raise the epoch.
//
// If the cluster has ever had a webhook source, Recover holds all deliveries, because the lost members may have delivered the
// queued events, or may still do so.
//
// Recover is not a command. The caller must make sure that all nodes go on from the recovered state.
func (m *Machine) Recover(r Recovery) bool {
	old := m.directory.ClusterID
	epoch := m.epoch
	if old == r.ClusterID {
		return true
	}
	if !m.RaiseEpoch(r.Epoch) {
		return false
	}

	d := m.directory.clone()
	d.ClusterID = r.ClusterID
	d.DeliveriesHeld = d.DeliveriesHeld || d.lastSource > 0
	m.directory = d

	m.audit.append(AuditEntry{
		Index: m.index, AtMs: m.wallMs(), By: clusterActor, Action: "cluster.recover", Target: r.ClusterID,
		Changes: []AuditChange{
			{Member: "cluster", Before: old, After: r.ClusterID},
			{Member: "epoch", Before: strconv.FormatUint(epoch, 10), After: strconv.FormatUint(r.Epoch, 10)},
		},
	})
	for _, id := range r.LeftOut {
		m.control(RemoveMember{NodeID: id})
	}
	return true
}
