package tenantapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/backoffice"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const (
	linkPrefix         = "lnk_"
	defaultLinkSeconds = 300
	// maxListedLinks bounds the links in a response.
	maxListedLinks = 10_000
	// maxLinkLife is the most that linkSeconds can be.
	maxLinkLife = 24 * time.Hour
	// maxClockDifference is how far the clocks of two nodes may be apart before a link could work twice.
	maxClockDifference = time.Hour
)

// createSignInLink makes a link by which a person can sign in to the Backoffice, once. The page behind it says as whom, and asks. A
// tenant's key gives no scope that it lacks, and the session ends with the key.
func createSignInLink(ctx context.Context, req *request, in types.NewSignInLink) (*types.SignInLink, error) {
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	if req.Role() == pipeline.RoleTenant && req.Link() != "" {
		return nil, problem.Forbidden.New("a session that began with a link makes no others: use an API key")
	}
	link := backoffice.Link{
		Caller: backoffice.Caller{Link: apikey.NewPublicID(linkPrefix), Name: in.Name, Scopes: in.Scopes},
		Path:   in.Path, SessionSeconds: in.SessionSeconds,
	}
	if req.Role() == pipeline.RoleTenant {
		if in.Tenant != "" && in.Tenant != req.OwnTenant().Slug {
			return nil, problem.Forbidden.New("an API key makes links for its own tenant only")
		}
		if p := notMoreThan(&fsm.APIKey{Scopes: req.Key().Scopes}, &fsm.CreateKey{Scopes: cmp.Or(pipeline.ScopesOf(in.Scopes), req.Key().Scopes)}); p != nil {
			return nil, p
		}
		link.Tenant, link.Key = req.OwnTenant().Slug, req.Key().PublicID
	} else if in.Tenant != "" {
		t := req.Node().Directory().TenantByName(in.Tenant)
		if t == nil {
			return nil, problem.UnknownTenant.New("no tenant has that slug or id")
		}
		link.Tenant = t.Slug
	} else if in.Scopes != nil {
		return nil, problem.InvalidField.New("scopes are those of a tenant's link: name the tenant, too")
	}
	if link.Tenant != "" && in.Scopes == nil {
		scopes := fsm.AllScopes
		if req.Key() != nil {
			scopes = cmp.Or(req.Key().Scopes, scopes)
		}
		// With admin:tenant, the person could create an API key that outlives the session.
		if link.Scopes = (scopes &^ fsm.ScopeAdminTenant).Names(); link.Scopes == nil {
			return nil, problem.InvalidField.New("scopes is needed: this API key has only %s, which a link gives only if it is named", scopes)
		}
	}
	now := req.Now()
	link.MadeAt = req.ClusterMs() / 1_000 // the clock of a later revocation
	link.EndsAt = now.Unix() + cmp.Or(in.LinkSeconds, defaultLinkSeconds)
	url, ok := req.api.backoffice.LinkURL(req.AsCalled(), &link)
	if !ok {
		return nil, problem.InvalidField.New("path must be a page of the Backoffice, such as /backoffice/t/shop")
	}
	if err := req.noteLink(ctx, &link); err != nil {
		return nil, err
	}
	return &types.SignInLink{ID: link.Link, URL: url, ExpiresAt: types.Time{Time: time.Unix(link.EndsAt, 0)}}, nil
}

// listSignInLinks lists the links that work, or whose sessions do, the newest first. A link that an API key has made is listed once it
// is used. The list is empty below feature level 5. An API key needs the scope admin:tenant.
func listSignInLinks(ctx context.Context, req *request, in types.SignInLinkQuery) (*types.SignInLinkList, error) {
	if p := req.RequireScope(fsm.ScopeAdminTenant); p != nil {
		return nil, p
	}
	list := new(types.SignInLinkList)
	if !req.KeepsSessions() { // an older leader lacks this route
		return list, nil
	}
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	dir, of := req.Node().Directory(), req.TenantID()
	switch t := dir.TenantByName(in.Tenant); {
	case in.Tenant == "":
	case of != 0 && (t == nil || t.ID != of):
		return nil, problem.Forbidden.New("an API key lists the links of its own tenant only")
	case t == nil:
		return nil, problem.UnknownTenant.New("no tenant has that slug or id")
	default:
		of = t.ID
	}
	open := dir.OpenLinks(of, req.ClusterMs())
	slices.SortStableFunc(open, func(a, b fsm.Session) int { return cmp.Compare(b.MadeAtMs, a.MadeAtMs) })
	for _, s := range open[:min(len(open), maxListedLinks)] {
		l := types.OpenSignInLink{ID: s.ID, Name: s.Name, Scopes: s.Scopes.Names(), Used: s.State == fsm.LinkUsed, ExpiresAt: types.TimeOf(s.EndsAtMs)}
		if t := dir.Tenant(s.Tenant); t != nil {
			l.Tenant = t.Slug
		}
		list.Links = append(list.Links, l)
	}
	return list, nil
}

// endSignInLink revokes a sign-in link, and ends its session if it was used. A link that was revoked or signed out before is a conflict,
// and so is a used one below feature level 5. An API key needs the scope admin:tenant, and reaches the links of its own tenant.
func endSignInLink(ctx context.Context, req *request, in types.SignInLinkUse) (*types.Done, error) {
	id := req.Param("link")
	if req.Link() != id {
		if p := req.RequireScope(fsm.ScopeAdminTenant); p != nil {
			return nil, p
		}
	}
	if len(id) > fsm.MaxNameBytes {
		return nil, problem.NotFound.New("no link has such an id")
	}
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	// Nobody has to know when the link ends: none lives longer.
	var cmd fsm.Command = fsm.UseLink{ID: id, Tenant: req.TenantID(), Name: in.Name, EndsAtMs: req.ClusterMs() + (maxLinkLife + maxClockDifference).Milliseconds()}
	conflict := "the link was used before; ending its session needs feature level 5, so finish the upgrade"
	if req.KeepsSessions() {
		cmd, conflict = req.linkEnding(id, in.Name), "the link and its session have ended before"
	}
	_, err := req.Commit(ctx, cmd, func(r *fsm.Result) *problem.Problem {
		switch r.Outcome {
		case fsm.Conflict:
			return problem.Conflict.New("%s", conflict)
		case fsm.LimitReached:
			return problem.LimitReached.New("%d links were used within a day; sign in with a key", r.Limit)
		default:
			return nil
		}
	})
	if err != nil {
		return nil, err
	}
	return &types.Done{OK: true}, nil
}
