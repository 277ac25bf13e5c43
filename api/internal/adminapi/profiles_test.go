package adminapi_test

import (
	"io"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
)

// TestProfiles asks a follower that knows no leader, which must respond itself.
func TestProfiles(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	n.Follow(nil)
	want := func(path, token string, status int, text string) {
		t.Helper()
		r, w := httptest.NewRequest("GET", "/debug/pprof"+path, nil), httptest.NewRecorder()
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		if n.Server.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), text) {
			t.Errorf("%s: got %d %.200q, want %d %q", path, w.Code, w.Body, status, text)
		}
	}
	const gzip = "\x1f\x8b"
	for _, path := range []string{"", "/", "/heap", "/profile"} {
		want(path, "", 403, "")
		want(path, n.Key, 403, "")
	}
	want("", fakenode.AdminToken, 200, "/debug/pprof/heap\n")
	want("/", fakenode.AdminToken, 200, "/debug/pprof/heap\n")
	want("/heap", fakenode.AdminToken, 200, gzip)
	want("/goroutine?debug=1", fakenode.AdminToken, 200, "TestProfiles")
	want("/cmdline", fakenode.AdminToken, 404, "use one of allocs")
	for _, bad := range []string{"/profile?seconds=0", "/profile?seconds=121", "/profile?seconds=x", "/heap?seconds=1", "/heap?debug=3"} {
		want(bad, fakenode.AdminToken, 400, "invalid_field")
	}

	if pprof.StartCPUProfile(io.Discard) != nil {
		t.Skip("the test itself is being profiled")
	}
	want("/profile", fakenode.AdminToken, 409, "a CPU profile is already running")
	pprof.StopCPUProfile()
	n.Server.Drain() // ends the profile at once
	want("/profile?seconds=120", fakenode.AdminToken, 200, gzip)
}
