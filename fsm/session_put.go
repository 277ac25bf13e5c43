package fsm

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// ActionUseLink is the action of entries about a person who signed in by a link.
const ActionUseLink = "link.use"

// PutSession moves a session of the Backoffice, or its link, to a later state. It is a Conflict if the session has that state, or has
// ended. It never lacks room, see withRoom. From Level5 on, it takes the place of UseLink.
type PutSession struct{ Session Session }

func (PutSession) commandType() CommandType { return TypePutSession }

// RequiredLevel is the feature level that the command needs.
func (PutSession) RequiredLevel() uint32 { return Level5 }

func (c PutSession) appendPayload(b []byte) []byte { return appendSession(b, &c.Session) }

func decodePutSession(d *decoder) Command {
	c := PutSession{d.session()}
	if c.Session.ID == "" {
		d.fail("session id")
	}
	return c
}

func (c PutSession) apply(m *Machine) Result {
	if !m.directory.HasLevel(Level5) { // a snapshot would lose it
		return Result{Outcome: NotFound}
	}
	s, now := c.Session, m.wallMs()
	table := m.directory.sessions.at(now)
	if table.ended(s.Tenant, s.ID, s.State != SignedOut, s.MadeAtMs) || s.State == LinkUsed && m.directory.usedBeforeLevel5(s.ID, now) {
		return Result{Outcome: Conflict}
	}
	list := slices.Clone(table.of(s.Tenant))
	if i := slices.IndexFunc(list, func(old keptSession) bool { return old.ID == s.ID }); i >= 0 {
		if list[i].State >= s.State {
			return Result{Outcome: Conflict}
		}
		s.MadeAtMs, s.EndsAtMs = cmp.Or(list[i].MadeAtMs, s.MadeAtMs), cmp.Or(s.EndsAtMs, list[i].EndsAtMs)
		list = slices.Delete(list, i, i+1)
	}
	list = append(withRoom(list, now), keptSession{s, now})
	if i, found := table.search(s.Tenant); found {
		table[i] = list
	} else {
		table = slices.Insert(table, i, list)
	}
	d := m.directory.clone()
	d.sessions = table
	m.directory = d
	return Result{Outcome: OK}
}

func (d *Directory) usedBeforeLevel5(id string, nowMs int64) bool {
	return slices.ContainsFunc(d.usedLinks, func(l usedLink) bool { return l.id == id && nowMs < l.endsAtMs })
}

// audit leaves out signing out, as it does signing in with a key: every key could fill the log otherwise.
func (c PutSession) audit(_, after *Directory, _ *Result) subject {
	s := &c.Session
	fields := []field{{"name", s.Name}}
	if t := after.Tenant(s.Tenant); t != nil {
		fields = append(fields, field{"tenant", t.PublicID})
	}
	ends := field{"endsAt", instantText(s.EndsAtMs)}
	switch s.State {
	case LinkMade:
		return subject{"link.create", s.ID, compare(nil, append(fields, field{"scopes", strings.Join(s.Scopes.Names(), " ")}, ends))}
	case LinkUsed:
		return subject{ActionUseLink, s.ID, compare(nil, append(fields, ends))}
	case LinkRevoked:
		return subject{"link.revoke", s.ID, compare(nil, append(fields, field{"revoked", "true"}))}
	default:
		return subject{}
	}
}

// ownAudit lets a tenant revoke links after its other changes are refused. That has a limit, too, because a key can make ids up.
func (c PutSession) ownAudit() (TenantID, int64) {
	switch c.Session.State {
	case SignedOut:
		return c.Session.Tenant, math.MaxInt64
	case LinkRevoked:
		return c.Session.Tenant, 2 * MaxOwnAuditBytesPerDay
	default:
		return c.Session.Tenant, MaxOwnAuditBytesPerDay
	}
}
