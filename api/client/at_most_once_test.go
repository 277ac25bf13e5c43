package client_test

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// protections are the two options that make a lapsed lock block its key.
var protections = map[string]client.ClaimOption{"at most once": client.AtMostOnce(), "reconcile": finds("", nil)}

func TestCrashOfProtectedWorkBlocksEveryCallerWithoutReconcile(t *testing.T) {
	t.Parallel()
	for name, protection := range protections {
		behindGateway(t, name, func(g *gateway) {
			g.crash(protection, client.Fingerprint("f"))
			time.Sleep(time.Second)
			assert.Equal(g, "stored fingerprint", g.record().Fingerprint, "f")

			_, err := client.Once(g.Context(), g.c, "s", "k", neverRuns[string])
			assert.ErrorIs(g, "a plain Once", err, client.ErrOutcomeUnknown)
			_, err = g.c.Lock(g.Context(), "s", "k")
			assert.ErrorIs(g, "Lock", err, client.ErrOutcomeUnknown)
			_, err = client.Once(g.Context(), g.c, "s", "k", neverRuns[string], client.AtMostOnce(), client.Fingerprint("f"))
			assert.ErrorIs(g, "Once with AtMostOnce", err, client.ErrOutcomeUnknown)

			got, err := client.Once(g.Context(), g.c, "s", "k", neverRuns[string], finds("found", nil), client.Fingerprint("f"))
			assert.NoError(g, "Once with Reconcile", err)
			assert.Equal(g, "the reconciled value", got, "found")
		})
	}
}

func TestProtectedClaimWaitsOnTheServer(t *testing.T) {
	t.Parallel()
	behindGateway(t, "at most once", func(g *gateway) {
		holder := assert.MustGet(g.direct.Claim(g.Context(), "s", "k", client.AtMostOnce()))
		time.AfterFunc(10*time.Second, func() {
			assert.NoError(g, "Complete", holder.Lock.Complete(g.Context(), types.Result{Body: []byte("7")}))
		})
		var requests []string
		g.fault = func(route, _ string, _ func()) (int, string) {
			if route != "GET /livez" { // a waiting claim probes its node
				requests = append(requests, route)
			}
			return 0, ""
		}
		got := assert.MustGet(client.Once(g.Context(), g.c, "s", "k", neverRuns[int], client.AtMostOnce()))
		assert.Equal(g, "value", got, 7)
		assert.Equal(g, "requests", strings.Join(requests, ", "), claimRoute+", "+claimRoute)
	})
}

func TestAtMostOnceSharesNoLockByItsOwner(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ owner, wantPrefix string }{
		"short":   {"job-7", "job-7/"},
		"longest": {strings.Repeat("é", 64), strings.Repeat("é", 50) + "/"},
	} {
		t.Run(name, func(t *testing.T) {
			shared, _ := clienttest.New(t)
			options := []client.ClaimOption{client.AtMostOnce(), client.Owner(c.owner), client.Wait(0)}
			first := assert.MustGet(shared.Claim(t.Context(), "s", "k", options...))
			if owner := first.Lock.Owner(); !strings.HasPrefix(owner, c.wantPrefix) || !utf8.ValidString(owner) {
				t.Errorf("owner = %q, want valid UTF-8 with the prefix %q", owner, c.wantPrefix)
			}
			_, err := client.Once(t.Context(), shared, "s", "k", returning(1, nil), options...)
			assert.ErrorIs(t, "a retry with the same owner", err, client.ErrInProgress)
		})
	}
}

// ignoreProtection makes the cluster treat claims as releases up to 0.16.0 do.
func (g *gateway) ignoreProtection() {
	g.fault = func(route, body string, _ func()) (int, string) {
		if route != claimRoute {
			return 0, ""
		}
		var claim types.Claim
		assert.Must(g, json.Unmarshal([]byte(body), &claim))
		claim.AtMostOnce = false
		claim.Reconcile = false
		g.catchUp()
		grant := assert.MustGet(g.direct.ClaimRecord(g.Context(), claim))
		return http.StatusOK, string(assert.MustGet(json.Marshal(grant)))
	}
}

func TestProtectedWorkDoesNotRunOnAClusterThatIgnoresIt(t *testing.T) {
	t.Parallel()
	work := func(context.Context, *client.Lock) (string, error) { return "ran", nil }
	for name, protection := range protections {
		behindGateway(t, name, func(g *gateway) {
			g.ignoreProtection()
			got, err := client.Once(g.Context(), g.c, "s", "k", work, protection)
			assert.Equal(g, "value", got, "")
			assert.Equal(g, "the error's code", client.CodeOf(err), "upgrade_pending")
			assert.Equal(g, "state when Once returns", g.record().State, "absent")
		})
		behindGateway(t, name+", after a crash", func(g *gateway) {
			g.crash()
			time.Sleep(time.Second)
			g.ignoreProtection()
			_, err := client.Once(g.Context(), g.c, "s", "k", work, protection)
			assert.Equal(g, "the error's code", client.CodeOf(err), "upgrade_pending")
			g.flushesTo("lapsed")
		})
	}
}
