package fsm

// AddMember adds a node to the cluster's members, or updates the member with that id.
type AddMember struct {
	NodeID string // 1…MaxNodeIDBytes
	// DiskID identifies the node's data directory, and has at most MaxDiskIDBytes bytes. Once the cluster knows a member's
	// disk id, that id never changes. An empty DiskID keeps the stored id.
	DiskID string
	// NonVoter is true for a node that never votes.
	NonVoter bool
}

func (AddMember) commandType() CommandType { return TypeAddMember }

func (c AddMember) appendPayload(b []byte) []byte {
	b = appendString(b, c.NodeID)
	b = appendString(b, c.DiskID)
	return appendBool(b, c.NonVoter)
}

func decodeAddMember(d *decoder) Command {
	return AddMember{NodeID: d.nodeID(), DiskID: d.diskID(), NonVoter: d.bool("non-voter")}
}

func (c AddMember) apply(m *Machine) Result {
	old := m.directory.Member(c.NodeID)
	if old != nil {
		return m.updateMember(old, c)
	}
	if len(m.directory.members) >= MaxMembers {
		return Result{Outcome: LimitReached, Limit: MaxMembers}
	}
	x := &Member{NodeID: c.NodeID, DiskID: c.DiskID, NonVoter: c.NonVoter, JoinedAtMs: m.wallMs()}
	d := m.directory.clone()
	d.setMember(x)
	m.directory = d
	return Result{Outcome: OK, Member: x}
}

// updateMember changes a member. Its disk id cannot change: a node that lost its data must join with a new id.
func (m *Machine) updateMember(old *Member, c AddMember) Result {
	otherDisk := old.DiskID != "" && c.DiskID != "" && old.DiskID != c.DiskID
	if old.Removed() || otherDisk {
		return Result{Outcome: Conflict, Member: old}
	}
	x := *old
	x.NonVoter = c.NonVoter
	if c.DiskID != "" {
		x.DiskID = c.DiskID
	}
	d := m.directory.clone()
	d.setMember(&x)
	m.directory = d
	return Result{Outcome: OK, Existed: true, Member: &x}
}

func (c AddMember) audit(before, _ *Directory, r *Result) subject {
	return subject{"member.add", c.NodeID, compare(memberFields(before.Member(c.NodeID)), memberFields(r.Member))}
}
