package backoffice_test

import (
	"crypto/rand"
	"net/url"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
)

// TestClosedBackoffice: a node without a Backoffice signs nobody in, because other nodes would accept the session.
func TestClosedBackoffice(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	link := linkOf(t, apitest.NewServer(t, n, nil), "/v1/admin/sign-in-links", apitest.AsAdmin, "")
	b := &apitest.Browser{T: t, Server: apitest.NewServer(t, n, func(c *api.Config) { c.NoBackoffice = true })}
	b.Want(b.Send("GET", "/", nil), 200, "This node is ready")
	for _, path := range []string{"/backoffice/sign-in", link} {
		b.Want(b.Send("POST", path, url.Values{"key": {key}}), 404)
	}
	b.Want(b.Send("GET", link, nil), 404)
	if b.Cookie != "" {
		t.Error("somebody is signed in")
	}
}

// TestLinkScopes: a scope that does not exist must not stand for all.
func TestLinkScopes(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, scopes := range []string{`[]`, `["nothing"]`, `[""]`, `["usage:read",null]`} {
		apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/sign-in-links", `{"scopes":`+scopes+`}`, apitest.AsTenant(key)), problem.InvalidField)
	}
}

// TestPagesCountAgainstTheAddress, also if the client pretends to be a node that forwards a request.
func TestPagesCountAgainstTheAddress(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	b := &apitest.Browser{T: t, Server: apitest.NewServer(t, n, func(c *api.Config) { c.RequestsPerAddress = 5 })}
	for range 10 {
		b.Send("GET", "/backoffice?"+"ticket"+"=x", nil, apitest.HopsHeader+": 1", apitest.RequestIDHeader+": "+rand.Text())
	}
	b.Want(b.Send("GET", "/backoffice?"+"ticket"+"=x", nil, apitest.HopsHeader+": 1", apitest.RequestIDHeader+": "+rand.Text()), 429)
}

// TestLinkOfAFastClock: a link works once, even if the node that made it is ahead of the others.
func TestLinkOfAFastClock(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s, fast := apitest.NewServer(t, n, nil), apitest.NewServer(t, n, nil)
	fast.Config.Now = func() time.Time { return s.Config.Now().Add(10 * time.Minute) }
	link := linkOf(t, fast, "/v1/admin/sign-in-links", apitest.AsAdmin, `{"linkSeconds":86400}`)
	b := &apitest.Browser{T: t, Server: s}
	b.Want(b.Send("POST", link, nil), 303)
	n.Advance(24*time.Hour + time.Minute)
	b = &apitest.Browser{T: t, Server: s}
	b.Want(b.Send("POST", link, nil), 410)
}
