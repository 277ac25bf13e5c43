package fsm

// RemoveMember removes a node from the cluster for good. Its id cannot join again.
type RemoveMember struct {
	NodeID string // 1…MaxNodeIDBytes; the node may be unknown
}

func (RemoveMember) commandType() CommandType { return TypeRemoveMember }

func (c RemoveMember) appendPayload(b []byte) []byte { return appendString(b, c.NodeID) }

func decodeRemoveMember(d *decoder) Command { return RemoveMember{NodeID: d.nodeID()} }

// apply removes a node. It also works for an unknown id, which can then never join. Removing a node twice changes
// nothing.
func (c RemoveMember) apply(m *Machine) Result {
	old := m.directory.Member(c.NodeID)
	if old != nil && old.Removed() {
		return Result{Outcome: OK, Member: old}
	}
	x := Member{NodeID: c.NodeID}
	if old != nil {
		x = *old
	}
	x.RemovedAtMs = max(1, m.wallMs()) // 0 means not removed
	d := m.directory.clone()
	d.remove(&x)
	m.directory = d
	return Result{Outcome: OK, Existed: old != nil, Member: &x}
}

func (c RemoveMember) audit(before, _ *Directory, r *Result) subject {
	return subject{"member.remove", c.NodeID, compare(memberFields(before.Member(c.NodeID)), memberFields(r.Member))}
}
