package tenantapi_test

import (
	"encoding/json"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// fetch returns the response to a GET that must succeed.
func fetch[T any](t *testing.T, s *apitest.Server, target, credentials string) (out T) {
	t.Helper()
	w := apitest.Call(t, s, "GET", target, "", credentials)
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code != 200 {
		t.Fatalf("%s: %d %s", target, w.Code, w.Body)
	}
	return out
}

func TestTenantQuery(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const list = "/v1/admin/tenants"
	apitest.Call(t, s, "POST", list, `{"slug":"bikes","name":"Blue Shop"}`, apitest.AsAdmin)
	apitest.Call(t, s, "POST", list, `{"slug":"shop"}`, apitest.AsAdmin)
	apitest.Call(t, s, "PUT", list+"/shop/record", `{"scope":"s","key":"k","body":1}`, apitest.AsAdmin)
	for query, want := range map[string]string{
		"": "demo bikes shop |", "limit=2": "demo bikes |shop |", "limit=3": "demo bikes shop |",
		"sort=claims&limit=1": "shop |demo |bikes |", "q=SHOP&limit=1": "bikes |shop |", "q=none": "|",
	} {
		got, cursor := "", ""
		for cursor != "&cursor=" && len(got) <= len(want) {
			page := fetch[types.TenantList](t, s, list+"?"+query+cursor, apitest.AsAdmin)
			for _, tenant := range page.Tenants {
				got += tenant.Slug + " "
			}
			got, cursor = got+"|", "&cursor="+page.NextCursor
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	page := fetch[types.TenantList](t, s, list+"?usage=true&sort=claims&limit=1", apitest.AsAdmin)
	if page.Total != 3 || page.Tenants[0].Usage.Claims != 1 {
		t.Errorf("got %+v", page)
	}
	for _, query := range []string{"cursor=x", "cursor=created-0-1x", "cursor=" + page.NextCursor, "sort=name", "limit=0"} {
		apitest.WantProblem(t, apitest.Call(t, s, "GET", list+"?"+query, "", apitest.AsAdmin), problem.InvalidField)
	}
}

func TestAuditOfATenant(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	apitest.Call(t, s, "PATCH", "/v1/admin/tenants/demo", `{"plan":"starter"}`, apitest.AsAdmin)
	apitest.Call(t, s, "POST", "/v1/keys", `{"name":"mine"}`, apitest.AsTenant(key))
	apitest.Call(t, s, "POST", "/v1/admin/tenants", `{"slug":"other"}`, apitest.AsAdmin)
	apitest.Call(t, s, "PUT", "/v1/admin/plans/gold", `{}`, apitest.AsAdmin)
	for path, as := range map[string]string{"/v1/audit": apitest.AsTenant(key), "/v1/admin/tenants/demo/audit": apitest.AsAdmin} {
		got := fetch[types.AuditPage](t, s, path+"?order=desc&limit=2", as).Entries
		assert.MustEqual(t, path+": entries", len(got), 2)
		assert.Equal(t, path+": first entry's target", got[0].TargetName, "mine")
		assert.NotEqual(t, path+": first entry's address", got[0].Address, "")
		assert.Equal(t, path+": second entry's action", got[1].Action, "tenant.update")
		if hidden := got[1].Address+got[1].Hash == ""; hidden == (as == apitest.AsAdmin) {
			t.Errorf("%s: the admin's change is %+v", path, got[1])
		}
		apitest.WantProblem(t, apitest.Call(t, s, "GET", path+"?tenant=other", "", as), problem.InvalidField)
	}
}
