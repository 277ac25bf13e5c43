package fsm

import (
	"cmp"
	"slices"

	"github.com/syllecta/syllecta/fsm/internal/tree"
)

// A sign-in link or a session that has ended stays ended when a backup is restored.
//
// The cluster knows of such ends from two places. Its table of sessions also has the sign-outs, which are not audited. Its audit
// log also has the revoked links of tenants that an earlier restore has dropped, and that the next backup may contain again.

// endedSession is a link or a session that has ended, or a cutoff (see Session.ID).
type endedSession struct {
	// tenant is a public id, or "" for the admin. Session.Tenant is of no use, because the backup may number its tenants
	// differently.
	tenant string
	keptSession
}

// endedSessions returns the entries of the table of sessions that end something.
func (d *Directory) endedSessions() (ended []endedSession) {
	for list := range d.sessionLists {
		tenant := ""
		if id := list[0].Tenant; id != 0 {
			t := d.Tenant(id)
			if t == nil {
				continue
			}
			tenant = t.PublicID
		}
		for _, s := range list {
			if s.State >= LinkRevoked {
				ended = append(ended, endedSession{tenant, s})
			}
		}
	}
	return ended
}

// sessionOwner returns the number under which the directory lists the sessions of a tenant, or those of the admin if publicID
// is "". ok is false if the directory lacks the tenant.
func (d *Directory) sessionOwner(publicID string) (id TenantID, ok bool) {
	if publicID == "" {
		return 0, true
	}
	if t := d.TenantByName(publicID); t != nil {
		return t.ID, true
	}
	return 0, false
}

// revokedLink identifies the revocation of a link. It includes the tenant, because a tenant can revoke any id, but with an
// effect only on its own links.
type revokedLink struct{ tenant, id string }

// mayStillWork reports whether a link or session that ended at the given time could be valid if the restore forgot its end.
func (x *rebase) mayStillWork(endedAtMs int64) bool {
	return x.to.RestoredAtMs < endedAtMs+sessionKeptMs
}

// linkRevocations returns the audit entries about revoked links that the backup's audit log lacks, and that still matter.
func (x *rebase) linkRevocations() (entries []AuditEntry) {
	for _, e := range x.to.linkRevocations {
		if x.unloggedLinks[revokedLink{e.Tenant, e.Target}] && x.mayStillWork(e.AtMs) {
			entries = append(entries, e)
		}
	}
	return entries
}

// endSessions changes the backup's table of sessions. It ends the links and sessions that have ended in the cluster, and all
// those of a tenant that was deleted after the backup.
func (x *rebase) endSessions() {
	for _, s := range x.to.endedSessions {
		if x.mayStillWork(s.changedAtMs) {
			x.endSession(s.tenant, s.Session)
		}
	}
	for _, e := range x.linkRevocations() {
		x.endSession(e.Tenant, Session{ID: e.Target, State: LinkRevoked, MadeAtMs: e.AtMs})
	}

	d := x.in.m.directory
	for _, e := range x.to.lostTenants {
		if t := d.TenantByName(e.Target); t != nil {
			endAll := Session{Tenant: t.ID, State: SignedOut, MadeAtMs: x.to.RestoredAtMs}
			x.in.m.setSessions(d, t.ID, sessionList{{endAll, x.to.RestoredAtMs}})
		}
	}
}

// endSession stores s for the tenant with the given public id, unless the backup lacks the tenant or already has that end.
func (x *rebase) endSession(tenant string, s Session) {
	d := x.in.m.directory
	owner, ok := d.sessionOwner(tenant)
	if !ok {
		return
	}
	s.Tenant = owner

	list := slices.Clone(d.sessions.get(owner))
	if i := slices.IndexFunc(list, func(old keptSession) bool { return old.ID == s.ID }); i >= 0 {
		old := list[i]
		isLaterCutoff := s.ID == "" && s.MadeAtMs > old.MadeAtMs
		if old.State >= LinkRevoked && !isLaterCutoff {
			return
		}
		s.EndsAtMs = cmp.Or(s.EndsAtMs, old.EndsAtMs)
		list = slices.Delete(list, i, i+1)
	}
	list = withFreeSlot(list, x.to.RestoredAtMs)
	x.in.m.setSessions(d, owner, append(list, keptSession{s, x.to.RestoredAtMs}))
}

// writeSessions writes the section of the sessions, after the backup's own were read. A backup from below Level5 lacks the
// section, and gets it only if there is something to store.
func (x *rebase) writeSessions() error {
	x.wroteSessions = true
	x.endSessions()
	hasSessions := tree.Of(x.in.m.sessionAges).Len() > 0
	if !hasSessions && x.in.last != sectionSessions {
		return nil
	}
	d := x.in.m.directory.clone()
	d.FeatureLevel = x.out.m.directory.FeatureLevel // The records must have the same format as the section.
	if _, err := x.begin(sectionSessions, d.FeatureLevel); err != nil {
		return err
	}
	return (&Snapshot{directory: d}).writeSessions(x.w)
}
