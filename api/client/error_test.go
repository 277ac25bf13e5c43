package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

func TestReasonsOfANodeThatIsNotReady(t *testing.T) {
	t.Parallel()
	const (
		member   = "[+]member ok\n"
		noMember = "[-]member failed: it has not joined\n"
		noLeader = "[-]leader failed: no leader is known, or the leader is not ready\n"
		behind   = "[-]applied failed: this node has not caught up with the leader since it started\n"
	)
	for name, c := range map[string]struct{ report, want string }{
		"a member": {member + noLeader + behind,
			"no leader is known, or the leader is not ready; this node has not caught up with the leader since it started"},
		"no member":     {noMember + noLeader + behind, "it has not joined"},
		"another check": {noMember + noLeader + behind + "[-]disk failed: it is full\n", "it has not joined; it is full"},
		"a reason that says more": {noMember + "[-]leader failed: no leader is known, or the leader is not ready; rejected peers: n2\n" + behind,
			"it has not joined; no leader is known, or the leader is not ready; rejected peers: n2"},
		"a proxy's page": {"the health check failed: no server\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, c.report, http.StatusServiceUnavailable)
			}))
			defer node.Close()
			err := newTestClient(t, WithServers(node.URL), WithAPIKey("ck_1"), WithoutRetries()).Ready(t.Context())
			e, ok := errors.AsType[*Error](err)
			assert.MustEqual(t, "is an *Error", ok, true)
			assert.Equal(t, "detail", e.Detail, c.want)
			assert.Equal(t, "status", e.Status, http.StatusServiceUnavailable)
			assert.Equal(t, "code", e.Code, "")
		})
	}
}
