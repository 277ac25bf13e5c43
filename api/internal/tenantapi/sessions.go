package tenantapi

import (
	"cmp"
	"context"

	"github.com/syllecta/syllecta/api/backoffice"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// signOutRoute is for the Backoffice alone, so the description of the API leaves it out.
func signOutRoute() pipeline.Route[*request] {
	return pipeline.Route[*request]{Method: "DELETE", Path: backoffice.SignOutPath, Role: pipeline.RoleClient, Resend: pipeline.ResendRefusable, Internal: true,
		Endpoint: pipeline.Handle(signOut, pipeline.OK("signed_out"))}
}

// signOut ends the session that asks, on all nodes.
func signOut(ctx context.Context, req *request, _ struct{}) (*types.Done, error) {
	if req.Session().ID == "" {
		return nil, problem.NotFound.New("there is no such path")
	}
	if !req.KeepsSessions() { // the browser forgets its cookie, and that is all
		return &types.Done{OK: true}, nil
	}
	cmd := fsm.PutSession{Session: fsm.Session{Tenant: req.TenantID(), ID: req.Session().ID, State: fsm.SignedOut, MadeAtMs: req.Session().MadeAtMs}}
	if _, err := req.Commit(ctx, cmd, func(*fsm.Result) *problem.Problem { return nil }); err != nil { // a Conflict has ended before
		return nil, err
	}
	return &types.Done{OK: true}, nil
}

// noteLink enters a link into the list and the audit log, if the admin has made it. Those of API keys are entered when they are used:
// a program may make many that nobody opens, and each would count against its tenant's changes.
func (req *request) noteLink(ctx context.Context, l *backoffice.Link) error {
	if req.Role() != pipeline.RoleAdmin || !req.KeepsSessions() {
		return nil
	}
	s := fsm.Session{ID: l.Link, State: fsm.LinkMade, Name: l.Name, Scopes: pipeline.ScopesOf(l.Scopes), MadeAtMs: l.MadeAt * 1_000, EndsAtMs: l.EndsAt * 1_000}
	if t := req.Node().Directory().TenantByName(l.Tenant); t != nil {
		s.Tenant = t.ID
	}
	_, err := req.Commit(ctx, fsm.PutSession{Session: s}, func(*fsm.Result) *problem.Problem { return nil }) // its id is new
	return err
}

// linkEnding is the command that uses a link up, if its holder asks, and otherwise revokes it.
func (req *request) linkEnding(id, name string) fsm.PutSession {
	now := req.ClusterMs()
	s := fsm.Session{Tenant: req.TenantID(), ID: id, State: fsm.LinkRevoked, Name: name, MadeAtMs: now}
	if req.Link() == id {
		s.State, s.MadeAtMs, s.EndsAtMs = fsm.LinkUsed, cmp.Or(req.Session().MadeAtMs, now), req.Session().EndsAtMs
		if req.Key() != nil {
			s.Scopes = req.Key().Scopes
		}
		return fsm.PutSession{Session: s}
	}
	if l, known := req.Node().Directory().Link(id); known && (req.Role() == pipeline.RoleAdmin || l.Tenant == s.Tenant) {
		s.Tenant, s.Name = l.Tenant, cmp.Or(l.Name, name)
	}
	return fsm.PutSession{Session: s}
}
