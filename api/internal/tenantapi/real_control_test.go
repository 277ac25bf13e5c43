package tenantapi_test

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestControlOnARealNode has a plan, a tenant that has it and a key be made, used and audited through raft.
func TestControlOnARealNode(t *testing.T) {
	t.Parallel()
	n := apitest.OpenNode(t)
	s := apitest.NewServer(t, nil, nil)
	s.Attach(n)
	c, _ := apitest.NewClient(t, s)
	for _, step := range []struct {
		method, target, body, secret string
		status                       int
		answer                       string
	}{
		{"PUT", plansPath + "/gold", `{"monthlyClaims":1,"maxTtlSeconds":60}`, fakenode.AdminToken, 201, `"maxTtlSeconds":60`},
		{"PATCH", "/v1/admin/tenants/acme", `{"plan":"gold"}`, fakenode.AdminToken, 200, `"plan":"gold","status":"active"`},
		{"POST", "/v1/record", `{"scope":"s","key":"a","ttlSeconds":61}`, c.Key, 400, "between 1 and 60"},
		{"POST", "/v1/record", `{"scope":"s","key":"a"}`, c.Key, 200, `"locked":true`},
		{"POST", "/v1/record", `{"scope":"s","key":"b"}`, c.Key, 429, `"limit":1}`},
		{"PUT", "/v1/record", `{"scope":"s","key":"a","status":200}`, c.Key, 200, `"ok":true`},
		{"POST", "/v1/record", `{"scope":"s","key":"a"}`, c.Key, 200, `"cached":true`},
		{"POST", "/v1/admin/tenants/acme/keys", `{"scopes":["usage:read"],"expiresAt":"2999-01-01T00:00:00Z"}`,
			fakenode.AdminToken, 201, `"scopes":["usage:read"],`},
		{"GET", "/v1/usage", "", c.Key, 200, `"claims":1,"limit":1,"resetsAt":`},
		{"PATCH", "/v1/admin/tenants/acme", `{"status":"suspended"}`, fakenode.AdminToken, 200, `"status":"suspended"`},
		{"POST", "/v1/record", `{"scope":"s","key":"b"}`, c.Key, 403, `"code":"tenant_suspended"`},
		{"DELETE", plansPath + "/gold", "", fakenode.AdminToken, 409, `"code":"conflict"`},
		{"PATCH", "/v1/admin/tenants/acme", `{"plan":"unlimited"}`, fakenode.AdminToken, 200, `"plan":"unlimited"`},
		{"DELETE", plansPath + "/gold", "", fakenode.AdminToken, 200, `{"ok":true}`},
		{"GET", plansPath, "", fakenode.AdminToken, 200, `{"plans":[` + unlimitedJSON + `,` + starterJSON + `]}`},
	} {
		status, body := c.Do(step.method, step.target, step.body, step.secret)
		if status != step.status || !strings.Contains(body, step.answer) {
			t.Fatalf("%s %s %s: %d %s", step.method, step.target, step.body, status, body)
		}
	}
	var actions []string
	for _, e := range apitest.ReadAudit(t, s, "").Entries {
		if e.Actor == "admin" && e.Address == "127.0.0.1" && len(e.RequestID) == 32 {
			actions = append(actions, e.Action)
		}
	}
	all := strings.Join(actions, " ")
	const want = "tenant.create key.create plan.put tenant.update key.create tenant.update tenant.update plan.delete"
	assert.Equal(t, "audited actions", all, want)
	testcluster.Eventually(t, "the use of the key to be noted", func() bool {
		_, body := c.Do("GET", "/v1/admin/tenants/acme/keys", "", fakenode.AdminToken)
		return strings.Contains(body, `"lastUsedAt":"`)
	})
}
