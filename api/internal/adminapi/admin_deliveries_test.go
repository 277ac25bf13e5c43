package adminapi_test

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
)

func TestReleaseDeliveries(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const path = "/v1/admin/deliveries/release"
	apitest.WantProblem(t, apitest.Call(t, s, "POST", path, "", apitest.AsTenant(key)), problem.Forbidden)
	apitest.WantBody(t, apitest.Call(t, s, "POST", path, "", apitest.AsAdmin), 200, `{"ok":true,"queuedEvents":3}`)
	if len(n.Changes) != 1 || n.Changes[0] != "release deliveries by admin" {
		t.Errorf("asked for %q", n.Changes)
	}
}
