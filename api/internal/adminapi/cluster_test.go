package adminapi_test

import (
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/adminapi"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
)

func TestCluster(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/cluster", "", apitest.AsAdmin), 200, `{`+adminapi.FakeClusterJSON+`}`)
	apitest.WantBody(t, apitest.Call(t, s, "GET", "/v1/admin/status", "", apitest.AsAdmin), 200, `{`+adminapi.FakeClusterJSON+
		`,"digest":"8000000000000000","records":0,"locks":0}`)
}

// TestClusterWithoutALeader wants a node's own view from one that knows no leader, at once.
func TestClusterWithoutALeader(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	n.Follow(nil)
	s := apitest.NewServer(t, n, nil)
	for _, path := range []string{"/v1/admin/cluster", "/v1/admin/status"} {
		if w := apitest.Call(t, s, "GET", path, "", apitest.AsAdmin); w.Code != 200 || !strings.Contains(w.Body.String(), adminapi.FakeClusterJSON) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	if n.Asked != 0 {
		t.Error("the leader was looked for")
	}
}
