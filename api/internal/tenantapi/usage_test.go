package tenantapi_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

const dayLength = 24 * time.Hour

// newUsedNode returns a node with two tenants that have used something on the 1st, 19th and 20th of November.
func newUsedNode(t *testing.T) (n *fakenode.Node, first, second string) {
	t.Helper()
	n, first = fakenode.New(t, "n1")
	second, _ = apikey.New(bytes.NewReader(bytes.Repeat([]byte("ABCDEFGHIJ"), 100)))
	n.Apply(fsm.CreateTenant{PublicID: "ten_2", Slug: "other"},
		fsm.CreateKey{Tenant: 2, PublicID: "key_2", Hash: apikey.Hash(fakenode.KeySecret, second)},
		fsm.UpdateTenant{Tenant: 1, SetMonthlyClaims: true, MonthlyClaims: 5})
	claim := func(tenant fsm.TenantID, key string) {
		n.Apply(fsm.Claim{ID: fsm.RecordID{Tenant: tenant, Scope: "s", Key: key}, Owner: fmt.Sprint("r:", n.Index),
			LeaseMs: fsm.MaxLeaseMs, TTLMs: fsm.MaxTTLMs})
	}
	today := n.NowMs
	n.NowMs = today + (20 * dayLength).Milliseconds() // the committed clock never goes back, so these days are to come
	claim(1, "a")
	claim(1, "a") // a conflict
	n.NowMs += (18 * dayLength).Milliseconds()
	claim(1, "b")
	claim(2, "b")
	n.Apply(fsm.Complete{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "b"}, Status: 200, Headers: []byte("{}"), Body: codec.NullBody,
		TTLMs: fsm.MaxTTLMs})
	claim(1, "b") // a replay
	n.NowMs += dayLength.Milliseconds()
	for i := range 5 {
		claim(1, fmt.Sprint("c", i))
	}
	return n, first, second
}

func TestUsage(t *testing.T) {
	t.Parallel()
	n, first, second := newUsedNode(t) // now it is the 29th of December, noon
	s := apitest.NewServer(t, n, nil)
	const (
		tenth  = `{"day":"2026-12-10","claims":1,"replays":0,"conflicts":1,"rejected":0,` + apitest.NoEvents + `}`
		before = `{"day":"2026-12-28","claims":1,"replays":1,"conflicts":0,"rejected":0,` + apitest.NoEvents + `}`
		today  = `{"day":"2026-12-29","claims":3,"replays":0,"conflicts":0,"rejected":2,` + apitest.NoEvents + `}`
		month  = `{"month":{"month":"2026-12","claims":5,"limit":5,"resetsAt":"2027-01-01T00:00:00.000Z","events":0,"eventLimit":0,` +
			`"storedBytes":1848,"reclaimableBytes":1302,"storedBytesLimit":0},"days":[`
		none = `"total":{"claims":0,"replays":0,"conflicts":0,"rejected":0,` + apitest.NoEvents + `}}`
	)
	for _, c := range []struct{ query, days string }{
		{"", tenth + `,` + before + `,` + today + `],"total":{"claims":5,"replays":1,"conflicts":1,"rejected":2,` + apitest.NoEvents + `}}`},
		{"?to=2026-12-28", tenth + `,` + before + `],"total":{"claims":2,"replays":1,"conflicts":1,"rejected":0,` + apitest.NoEvents + `}}`},
		{"?from=2026-12-11", before + `,` + today + `],"total":{"claims":4,"replays":1,"conflicts":0,"rejected":2,` + apitest.NoEvents + `}}`},
		{"?from=2026-12-10&to=2026-12-10", tenth + `],"total":{"claims":1,"replays":0,"conflicts":1,"rejected":0,` + apitest.NoEvents + `}}`},
		{"?to=2026-11-30", `],` + none},
		{"?from=2026-12-11&to=2026-12-27", `],` + none},
		{"?from=2027-01-01&to=2028-02-04", `],` + none}, // 400 days
		{"?from=1970-01-01&to=1970-01-01", `],` + none},
	} {
		apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/usage"+c.query, "", apitest.AsTenant(first)), 200, month+c.days)
		for _, name := range []string{"demo", "ten_1"} {
			apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/tenants/"+name+"/usage"+c.query, "", apitest.AsAdmin), 200, month+c.days)
		}
	}
	other := `{"month":{"month":"2026-12","claims":1,"limit":0,"resetsAt":"2027-01-01T00:00:00.000Z","events":0,"eventLimit":0,"storedBytes":133,"storedBytesLimit":0},"days":[` +
		`{"day":"2026-12-28","claims":1,"replays":0,"conflicts":0,"rejected":0,` + apitest.NoEvents + `}],` +
		`"total":{"claims":1,"replays":0,"conflicts":0,"rejected":0,` + apitest.NoEvents + `}}`
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/usage", "", apitest.AsTenant(second)), 200, other)
	apitest.WantBody(t, apitest.CallWithUnknown(t, s, "GET", "/v1/usage?tenant=demo", "", apitest.AsTenant(second)), 200, other)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/usage", "", apitest.AsAdmin), 200, `{"tenants":[`+
		`{"id":"ten_1","slug":"demo","total":{"claims":5,"replays":1,"conflicts":1,"rejected":2,`+apitest.NoEvents+`},"storedBytes":1848},`+
		`{"id":"ten_2","slug":"other","total":{"claims":1,"replays":0,"conflicts":0,"rejected":0,`+apitest.NoEvents+`},"storedBytes":133}]}`)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/usage?from=2026-12-29", "", apitest.AsAdmin), 200, `{"tenants":[`+
		`{"id":"ten_1","slug":"demo","total":{"claims":3,"replays":0,"conflicts":0,"rejected":2,`+apitest.NoEvents+`},"storedBytes":1848},`+
		`{"id":"ten_2","slug":"other",`+strings.TrimSuffix(none, "}")+`,"storedBytes":133}]}`)
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/tenants/nobody/usage", "", apitest.AsAdmin), problem.UnknownTenant)
	for _, target := range []string{"/v1/admin/tenants/other/usage", "/v1/admin/tenants/demo/usage", "/v1/admin/usage"} {
		apitest.WantProblem(t, apitest.Call(t, s, "GET", target, "", apitest.AsTenant(first)), problem.Forbidden)
		apitest.WantProblem(t, apitest.Call(t, s, "GET", target, ""), problem.InvalidAPIKey)
	}
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/usage", "", apitest.AsAdmin), problem.InvalidAPIKey)
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/usage", ""), problem.InvalidAPIKey)
}

// TestUsageByPlan: the limit is the plan's where the tenant has none of its own.
func TestUsageByPlan(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	n.SetPlan(fsm.Plan{Name: "gold", MonthlyClaims: 77})
	w := apitest.Call(t, apitest.NewServer(t, n, nil), "GET", "/v1/usage", "", apitest.AsTenant(key))
	apitest.WantBody(t, w, 200, `{"month":{"month":"2026-11","claims":0,"limit":77,"resetsAt":"2026-12-01T00:00:00.000Z","events":0,"eventLimit":0,"storedBytes":0,"storedBytesLimit":0},`+
		`"days":[],"total":{"claims":0,"replays":0,"conflicts":0,"rejected":0,`+apitest.NoEvents+`}}`)
}

func TestUsageMalformed(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for query, detail := range map[string]string{
		"from=":                          "from is not a valid date",
		"to=":                            "to is not a valid date",
		"from=2026-11-31":                "from is not a valid date",
		"from=2026-13-1":                 "from is not a valid date",
		"from=20261101":                  "from is not a valid date",
		"from=lately":                    "from is not a valid date",
		"from=2026-11":                   "from is not a valid date",
		"from=11/01/2026":                "from is not a valid date",
		"from=2026-11-01T00:00Z":         "from is not a valid date",
		"from=-026-11-01":                "from is not a valid date",
		"from=1969-12-31":                "from must be a date",
		"to=0000-01-01":                  "to must be a date",
		"to=2026-02-29":                  "to is not a valid date",
		"from=2026-11-21":                "from must not be later than to",
		"from=2026-11-02&to=2026-11-01":  "from must not be later than to",
		"from=2025-10-16&to=2026-11-20":  "from and to must not span more than 400 days",
		"from=2025-10-16":                "from and to must not span more than 400 days",
		"from=1970-01-01&to=9999-12-31":  "from and to must not span more than 400 days",
		"from=2026-11-01&from=2026-11-2": "from is specified twice",
		"to=2026-11-01&to=2026-11-01":    "to is specified twice",
		"from=%zz":                       "percent-encoded",
		"from=%00":                       "from is not a valid date",
	} {
		for target, auth := range map[string]string{
			"/v1/usage": apitest.AsTenant(key), "/v1/admin/usage": apitest.AsAdmin, "/v1/admin/tenants/demo/usage": apitest.AsAdmin,
		} {
			doc := apitest.WantProblem(t, apitest.Call(t, s, "GET", target+"?"+query, "", auth), problem.InvalidField)
			if !strings.Contains(doc, detail) {
				t.Errorf("%s?%s: %s", target, query, doc)
			}
		}
	}
	if n.Asked != 0 {
		t.Error("the leader asked for what is refused")
	}
	if w := apitest.Call(t, s, "GET", "/v1/usage?from=2025-10-17", "", apitest.AsTenant(key)); w.Code != 200 {
		t.Errorf("400 days: %d %s", w.Code, w.Body)
	}
}

func TestControlReadsThroughAFollower(t *testing.T) {
	t.Parallel()
	for _, target := range []string{"/v1/usage?from=2026-11-20", "/v1/admin/usage",
		"/v1/admin/tenants/demo/usage?to=2026-11-20", plansPath, plansPath + "/starter", apitest.AuditPath + "?limit=1"} {
		for _, mode := range []api.FollowerMode{api.FollowersRedirect, api.FollowersForward} {
			p := apitest.NewPair(t, mode)
			p.Leader.Apply(fsm.Claim{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "k"}, Owner: "o:", LeaseMs: 1000, TTLMs: 1000},
				fsm.PutPlan{Plan: fsm.Plan{Name: "starter"}})
			auth := apitest.AsAdmin
			if strings.HasPrefix(target, "/v1/usage") {
				auth = apitest.AsTenant(p.Key)
			}
			want := apitest.Call(t, p.LeaderAPI, "GET", target, "", auth)
			if want.Code != 200 {
				t.Fatalf("%s: %d %s", target, want.Code, want.Body)
			}
			if mode == api.FollowersForward || auth == apitest.AsAdmin {
				apitest.WantBody(t, apitest.Call(t, p.FollowerAPI, "GET", target, "", auth), 200, want.Body.String())
				continue
			}
			location := p.Redirected(t, "GET", target, "", auth)
			apitest.WantBody(t, apitest.Call(t, p.LeaderAPI, "GET", location, ""), 200, want.Body.String())
		}
	}
}
