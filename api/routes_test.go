package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestEveryRoute walks the table: a route without a role, a label or a limit that fits its method is a mistake.
// A route without an endpoint fails earlier, in pipeline.Register.
func TestEveryRoute(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	seen := make(map[string]bool)
	for _, rt := range s.Routes() {
		name := rt.Method + " " + rt.Path
		if seen[name] {
			t.Errorf("%s is registered twice", name)
		}
		seen[name] = true
		if rt.Role.String() == "none" {
			t.Errorf("%s has no role", name)
		}
		filters := rt.Path == "/v1/warnings" // it leaves out what the key may not read
		hasKnownScope := rt.Scope&fsm.AllScopes == rt.Scope && rt.Scope != 0
		needsScope := rt.Role == pipeline.RoleTenant && !filters
		assert.Equal(t, fmt.Sprintf("%s as %s: %q is a known scope", name, rt.Role, rt.Scope), hasKnownScope, needsScope)
		takesBody := rt.Method == "POST" || rt.Method == "PUT" || rt.Method == "PATCH"
		if takesBody && !rt.Stream {
			assert.Greater(t, name+": body limit", rt.Limit, 0)
		}
		assert.Equal(t, name+": Ingress", rt.Ingress, strings.HasSuffix(rt.Path, "/webhooks/:provider"))
		if rt.Role == pipeline.RoleProvider {
			assert.Equal(t, name+": Ingress of a provider's route", rt.Ingress, true)
		}
		if rt.Method == "GET" && rt.Limit != 0 {
			t.Errorf("%s reads a body", name)
		}
		if strings.HasPrefix(rt.Path, "/v1/admin") != (rt.Role == pipeline.RoleAdmin) {
			t.Errorf("%s has role %s", name, rt.Role)
		}
		if strings.HasPrefix(rt.Path, "/v1/") == (rt.Role == pipeline.RolePublic) {
			t.Errorf("%s has role %s", name, rt.Role)
		}
	}
}

// TestEveryRouteAsksForItsRole calls each route with every kind of credentials.
func TestEveryRouteAsksForItsRole(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, func(c *api.Config) { c.FailedAuthPerSecond = api.NoLimit })
	for _, rt := range s.Routes() {
		path := strings.NewReplacer(":tenant", fakenode.Tenant, ":key", "key_9", ":node", "n9", ":plan", "gold").Replace(rt.Path)
		for credentials, opens := range map[string]pipeline.Role{"": pipeline.RolePublic, apitest.AsTenant(key): pipeline.RoleTenant, apitest.AsAdmin: pipeline.RoleAdmin} {
			var headers []string
			if credentials != "" {
				headers = append(headers, credentials)
			}
			w := apitest.Call(t, s, rt.Method, path, "", headers...)
			allowed := rt.Role == pipeline.RolePublic || rt.Role == pipeline.RoleClient && opens != pipeline.RolePublic || rt.Role == pipeline.RoleProvider || rt.Role == opens
			if refused := w.Code == 403; refused == allowed {
				t.Errorf("%s %s as %s: %d %s", rt.Method, rt.Path, opens, w.Code, w.Body)
			}
			if w.Code == 403 && w.Header().Get("Www-Authenticate") != "Bearer" {
				t.Errorf("%s %s: no challenge", rt.Method, rt.Path)
			}
		}
	}
}

func TestTrailingSlash(t *testing.T) {
	t.Parallel()
	s := apitest.NewEventNode(t).Server
	for path, want := range map[string]string{"/v1/record/": `did you mean /v1/record?"`, "/v1/nothing/": `unknown path"`} {
		if w := apitest.Call(t, s, "POST", path, "{}"); w.Code != 404 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
