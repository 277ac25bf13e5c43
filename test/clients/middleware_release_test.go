package clients

import (
	"bytes"
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestMiddlewareBesideTheRelease shares records between the Go middleware of 55f02ef and today's of each framework.
// It is not parallel, because a compiler would let the short leases of other tests lapse.
func TestMiddlewareBesideTheRelease(t *testing.T) {
	source, err := testcluster.ReleaseOf("late 0.4").Source()
	if errors.Is(err, testcluster.ErrNoHistory) {
		testcluster.Missing(t, "%v", err)
	}
	assert.Must(t, err)
	main, err := filepath.Abs("testdata/released_server.go")
	assert.Must(t, err)
	program := filepath.Join(t.TempDir(), "server")
	if out, err := exec.Command("go", "build", "-C", source, "-buildvcs=false", "-o", program, main).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	tn := newTenant(t)
	old := tn.start(t, program).line(t)
	large := script{Status: 201, Headers: created.Headers, Body: bytes.Repeat([]byte("1"), 256<<10+1)}
	eachFramework(t, func(t *testing.T, _ string, line []string) {
		today := tn.start(t, line...).line(t)
		for _, path := range []string{"/plain", "/most"} {
			for _, r := range []httpRequest{
				{User: "json", Suffix: "?b=1&a=2", Body: new(`{"b": 1, "a": 2}`)},
				{User: "long", Padding: 1 << 20, ContentType: "text/plain"},
			} {
				for writer, reader := range map[string]string{old: today, today: old} {
					r.User += writer + path
					other := httpRequest{User: r.User}
					first := begin(t, writer+path, r, created).hold(t)
					begin(t, reader+path, r, created).finish(t).wantProblem(t, 409)
					begin(t, reader+path, other, created).finish(t).wantProblem(t, 422)
					first.finish(t).wantRun(t)
					retry := begin(t, reader+path, r, created).finish(t)
					if reader == old { // it takes the hash for one of the handler's headers
						retry.Header.Del("Syllecta-Request")
					}
					retry.wantReplay(t, created.Body)
					begin(t, reader+path, other, created).finish(t).wantProblem(t, 422)
				}
			}
		}
		first := begin(t, old+"/plain", httpRequest{}, large).finish(t)
		tn.waitForState(t, httpScope, first.recordKey, "completed")
		begin(t, today+"/plain", httpRequest{}, large).finish(t).want(t, 0, nil, map[string]string{"idempotent-body-omitted": "true"})
	})
}
