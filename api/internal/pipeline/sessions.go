package pipeline

import (
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/signin"
	"github.com/syllecta/syllecta/fsm"
)

// session says which session of the Backoffice makes a request. It is zero for a program.
type session struct {
	id    string // that of the link, if the session began with one
	maker string // the public id of the API key that made the link, or ""
	// madeAtMs and endsAtMs are the dates of fsm.Session. Only a request that uses a link up has the end.
	madeAtMs, endsAtMs int64
}

func sessionOf(by *signin.Caller) session {
	s := session{id: by.SessionID(), madeAtMs: by.MadeAt * 1_000, endsAtMs: by.Until * 1_000}
	if by.Link != "" {
		s.maker = by.Key
	}
	return s
}

// tenantID returns the tenant of the API key or link, and 0 for the admin.
func (p *principal) tenantID() fsm.TenantID {
	if p.role != RoleTenant {
		return 0
	}
	return p.tenant.ID
}

// Session returns the tenant, the id and the dates of the Backoffice's session that makes the request. Its ID is "" for a program.
func (c *Caller) Session() fsm.Session {
	s := &c.principal.session
	return fsm.Session{Tenant: c.TenantID(), ID: s.id, MadeAtMs: s.madeAtMs, EndsAtMs: s.endsAtMs}
}

// KeepsSessions reports whether the cluster can end a session before its time.
func (c *Caller) KeepsSessions() bool { return c.node.Directory().HasLevel(fsm.Level5) }

// admitSession makes a session that of the principal, unless it has ended.
func (c *Caller) admitSession(s session) *problem.Problem {
	by := &c.principal
	if s.id != "" && c.node.Directory().SessionEnded(by.tenantID(), s.id, by.link != "", s.madeAtMs) {
		return problem.InvalidAPIKey.New("the session has ended; sign in again")
	}
	by.session = s
	return nil
}
