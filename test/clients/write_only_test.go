package clients

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

// writeOnly returns the tenant for programs whose API key has only records:write. Its own client still has all scopes.
func (tn tenant) writeOnly(t *testing.T) tenant {
	t.Helper()
	key, err := tn.CreateKey(t.Context(), types.NewKey{Scopes: []string{"records:write"}})
	must(t, err)
	tn.keyID, tn.apiKey = key.ID, key.Secret
	return tn
}

func TestMiddlewareWithAWriteOnlyKey(t *testing.T) {
	t.Parallel()
	eachFramework(t, func(t *testing.T, _ string, line []string) {
		tn := newTenant(t).writeOnly(t)
		url := tn.start(t, line...).line(t)
		for _, path := range []string{"/plain", "/most"} {
			t.Run(path[1:], func(t *testing.T) {
				send := func(user string, body *string) *exchange {
					return begin(t, url+path, httpRequest{User: user + path, Body: body}, created)
				}
				other := new(`{"amount":2}`)
				first := send("ann", nil).hold(t)
				send("ann", nil).finish(t).wantProblem(t, 409)
				send("ann", other).finish(t).wantProblem(t, 422)
				first.finish(t).wantRun(t)
				send("ann", nil).finish(t).wantReplay(t, created.Body)
				send("ann", other).finish(t).wantProblem(t, 422)
			})
		}
		t.Run("a lapsed lock stays", func(t *testing.T) {
			gateway := created
			gateway.Status = http.StatusBadGateway
			first := begin(t, url+"/most", httpRequest{}, gateway).finish(t)
			first.wantRun(t)
			want := tn.waitForState(t, httpScope, first.recordKey, "lapsed").Fingerprint
			begin(t, url+"/most", httpRequest{}, created).finish(t).wantProblem(t, 409)
			if got := tn.waitForState(t, httpScope, first.recordKey, "lapsed").Fingerprint; got != want {
				t.Errorf("the lock has the fingerprint %q, want %q", got, want)
			}
			begin(t, url+"/most", httpRequest{Body: new(`{"amount":2}`)}, created).finish(t).wantProblem(t, 422)
		})
	})
}

func TestProxyWithAWriteOnlyKey(t *testing.T) {
	t.Parallel()
	var runs atomic.Int32
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		runs.Add(1)
		w.WriteHeader(http.StatusCreated)
	}))
	defer service.Close()
	address, _ := newTenant(t).writeOnly(t).startProxy(t, service.Listener.Addr().String())
	for range 2 {
		if status, body := placeOrder(http.DefaultTransport, address, "tea"); status != http.StatusCreated || runs.Load() != 1 {
			t.Errorf("got %d %s after %d runs, want 201 after one", status, body, runs.Load())
		}
	}
}
