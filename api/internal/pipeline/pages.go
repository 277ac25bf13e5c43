package pipeline

import (
	"crypto/hkdf"
	"crypto/sha256"
	"net/http"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/signin"
	"github.com/syllecta/syllecta/fsm"
)

// BackofficeKey derives a key of the Backoffice. It depends on the admin token, because every backup has KeyHashSecret: whoever
// reads a backup could forge sessions otherwise. So a new token ends all sessions.
func (s *Server) BackofficeKey(purpose string) []byte {
	n := s.Node()
	admin := s.tokens.Load().admin
	if n == nil || !admin.set || n.Directory().ClusterID == "" {
		return nil
	}
	salt := n.Directory().KeyHashSecret
	key, err := hkdf.Key(sha256.New, admin.hash[:], salt[:], "syllecta backoffice 1 "+purpose, sha256.Size)
	if err != nil {
		return nil // of a length that HKDF cannot make
	}
	return key
}

// Page makes an endpoint that has the Backoffice respond.
func Page(pages http.Handler) Endpoint[*Request] {
	return Endpoint[*Request]{serve: func(x *exchange, _ *Request) (Success, error) { return x.showPage(pages) }}
}

// showPage serves a page. The limits of connections and addresses count the page, and not its calls of the API. No node
// forwards a page, so one that claims to be forwarded counts, too.
func (x *exchange) showPage(pages http.Handler) (Success, error) {
	for _, check := range [...]func(*exchange) *problem.Problem{(*exchange).requirePlace, limitAddress, (*exchange).limitUnproven} {
		if p := check(x); p != nil {
			return Success{}, p
		}
	}
	pages.ServeHTTP(x, x.r)
	if x.status >= http.StatusBadRequest {
		return Success{Outcome: "page_refused"}, nil
	}
	return Success{Outcome: "page"}, nil
}

// admitSignedIn makes the person who is signed in to the Backoffice the principal. It looks the API key up, so that the session
// ends when the key is revoked or expires.
func (x *exchange) admitSignedIn(by *signin.Caller) *problem.Problem {
	switch {
	case by.Tenant == signin.Operator:
		return x.admitOperator(by)
	case by.Tenant == "" && x.route.Role == RoleTenant:
		return refusedKey() // the admin names the tenant in the path
	case by.Tenant == "":
		x.principal = principal{role: RoleAdmin, link: by.Link}
		return nil
	case x.route.Role == RoleAdmin:
		return problem.Forbidden.New("this needs the admin token; nothing was changed")
	}
	dir := x.node.Directory()
	t := dir.TenantByName(by.Tenant)
	// A link names its tenant by the slug, which a later tenant may have. Its date is in whole seconds.
	if t == nil || by.Link != "" && dir.FollowsDeleted(t) && by.MadeAt < t.CreatedAtMs/1_000 {
		return refusedKey()
	}
	if by.Key != "" {
		if p := x.admitNamed(t.ID, by.Key); p != nil || by.Link == "" {
			return p
		}
	}
	return x.admitLink(linkKey(t.ID, by, x.principal.key))
}

// admitLink makes a person who signed in by a tenant's link the principal.
func (x *exchange) admitLink(key *fsm.APIKey) *problem.Problem {
	p := x.admit(x.node.Directory(), key)
	x.principal.link = key.PublicID
	return p
}
