package api_test

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"testing"
	"testing/cryptotest"

	"github.com/syllecta/syllecta/api/internal/apidoc"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/assert"
)

func init() {
	flag.BoolVar(&apitest.RewritesDescription, "write-openapi", false, "write openapi.json and API.md instead of comparing them")
}

// TestOpenAPI runs alone, so that the responses in the description always have the same random values.
func TestOpenAPI(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	d := describe(t)
	for name, want := range map[string][]byte{"openapi.json": d.OpenAPI, "../docs/API.md": d.Reference} {
		if apitest.RewritesDescription {
			if err := os.WriteFile(name, want, 0o644); err != nil {
				t.Fatal(err)
			}
		} else if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is not what the code says (%v); run: go generate ./...", name, err)
		}
	}
}

// describedOrder has the paths at which the description turns to another place in the subjects' tables. Any other route follows the one
// before it in its table.
var describedOrder = []string{
	"/v1/record", "/v1/deletions", "/v1/scopes", "/v1/usage", "/v1/admin/setup", "/v1/admin/plans", "/v1/warnings", "/v1/sign-in-links",
	"/v1/admin/tenants/:tenant/record", "/v1/admin/tenants/:tenant/deletions", "/v1/admin/tenants/:tenant/scopes",
	"/v1/webhooks/:provider", "/v1/tenant", "/v1/sources",
}

func inDescribedOrder(routes []pipeline.RouteInfo) []pipeline.RouteInfo {
	parts, at := make([][]pipeline.RouteInfo, len(describedOrder)), 0
	for _, rt := range routes {
		if i := slices.Index(describedOrder, rt.Path); i >= 0 {
			at = i
		}
		parts[at] = append(parts[at], rt)
	}
	return slices.Concat(parts...)
}

// describe generates the description from the table of routes, and from the responses to the examples.
func describe(t *testing.T) apidoc.Generated {
	examples := makeExamples(t)
	var routes []apidoc.Route
	for _, rt := range inDescribedOrder(apitest.NewServer(t, nil, nil).Routes()) {
		handler, successes, problems := rt.Endpoint.Description()
		if handler == nil {
			if rt.Role != pipeline.RolePublic && !rt.Stream {
				t.Errorf("%s %s has no handler that can be described", rt.Method, rt.Path)
			}
			continue
		}
		var statuses []int
		for _, s := range successes {
			if !slices.Contains(statuses, s.Status) {
				statuses = append(statuses, s.Status)
			}
		}
		routes = append(routes, apidoc.Route{
			Method: rt.Method, Path: rt.Path, Role: rt.Role.String(), Scope: rt.Scope, Lesser: rt.Lesser,
			Limit: describedLimit(&rt), Query: rt.Query, Stream: rt.Stream,
			Ingress: rt.Ingress, Handler: handler, Statuses: statuses, Problems: problems,
		})
	}
	d, err := apidoc.Generate(routes, examples)
	if err != nil || t.Failed() {
		t.Fatalf("the description is incomplete: %v", err)
	}
	return d
}

// TestOpenAPIIsServed to everybody, and may be kept.
func TestOpenAPIIsServed(t *testing.T) {
	t.Parallel()
	w := apitest.Call(t, apitest.NewServer(t, nil, nil), "GET", "/openapi.json", "")
	file, err := os.ReadFile("openapi.json")
	assert.Must(t, err)
	assert.Equal(t, "status", w.Code, 200)
	if !bytes.Equal(w.Body.Bytes(), file) {
		t.Errorf("the body (%d bytes) differs from openapi.json (%d bytes)", w.Body.Len(), len(file))
	}
	assert.Equal(t, "Cache-Control", w.Header().Get("Cache-Control"), "public, max-age=3600")
}

// describedLimit is the size of a route's largest body.
func describedLimit(rt *pipeline.RouteInfo) int64 {
	if rt.Ingress && rt.Limit > 0 {
		return webhook.MaxBodyBytes
	}
	return rt.Limit
}
