package tenantapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec/codectest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const (
	plansPath     = "/v1/admin/plans"
	unlimitedJSON = `{"name":"unlimited","monthlyClaims":0,"requestsPerSecond":0,"maxTtlSeconds":0,"maxBodyBytes":0` + noEventLimits + `}`
	starterJSON   = `{"name":"starter","monthlyClaims":10000,"requestsPerSecond":20,"maxTtlSeconds":604800,` +
		`"maxBodyBytes":65536` + noEventLimits + `}`
	noEventLimits = `,"monthlyEvents":0,"onExceed":"reject","eventRetentionDays":0,"payloadRetentionDays":0,"maxStoredBytes":0`
	goldLimits    = `"monthlyClaims":5,"requestsPerSecond":6,"maxTtlSeconds":7,"maxBodyBytes":8,` +
		`"monthlyEvents":9,"onExceed":"hold","eventRetentionDays":10,"payloadRetentionDays":11,"maxStoredBytes":12`
	goldJSON = `{"name":"gold",` + goldLimits + `}`
)

func TestPlans(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const gold = plansPath + "/gold"
	for _, step := range []struct {
		method, target, body string
		status               int
		answer               string // all of it, or the code of a problem
	}{
		{"GET", plansPath, "", 200, `{"plans":[` + unlimitedJSON + `,` + starterJSON + `]}`},
		{"GET", gold, "", 404, "not_found"},
		{"DELETE", gold, "", 404, "not_found"},
		{"PUT", gold, goldJSON, 201, goldJSON},
		{"PUT", gold, `{` + goldLimits + `}`, 200, goldJSON},
		{"GET", gold, "", 200, goldJSON},
		{"GET", plansPath, "", 200, `{"plans":[` + unlimitedJSON + `,` + goldJSON + `,` + starterJSON + `]}`},
		{"PUT", gold, `{"maxBodyBytes":9}`, 200,
			`{"name":"gold","monthlyClaims":0,"requestsPerSecond":0,"maxTtlSeconds":0,"maxBodyBytes":9` + noEventLimits + `}`},
		{"PUT", gold, `{}`, 200, strings.Replace(unlimitedJSON, "unlimited", "gold", 1)},
		{"PUT", gold, `{"monthlyClaims":9007199254740991,"requestsPerSecond":1000000,"maxTtlSeconds":316224000,` +
			`"maxBodyBytes":1048576,"monthlyEvents":9007199254740991,"onExceed":"reject","eventRetentionDays":3660,` +
			`"payloadRetentionDays":3660,"maxStoredBytes":9007199254740991}`, 200, `{"name":"gold","monthlyClaims":9007199254740991,` +
			`"requestsPerSecond":1000000,"maxTtlSeconds":316224000,"maxBodyBytes":1048576,` +
			`"monthlyEvents":9007199254740991,"onExceed":"reject","eventRetentionDays":3660,"payloadRetentionDays":3660,"maxStoredBytes":9007199254740991}`},
		{"GET", plansPath + "/unlimited", "", 200, unlimitedJSON},
		{"PUT", plansPath + "/unlimited", `{"monthlyClaims":1}`, 409, "conflict"},
		{"DELETE", plansPath + "/unlimited", "", 409, "conflict"},
		{"DELETE", plansPath + "/starter", "", 409, "conflict"},
		{"PUT", plansPath + "/starter", `{"monthlyClaims":1}`, 200,
			`{"name":"starter","monthlyClaims":1,"requestsPerSecond":0,"maxTtlSeconds":0,"maxBodyBytes":0` + noEventLimits + `}`},
		{"PATCH", "/v1/admin/tenants/demo", `{"plan":"gold"}`, 200, `{"id":"ten_1","slug":"demo","name":"Demo",` +
			`"plan":"gold","status":"active","monthlyClaims":0,"payloadPolicy":"replay_window","auditKeys":"hashed","createdAt":"2026-11-20T12:00:00.000Z"}`},
		{"DELETE", gold, "", 409, "conflict"},
		{"PATCH", "/v1/admin/tenants/demo", `{"plan":"unlimited"}`, 200, `{"id":"ten_1","slug":"demo","name":"Demo",` +
			`"plan":"unlimited","status":"active","monthlyClaims":0,"payloadPolicy":"replay_window","auditKeys":"hashed","createdAt":"2026-11-20T12:00:00.000Z"}`},
		{"DELETE", gold, "", 200, `{"ok":true}`},
		{"DELETE", gold, "", 404, "not_found"},
		{"GET", gold, "", 404, "not_found"},
	} {
		w := apitest.Call(t, s, step.method, step.target, step.body, apitest.AsAdmin)
		body := w.Body.String()
		what := step.method + " " + step.target + " " + step.body
		apitest.MustHaveStatus(t, what, w, step.status)
		if body != step.answer && !strings.Contains(body, `"code":"`+step.answer+`"`) {
			t.Fatalf("%s: body = %s, want the body or code %s", what, body, step.answer)
		}
	}
}

// TestPlanConflictsSayWhy: what is taken, built in and in use share a code.
func TestPlanConflictsSayWhy(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "gold"}})
	n.Apply(fsm.Audited{By: fsm.Actor{Name: "a", Role: "a"},
		Command: fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "gold"}})
	s := apitest.NewServer(t, n, nil)
	for plan, detail := range map[string]string{
		"unlimited": "the plan unlimited is built in and cannot be changed or deleted",
		"starter":   "the plan starter is built in and cannot be deleted, but you can change its limits",
		"gold":      "the plan gold is in use; move its tenants to another plan first",
	} {
		doc := apitest.WantProblem(t, apitest.Call(t, s, "DELETE", plansPath+"/"+plan, "", apitest.AsAdmin), problem.Conflict)
		if !strings.Contains(doc, `"detail":"`+detail+`"`) {
			t.Errorf("%s: %s", plan, doc)
		}
	}
}

func TestPlanLimit(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	for i := len(n.Directory().Plans()); i <= fsm.MaxPlans; i++ {
		n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: fmt.Sprint(i)}})
	}
	doc := apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), "PUT", plansPath+"/gold", `{}`, apitest.AsAdmin), problem.LimitReached)
	if !strings.Contains(doc, `"limit":1000}`) || !strings.Contains(doc, "plans has been reached") {
		t.Error(doc)
	}
}

func TestPlansMalformed(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	type row struct {
		name, body string
		kind       *problem.Kind
		detail     string
	}
	all := []row{
		{"gold", `{"name":"silver"}`, problem.InvalidField, "name in the body differs"},
		{"gold", `{"name":"Gold"}`, problem.InvalidField, "name may contain only"},
		{"gold", `{"name":7}`, problem.InvalidField, "name is not a string"},
		{"Gold", `{}`, problem.InvalidField, "the plan's name in the path may contain only"},
		{"a_b", `{}`, problem.InvalidField, "the plan's name in the path may contain only"},
		{"a.b", `{}`, problem.InvalidField, "the plan's name in the path may contain only"},
		{"%C3%A9", `{}`, problem.InvalidField, "the plan's name in the path may contain only"},
		{strings.Repeat("a", fsm.MaxSlugBytes+1), `{}`, problem.InvalidField, "the plan's name in the path is not 1 to 64"},
	}
	for _, r := range codectest.NotJSON {
		all = append(all, row{"gold", r.Body, r.Kind, r.Detail})
	}
	for member, most := range map[string]int64{
		"monthlyClaims": fsm.MaxMonthlyClaims, "requestsPerSecond": fsm.MaxRequestsPerSecond,
		"maxTtlSeconds": fsm.MaxTTLMs / 1000, "maxBodyBytes": fsm.MaxBodyBytes, "monthlyEvents": fsm.MaxMonthlyClaims,
		"eventRetentionDays": 3660, "payloadRetentionDays": 3660,
	} {
		for _, v := range []string{"-1", fmt.Sprint(most + 1), "99999999999999999999"} {
			detail := fmt.Sprintf("%s must be between 0 and %d, not %s", member, most, v)
			all = append(all, row{"gold", fmt.Sprintf(`{%q:%s}`, member, v), problem.InvalidField, detail})
		}
		for _, v := range []string{"1.5", "1e-3", `"1"`, "true", "[]"} {
			all = append(all, row{"gold", fmt.Sprintf(`{%q:%s}`, member, v), problem.InvalidField, member + " is not"})
		}
	}
	for _, v := range []string{`""`, `"held"`, `"drop"`} {
		all = append(all, row{"gold", `{"onExceed":` + v + `}`, problem.InvalidField, "onExceed must be reject or hold"})
	}
	for _, v := range []string{`1`, `true`, `["hold"]`} {
		all = append(all, row{"gold", `{"onExceed":` + v + `}`, problem.InvalidField, "onExceed is not a string"})
	}
	for _, c := range all {
		doc := apitest.WantProblem(t, apitest.Call(t, s, "PUT", plansPath+"/"+c.name, c.body, apitest.AsAdmin), c.kind)
		if !strings.Contains(doc, c.detail) {
			t.Errorf("%s %s: %s", c.name, c.body, doc)
		}
	}
	// A name that cannot be a plan's is looked up like any other.
	for _, method := range []string{"GET", "DELETE"} {
		apitest.WantProblem(t, apitest.Call(t, s, method, plansPath+"/A_b", "", apitest.AsAdmin), problem.NotFound)
		apitest.WantProblem(t, apitest.Call(t, s, method, plansPath+"/"+strings.Repeat("p", 5000), "", apitest.AsAdmin), problem.NotFound)
	}
	if len(n.Proposed()) != 0 {
		t.Errorf("what was refused reached the log: %+v", n.Proposed())
	}
}

func TestPlansOfTenants(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const tenants = "/v1/admin/tenants"
	w := apitest.Call(t, s, "POST", tenants, `{"slug":"acme","plan":"starter"}`, apitest.AsAdmin)
	if w.Code != 201 || !strings.Contains(w.Body.String(), `"name":"","plan":"starter","status":"active","monthlyClaims":0,`) {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	w = apitest.Call(t, s, "POST", tenants, `{"slug":"free","plan":"unlimited"}`, apitest.AsAdmin)
	if w.Code != 201 || !strings.Contains(w.Body.String(), `"plan":"unlimited"`) {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	// The plan's limit is shown where the tenant has none of its own.
	for change, limit := range map[string]string{"": "10000", `{"monthlyClaims":7}`: "7"} {
		if change != "" {
			apitest.Call(t, s, "PATCH", tenants+"/acme", change, apitest.AsAdmin)
		}
		w := apitest.Call(t, s, "GET", tenants+"/acme", "", apitest.AsAdmin)
		if !strings.Contains(w.Body.String(), `"claims":0,"limit":`+limit+`,"resetsAt":"2026-12-01T00:00:00.000Z",`) {
			t.Errorf("%s: %s", change, w.Body)
		}
		apitest.Call(t, s, "PATCH", tenants+"/acme", `{"monthlyClaims":0}`, apitest.AsAdmin)
	}
	for _, method := range []string{"POST", "PATCH"} {
		target, body := tenants, `{"slug":"other","plan":"nosuch"}`
		if method == "PATCH" {
			target, body = tenants+"/acme", `{"plan":"nosuch"}`
		}
		if doc := apitest.WantProblem(t, apitest.Call(t, s, method, target, body, apitest.AsAdmin), problem.InvalidField); !strings.Contains(doc, "plan does not exist") {
			t.Errorf("%s: %s", method, doc)
		}
	}
	for body, detail := range map[string]string{
		`{"slug":"x","status":"suspended"}`: "status cannot be set", `{"slug":"x","status":"active"}`: "status cannot be set",
		`{"slug":"x","plan":""}`: "plan is not 1 to 64", `{"slug":"x","plan":"A"}`: "plan may contain only",
		`{"slug":"x","plan":1}`: "plan is not a string", `{"slug":"x","plan":"` + strings.Repeat("p", 65) + `"}`: "plan is not 1",
	} {
		if doc := apitest.WantProblem(t, apitest.Call(t, s, "POST", tenants, body, apitest.AsAdmin), problem.InvalidField); !strings.Contains(doc, detail) {
			t.Errorf("%s: %s", body, doc)
		}
	}
	const unknown = "status must be active or suspended"
	const noString = "status is not a string"
	for status, detail := range map[string]string{
		`""`: unknown, `"activ"`: unknown, `"closed"`: unknown, `1`: noString, `true`: noString, `[]`: noString,
	} {
		doc := apitest.WantProblem(t, apitest.Call(t, s, "PATCH", tenants+"/acme", `{"status":`+status+`}`, apitest.AsAdmin), problem.InvalidField)
		if !strings.Contains(doc, detail) {
			t.Errorf("%s: %s", status, doc)
		}
	}
	for _, body := range []string{`{"plan":null,"status":null}`, `{"status":"active"}`} {
		if w := apitest.Call(t, s, "PATCH", tenants+"/acme", body, apitest.AsAdmin); w.Code != 200 ||
			!strings.Contains(w.Body.String(), `"plan":"starter","status":"active"`) {
			t.Errorf("%s: %d %s", body, w.Code, w.Body)
		}
	}
}

// controlCalls are all changes of tenants, keys and plans, each of which works on a new fake node.
var controlCalls = []struct {
	method, target, body string
	action, audited      string // what the audit log has of it: action, and target if it is not drawn
}{
	{"POST", "/v1/admin/tenants", `{"slug":"acme"}`, "tenant.create", ""},
	{"POST", "/v1/admin/tenants", `{"slug":"acme","plan":"starter"}`, "tenant.create", ""},
	{"PATCH", "/v1/admin/tenants/demo", `{"name":"D","monthlyClaims":5}`, "tenant.update", "ten_1"},
	{"PATCH", "/v1/admin/tenants/demo", `{"plan":"starter"}`, "tenant.update", "ten_1"},
	{"PATCH", "/v1/admin/tenants/demo", `{"status":"suspended"}`, "tenant.update", "ten_1"},
	{"PATCH", "/v1/admin/tenants/demo", `{"payloadPolicy":"redacted_payload"}`, "tenant.update", "ten_1"},
	{"POST", "/v1/admin/tenants/demo/keys", `{"name":"ci"}`, "key.create", ""},
	{"POST", "/v1/admin/tenants/demo/keys", "", "key.create", ""},
	{"POST", "/v1/admin/tenants/demo/keys", `{"scopes":["records:read"]}`, "key.create", ""},
	{"POST", "/v1/admin/tenants/demo/keys", `{"expiresAt":"2030-01-01T00:00:00Z"}`, "key.create", ""},
	{"POST", "/v1/admin/tenants/demo/keys", `{"scopes":["usage:read","events:read"]}`, "key.create", ""},
	{"POST", "/v1/admin/tenants/demo/keys", `{"scopes":["webhooks:write"]}`, "key.create", ""},
	{"POST", "/v1/admin/tenants/demo/keys", `{"scopes":["admin:tenant"]}`, "key.create", ""},
	{"DELETE", "/v1/admin/tenants/demo/keys/key_1", "", "key.revoke", "key_1"},
	{"PUT", plansPath + "/gold", `{"monthlyClaims":5}`, "plan.put", "gold"},
	{"PUT", plansPath + "/gold", `{"monthlyEvents":5}`, "plan.put", "gold"},
	{"PUT", plansPath + "/gold", `{"onExceed":"hold"}`, "plan.put", "gold"},
	{"PUT", plansPath + "/gold", `{"eventRetentionDays":5}`, "plan.put", "gold"},
	{"PUT", plansPath + "/gold", `{"payloadRetentionDays":5}`, "plan.put", "gold"},
	{"PUT", plansPath + "/gold", `{"monthlyClaims":5,"onExceed":"reject","monthlyEvents":0}`, "plan.put", "gold"},
	{"DELETE", plansPath + "/spare", "", "plan.delete", "spare"},
}

// TestControlReadsAreCurrent wants each of them to be refused where the leader cannot prove that it leads.
func TestControlReadsAreCurrent(t *testing.T) {
	t.Parallel()
	for _, target := range []string{plansPath, plansPath + "/starter", "/v1/admin/audit", "/v1/admin/usage",
		"/v1/admin/tenants/demo/usage", "/v1/usage"} {
		n, key := fakenode.New(t, "n1")
		s := apitest.NewServer(t, n, nil)
		auth := apitest.AsAdmin
		if target == "/v1/usage" {
			auth = apitest.AsTenant(key)
		}
		n.Failure = fakenode.Unavailable
		s.ShortenLeaderWait()
		apitest.WantProblem(t, apitest.Call(t, s, "GET", target, "", auth), problem.NoLeader)
		n.Failure, n.Asked = nil, 1
		if w := apitest.Call(t, s, "GET", target, "", auth); w.Code != 200 || n.Asked != 2 {
			t.Errorf("%s: %d %s, asked %d times", target, w.Code, w.Body, n.Asked)
		}
	}
}

func TestControlFailures(t *testing.T) {
	t.Parallel()
	for _, c := range controlCalls {
		for err, kind := range map[error]*problem.Kind{
			cluster.ErrOutcomeUnknown: problem.OutcomeUnknown, cluster.ErrBusy: problem.Busy, cluster.ErrStorageFull: problem.StorageFull,
		} {
			n, _ := fakenode.New(t, "n1")
			n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "spare"}})
			n.Failure = []error{nil, err} // CatchUp succeeds
			apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), c.method, c.target, c.body, apitest.AsAdmin), kind)
			if len(n.Proposed()) != 1 {
				t.Errorf("%s %s after %v was tried %d times", c.method, c.target, err, len(n.Proposed()))
			}
		}
	}
}
