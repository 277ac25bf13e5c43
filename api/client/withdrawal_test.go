package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
)

func declines(context.Context, *client.Lock) (int, error) { return 0, errors.New("declined") }

func TestDelayedClaimIsWithdrawnAfterARelease(t *testing.T) {
	t.Parallel()
	allAreSafe := client.SafeErrors(func(error) bool { return true })
	for name, options := range map[string][]client.ClaimOption{
		"plain":        nil,
		"at most once": {client.AtMostOnce(), allAreSafe},
	} {
		behindGateway(t, name, func(g *gateway) {
			var delayed func()
			g.fault = func(route, _ string, forward func()) (int, string) {
				if route == claimRoute && delayed == nil {
					delayed = forward
					return http.StatusGatewayTimeout, ""
				}
				return 0, ""
			}
			if _, err := client.Once(g.Context(), g.c, "s", "k", declines, options...); err == nil {
				g.Fatal("Once has succeeded, want the error of the work")
			}

			time.Sleep(time.Second)
			delayed()
			if state := g.record().State; state != "locked" {
				g.Fatalf("state after the delayed claim = %s, want locked", state)
			}
			g.flushesTo("absent")
		})
	}
}

// A fingerprint mismatch says nothing about the claim's other copy.
func TestDelayedClaimIsWithdrawnAfterAMismatch(t *testing.T) {
	t.Parallel()
	behindGateway(t, "at most once", func(g *gateway) {
		holder := assert.MustGet(g.direct.Claim(g.Context(), "s", "k", client.Fingerprint("theirs")))
		var delayed func()
		g.fault = func(route, _ string, forward func()) (int, string) {
			if route == claimRoute && delayed == nil {
				delayed = forward
				return http.StatusGatewayTimeout, ""
			}
			return 0, ""
		}
		_, err := g.c.Claim(g.Context(), "s", "k", client.AtMostOnce(), client.Fingerprint("ours"))
		assert.ErrorIs(g, "Claim", err, client.ErrFingerprintMismatch)

		time.Sleep(time.Second)
		assert.Must(g, holder.Lock.Release(g.Context()))
		delayed()
		assert.MustEqual(g, "state after the delayed claim", g.record().State, "locked")
		g.flushesTo("absent")
	})
}

// delayHedge makes the first request on a route so slow that the client sends a second copy. The first copy is served, and the
// second one reaches the cluster only when the test calls arrive.
func (g *gateway) delayHedge(slowRoute string) (arrive func()) {
	var copies atomic.Int32
	delayed := make(chan func(), 1)
	g.fault = func(route, _ string, forward func()) (int, string) {
		if route != slowRoute {
			time.Sleep(10 * time.Millisecond) // so that other operations queue for a batch
			return 0, ""
		}
		switch copies.Add(1) {
		case 1:
			time.Sleep(1500 * time.Millisecond)
		case 2:
			delayed <- forward
			time.Sleep(time.Second)
			return http.StatusGatewayTimeout, ""
		}
		return 0, ""
	}
	return func() {
		assert.MustEqual(g, "delayed copies", len(delayed), 1)
		(<-delayed)()
		assert.MustEqual(g, "state after the delayed copy", g.record().State, "locked")
	}
}

func TestHedgedClaimIsWithdrawnAfterARelease(t *testing.T) {
	t.Parallel()
	behindGateway(t, "at most once", func(g *gateway) {
		arrive := g.delayHedge(claimRoute)
		claim := assert.MustGet(g.c.Claim(g.Context(), "s", "k", client.AtMostOnce()))
		assert.Must(g, claim.Lock.Release(g.Context()))

		time.Sleep(time.Second)
		arrive()
		g.flushesTo("absent")
	})
}

func TestHedgedClaimIsWithdrawnAfterItMetAHolder(t *testing.T) {
	t.Parallel()
	atMostOnce := []client.ClaimOption{client.AtMostOnce()}
	for name, c := range map[string]struct {
		route   string
		options []client.ClaimOption
		timeout time.Duration
		wantErr error
	}{
		"alone":                            {claimRoute, nil, time.Minute, nil},
		"alone, at most once":              {claimRoute, atMostOnce, time.Minute, nil},
		"alone, caller left":               {claimRoute, nil, time.Second / 2, context.DeadlineExceeded},
		"batch":                            {batchRoute, nil, time.Minute, nil},
		"batch, at most once":              {batchRoute, atMostOnce, time.Minute, nil},
		"batch, at most once, caller left": {batchRoute, atMostOnce, time.Second / 2, context.DeadlineExceeded},
	} {
		behindGateway(t, name, func(g *gateway) {
			holder := assert.MustGet(g.direct.Claim(g.Context(), "s", "k", c.options...))
			arrive := g.delayHedge(c.route)
			if c.route == batchRoute {
				g.batchNextClaim()
			}
			ctx, cancel := context.WithTimeout(g.Context(), c.timeout)
			defer cancel()
			claim, err := g.c.Claim(ctx, "s", "k", c.options...)
			assert.ErrorIs(g, "Claim", err, c.wantErr)
			assert.MustEqual(g, "the second caller's lock", claim.Lock, nil)

			time.Sleep(2 * time.Second)
			assert.Must(g, holder.Lock.Release(g.Context()))
			arrive()
			g.flushesTo("absent")
		})
	}
}

func TestHedgedClaimIsWithdrawnAfterAnErrorInItsBatch(t *testing.T) {
	t.Parallel()
	behindGateway(t, "forbidden", func(g *gateway) {
		arrive := g.delayHedge(batchRoute)
		delay := g.fault
		g.fault = func(route, body string, forward func()) (int, string) {
			if status, response := delay(route, body, forward); status != 0 || route != batchRoute {
				return status, response
			}
			return http.StatusOK, `{"results":[{"retryAfterMs":1500},{"status":403,"title":"no","code":"forbidden"}]}`
		}
		g.batchNextClaim()
		_, err := g.c.Claim(g.Context(), "s", "k")
		assert.Equal(g, "the error's code", client.CodeOf(err), "forbidden")

		arrive()
		g.flushesTo("absent")
	})
}

// The background queue is bounded. In an outage, duplicate withdrawals would fill it, and other keys would stay blocked.
func TestAbandonedClaimIsWithdrawnOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ batching, granted bool }{
		"alone, no response": {false, false},
		"alone, granted":     {false, true},
		"batch, no response": {true, false},
		"batch, granted":     {true, true},
	} {
		behindGateway(t, name, func(g *gateway) {
			if c.batching {
				g.c = assert.MustGet(client.New(client.WithServers("http://gateway.invalid"), client.WithAPIKey("k"),
					client.WithHTTPClient(&http.Client{Transport: g}), client.WithBatching()))
			}
			var claims, releasesByOwner atomic.Int32
			g.fault = func(route, body string, _ func()) (int, string) {
				if route == releaseRoute && strings.Contains(body, `"owner":`) {
					releasesByOwner.Add(1)
				}
				if route != claimRoute {
					return 0, ""
				}
				isRetry := claims.Add(1) > 1
				if isRetry {
					time.Sleep(600 * time.Millisecond) // the caller leaves meanwhile
				}
				if isRetry && c.granted {
					return 0, ""
				}
				return http.StatusGatewayTimeout, ""
			}
			ctx, cancel := context.WithTimeout(g.Context(), 500*time.Millisecond)
			defer cancel()
			_, err := g.c.Claim(ctx, "s", "k", client.AtMostOnce())
			assert.ErrorIs(g, "Claim", err, context.DeadlineExceeded)

			g.flushesTo("absent")
			assert.Equal(g, "releases by owner", releasesByOwner.Load(), 2) // a withdrawal is repeated once
		})
	}
}

const batchRoute = "POST /v1/batch"

// batchNextClaim replaces the client with one that batches, and that has one claim in flight and another in its queue.
func (g *gateway) batchNextClaim() {
	g.next = claimBatches{g.next}
	g.c = assert.MustGet(client.New(client.WithServers("http://gateway.invalid"), client.WithAPIKey("k"),
		client.WithHTTPClient(&http.Client{Transport: g}), client.WithBatching()))
	for _, key := range []string{"in flight", "queued"} {
		go func() {
			_, err := g.c.Claim(g.Context(), "s", key)
			assert.NoError(g, "Claim of "+key, err)
		}()
		synctest.Wait()
	}
}

// claimBatches adds batches of claims to the server of clienttest, which has only the single routes.
type claimBatches struct{ single http.RoundTripper }

func (b claimBatches) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method+" "+r.URL.Path != batchRoute {
		return b.single.RoundTrip(r)
	}
	var batch struct {
		Operations []struct{ Claim json.RawMessage }
	}
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
		return nil, err
	}
	var results []json.RawMessage
	for _, operation := range batch.Operations {
		claim := httptest.NewRequest(http.MethodPost, "/v1/record", bytes.NewReader(operation.Claim))
		resp := assert.MustGet(b.single.RoundTrip(claim))
		results = append(results, assert.MustGet(io.ReadAll(resp.Body)))
	}
	body := assert.MustGet(json.Marshal(map[string]any{"results": results}))
	return &http.Response{StatusCode: http.StatusOK, Request: r, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

func TestHedgedClaimKeepsALockThatIsInUse(t *testing.T) {
	t.Parallel()
	behindGateway(t, "its own", func(g *gateway) {
		arrive := g.delayHedge(claimRoute)
		claim := assert.MustGet(g.c.Claim(g.Context(), "s", "k"))
		arrive()
		g.flushesTo("locked")
		assert.Must(g, claim.Lock.Renew(g.Context()))
	})
	behindGateway(t, "the next caller's", func(g *gateway) {
		arrive := g.delayHedge(claimRoute)
		claim := assert.MustGet(g.c.Claim(g.Context(), "s", "k"))
		assert.Must(g, claim.Lock.Release(g.Context()))
		next := assert.MustGet(g.c.Claim(g.Context(), "s", "k"))
		arrive()
		g.flushesTo("locked")
		assert.Must(g, next.Lock.Renew(g.Context()))
	})
}

func TestSingleClaimIsNotWithdrawnAfterARelease(t *testing.T) {
	t.Parallel()
	behindGateway(t, "plain", func(g *gateway) {
		var routes []string
		g.fault = func(route, _ string, _ func()) (int, string) {
			routes = append(routes, route)
			return 0, ""
		}
		if _, err := client.Once(g.Context(), g.c, "s", "k", declines); err == nil {
			g.Fatal("Once has succeeded, want the error of the work")
		}
		g.flushesTo("absent")
		if want := []string{claimRoute, releaseRoute}; !slices.Equal(routes, want) {
			g.Errorf("requests = %v, want %v", routes, want)
		}
	})
}

func TestAbandonAfterAFailedReleaseIsNotWithdrawn(t *testing.T) {
	t.Parallel()
	behindGateway(t, "a repeated claim", func(g *gateway) {
		var claims atomic.Int32
		var isDown atomic.Bool
		g.fault = func(route, _ string, _ func()) (int, string) {
			isFirstClaim := route == claimRoute && claims.Add(1) == 1
			if isFirstClaim || (isDown.Load() && route != renewRoute) {
				return http.StatusGatewayTimeout, ""
			}
			return 0, ""
		}
		claim, err := g.c.Claim(g.Context(), "s", "k")
		if err != nil {
			g.Fatal(err)
		}
		isDown.Store(true)
		if err := claim.Lock.Release(g.Context()); err == nil {
			g.Fatal("Release has succeeded during the outage")
		}
		if err := claim.Lock.Abandon(g.Context()); err != nil {
			g.Fatal(err)
		}
		time.Sleep(time.Second)
		isDown.Store(false)
		g.flushesTo("lapsed")
	})
}

// The takeover of another request's lock has that lock's fingerprint, so one owner can have delayed claims with two
// fingerprints.
func TestDelayedClaimIsWithdrawnAfterARepeatedTakeover(t *testing.T) {
	t.Parallel()
	behindGateway(t, "at most once", func(g *gateway) {
		g.crash(client.AtMostOnce(), client.Fingerprint("theirs"))
		time.Sleep(2 * time.Second)
		var claims atomic.Int32
		var delayed func()
		g.fault = func(route, _ string, forward func()) (int, string) {
			if route != claimRoute {
				return 0, ""
			}
			switch claims.Add(1) {
			case 1: // the first copy of the claim
				delayed = forward
				return http.StatusGatewayTimeout, ""
			case 3: // the first copy of the takeover
				return http.StatusGatewayTimeout, ""
			}
			return 0, ""
		}
		_, err := client.Once(g.Context(), g.c, "s", "k", returning("", errDeclinedCard),
			client.Fingerprint("ours"), finds("", nil), client.ReconcileOthers(), declinesAreSafe())
		assert.ErrorIs(g, "Once", err, errDeclinedCard)

		delayed()
		assert.MustEqual(g, "state after the delayed claim", g.record().State, "locked")
		g.flushesTo("absent")
	})
}

// Nobody has begun the work, so the key must not stay blocked.
func TestClaimThatIsBlockedByItsOwnLostCopyFreesTheKey(t *testing.T) {
	t.Parallel()
	behindGateway(t, "at most once", func(g *gateway) {
		g.fault = func(_, _ string, forward func()) (int, string) {
			if forward(); g.within(2 * time.Second) {
				return http.StatusGatewayTimeout, ""
			}
			return 0, ""
		}
		_, err := client.Once(g.Context(), g.c, "s", "k", neverRuns[int], client.AtMostOnce(), client.Lease(time.Second))
		assert.ErrorIs(g, "Once", err, client.ErrOutcomeUnknown)
		g.flushesTo("absent")
	})
}
