package fsm

import "strconv"

// ForceDelete deletes a destination even if it has undelivered events (queued, held or failed ones). It does not apply to a
// source's first destination, or to a temporary one.
//
// One command marks up to MaxEventsPerCommand of these events as ignored, and removes the destination if no undelivered
// events remain. If some remain, the outcome is EventsChanged, and the caller proposes the command again.
type ForceDelete DeleteSource

func (ForceDelete) commandType() CommandType { return TypeForceDelete }

// RequiredLevel is the feature level that the command needs.
func (ForceDelete) RequiredLevel() uint32 { return Level7 }

func (c ForceDelete) appendPayload(b []byte) []byte { return DeleteSource(c).appendPayload(b) }

func decodeForceDelete(d *decoder) Command { return ForceDelete(decodeDeleteSource(d).(DeleteSource)) }

func (c ForceDelete) apply(m *Machine) Result {
	s := m.directory.Source(c.Tenant, c.PublicID)
	if s == nil || s.Parent == "" || s.Temporary() {
		return Result{Outcome: NotFound}
	}
	r := m.ignore(c.Tenant, m.events.firstWaiting(s.ID, MaxEventsPerCommand))
	if m.events.waiting(s.ID) == 0 {
		m.removeSource(s)
		r.Outcome = OK
	}
	return r
}

func (c ForceDelete) audit(before, _ *Directory, r *Result) subject {
	ignored := AuditChange{Member: "events", After: strconv.FormatInt(r.Count, 10)}
	if r.Outcome == EventsChanged {
		return subject{"event.ignore", c.PublicID, []AuditChange{ignored}}
	}
	deleted := sourceFields(before, before.Source(c.Tenant, c.PublicID))
	return subject{"destination.delete", c.PublicID, append(compare(deleted, nil), ignored)}
}

func (c ForceDelete) ownAudit() (TenantID, int64) { return c.Tenant, MaxOwnAuditBytesPerDay }
