package fsm

import "encoding/binary"

// DeleteRecords begins a deletion in one scope. The deletion removes the completed records and the lapsed locks (those whose
// lease has expired) whose keys begin with Prefix. It removes neither live locks nor records that are completed after this
// command.
//
// The outcome is Deleted, or OK if the same deletion is already running. Result.Count is the number that identifies the
// deletion. The command needs Level6.
type DeleteRecords struct {
	Tenant TenantID
	Scope  string // 1…MaxScopeBytes
	Prefix string // 0…MaxKeyBytes
}

func (DeleteRecords) commandType() CommandType { return TypeDeleteRecords }

// RequiredLevel is the feature level that the command needs.
func (DeleteRecords) RequiredLevel() uint32 { return Level6 }

func (c DeleteRecords) appendPayload(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.Tenant))
	b = appendString(b, c.Scope)
	return appendString(b, c.Prefix)
}

func decodeDeleteRecords(d *decoder) Command {
	return DeleteRecords{d.tenant(), d.string(1, MaxScopeBytes, "scope"), d.string(0, MaxKeyBytes, "prefix")}
}

func (c DeleteRecords) apply(m *Machine) Result {
	if m.directory.Tenant(c.Tenant) == nil || !m.directory.HasLevel(Level6) {
		return Result{Outcome: NotFound}
	}

	own := 0
	for _, x := range m.deletions.running {
		if x.Tenant != c.Tenant {
			continue
		}
		own++
		if x.Scope == c.Scope && x.Prefix == c.Prefix {
			return Result{Outcome: OK, Count: x.Number}
		}
	}
	switch {
	case own >= MaxDeletionsOfTenant:
		return Result{Outcome: LimitReached, Limit: MaxDeletionsOfTenant}
	case len(m.deletions.running) >= MaxDeletions:
		return Result{Outcome: LimitReached, Limit: MaxDeletions}
	}

	x := m.newDeletion(Deletion{Tenant: c.Tenant, Scope: c.Scope, Prefix: c.Prefix})
	m.deletions.running = append(m.deletions.running, x)
	return Result{Outcome: Deleted, Count: x.Number}
}

// audit leaves out the prefix, which may be personal data.
func (c DeleteRecords) audit(_, _ *Directory, r *Result) subject {
	return subject{"records.delete", DeletionID(r.Count), compare([]field{{"scope", c.Scope}}, nil)}
}

func (c DeleteRecords) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay }
