package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
)

const (
	claimRoute, readRoute, saveRoute = "POST /v1/record", "GET /v1/record", "PUT /v1/record"
	renewRoute, releaseRoute         = claimRoute + "/renew", claimRoute + "/release"
	forbidden                        = `{"title":"no","code":"forbidden"}`
)

// gateway stands between a client and the state machine, whose clock follows that of synctest.
type gateway struct {
	*testing.T
	c, direct *client.Client
	clock     *clienttest.Clock
	next      http.RoundTripper
	began     time.Time
	// fault replaces the response, unless it returns the status 0. It may call forward.
	fault func(route, body string, forward func()) (status int, response string)
	mu    sync.Mutex
}

func behindGateway(t *testing.T, name string, play func(*gateway)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			g := &gateway{T: t, began: time.Now(), fault: func(string, string, func()) (int, string) { return 0, "" }}
			g.direct, g.clock = clienttest.New(t)
			g.c = g.direct.ForTenant("")
			g.c.Intercept(func(next http.RoundTripper) http.RoundTripper { g.next = next; return g })
			play(g)
		})
	})
}

func (g *gateway) RoundTrip(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	body, _ := io.ReadAll(r.Body)
	var resp *http.Response
	var err error
	forward := func() {
		g.catchUp()
		sent := r.Clone(context.WithoutCancel(r.Context()))
		sent.Body = io.NopCloser(bytes.NewReader(body))
		resp, err = g.next.RoundTrip(sent)
	}
	if status, text := g.fault(r.Method+" "+r.URL.Path, string(body), forward); status != 0 {
		return &http.Response{StatusCode: status, Request: r, Body: io.NopCloser(strings.NewReader(text))}, nil
	} else if resp == nil {
		forward()
	}
	return resp, err
}

func (g *gateway) catchUp() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clock.Advance(time.Since(g.clock.Now()))
}

func (g *gateway) within(d time.Duration) bool { return time.Since(g.began) < d }

func (g *gateway) record() *types.RecordState {
	g.catchUp()
	found, err := g.direct.Record(g.Context(), types.RecordQuery{Scope: "s", Key: "k"})
	if err != nil {
		g.Fatal(err)
	}
	return found
}

func (g *gateway) flushesTo(state string) {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), 5*time.Minute)
	defer cancel()
	if err := g.c.Flush(ctx); err != nil {
		g.Error(err)
	}
	if time.Sleep(time.Second); g.record().State != state {
		g.Errorf("the record is %+v, want %s", g.record(), state)
	}
}

// crash leaves a lock that lapses in a second.
func (g *gateway) crash(options ...client.ClaimOption) {
	g.catchUp()
	if claim, err := g.direct.Claim(g.Context(), "s", "k", append(options, client.Lease(time.Second))...); claim.Lock == nil {
		g.Fatalf("Claim of the holder that will crash = %+v, %v; want a lock", claim, err)
	}
}

func finds(value string, err error) client.ClaimOption {
	return client.Reconcile(func(context.Context, *client.Lock) (string, bool, error) { return value, value != "", err })
}

func TestWorkBeginsUnderALease(t *testing.T) {
	t.Parallel()
	// The responses to the claim and to its first renewal are late, and another caller does the work meanwhile.
	late := func(g *gateway) {
		var renewal sync.Once
		g.fault = func(route, _ string, forward func()) (int, string) {
			if forward(); route == claimRoute && g.within(time.Millisecond) {
				time.Sleep(400 * time.Millisecond)
			} else if route == renewRoute {
				renewal.Do(func() {
					time.Sleep(900 * time.Millisecond)
					g.clock.Advance(time.Minute)
					client.Once(g.Context(), g.direct, "s", "k", returning("theirs", nil))
				})
			}
			return 0, ""
		}
	}
	behindGateway(t, "Once", func(g *gateway) {
		late(g)
		if got, err := client.Once(g.Context(), g.c, "s", "k", neverRuns[string], client.Lease(time.Second)); got != "theirs" {
			g.Errorf("Once = %q, %v; want %q", got, err, "theirs")
		}
	})
	behindGateway(t, "Lock", func(g *gateway) {
		late(g)
		if _, err := g.c.Lock(g.Context(), "s", "k", client.Lease(time.Second)); !errors.Is(err, client.ErrCompleted) {
			g.Errorf("error of Lock = %v, want ErrCompleted", err)
		}
	})
	behindGateway(t, "a machine that slept", func(g *gateway) {
		claim, _ := g.c.Claim(g.Context(), "s", "k")
		g.clock.Advance(time.Hour)
		g.crash()
		if claim.Lock.Suspend(time.Hour); !errors.Is(claim.Lock.Confirm(g.Context()), client.ErrLockLost) {
			g.Error("the lock is confirmed")
		}
	})
}

func TestAmbiguousFailureKeepsTheLease(t *testing.T) {
	t.Parallel()
	for want, options := range map[int64][]client.ClaimOption{
		300_000: {client.Lease(5 * time.Minute)},
		60_000:  {client.Lease(0)},
		10_000:  {client.AmbiguousLease(10 * time.Second)},
		5_000:   {client.AmbiguousLease(time.Hour), client.Lease(5 * time.Second)},
		1_000:   {client.AmbiguousLease(0)},
	} {
		behindGateway(t, fmt.Sprint(want), func(g *gateway) {
			client.Once(g.Context(), g.c, "s", "k", func(context.Context, *client.Lock) (string, error) {
				time.Sleep(4 * time.Second)
				return "", context.DeadlineExceeded
			}, append(options, finds("", nil))...)
			if got := g.record().LeaseRemainingMs; got != want {
				g.Errorf("remaining lease = %d ms, want %d ms", got, want)
			}
		})
	}
}

func TestReconcileLearnsOfTheEarlierAttempt(t *testing.T) {
	t.Parallel()
	for field, want := range map[string]time.Time{"": {}, `,"earlierAttemptAt":"2026-01-02T03:04:05.000Z"`: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)} {
		behindGateway(t, want.String(), func(g *gateway) {
			var got time.Time
			var newAttempt bool
			g.fault = func(_, body string, _ func()) (int, string) {
				newAttempt = newAttempt || strings.Contains(body, "newAttempt")
				return 200, `{"locked":true,"token":"0f","leaseMs":60000,"atMostOnce":true,"takeover":true` + field + "}"
			}
			client.Once(g.Context(), g.c, "s", "k", returning("", nil), client.Reconcile(func(_ context.Context, l *client.Lock) (string, bool, error) {
				got = l.EarlierAttemptAt()
				return "", false, nil
			}))
			if !got.Equal(want) {
				g.Errorf("time of the earlier attempt = %v, want %v", got, want)
			}
			if newAttempt == want.IsZero() {
				g.Errorf("newAttempt = %t, want %t", newAttempt, !want.IsZero())
			}
		})
	}
}

func TestSaveOutlastsAGateway(t *testing.T) {
	t.Parallel()
	for _, status := range []int{200, 403, 408, 425, 429, 500, 503} {
		for lasts, want := range map[time.Duration]error{time.Second: nil, 65 * time.Second: client.ErrOutcomeUnknown} {
			behindGateway(t, fmt.Sprint(status, lasts), func(g *gateway) {
				g.fault = func(route, _ string, _ func()) (int, string) {
					if route == saveRoute && g.within(lasts) {
						return status, "<html>"
					}
					return 0, ""
				}
				if status == 200 { // which only the queue repeats
					want, lasts = client.ErrOutcomeUnknown, min(lasts, 50*time.Second)
				}
				if got, err := client.Once(g.Context(), g.c, "s", "k", returning(7, nil)); got != 7 || !errors.Is(err, want) {
					g.Errorf("Once = %d, %v; want 7, %v", got, err, want)
				}
				g.flushesTo("completed")
			})
		}
	}
}

func TestLateSave(t *testing.T) {
	t.Parallel()
	outage := func(g *gateway) {
		g.fault = func(route, _ string, _ func()) (int, string) {
			if route == saveRoute && g.within(40*time.Second) {
				return 502, ""
			}
			return 0, ""
		}
	}
	behindGateway(t, "is too large", func(g *gateway) {
		outage(g)
		client.Once(g.Context(), g.c, "s", "k", returning(strings.Repeat("x", 300<<10), nil))
		g.flushesTo("completed")
		if _, err := client.Once(g.Context(), g.c, "s", "k", neverRuns[string]); !errors.Is(err, client.ErrValueNotKept) {
			g.Errorf("error of a later caller = %v, want ErrValueNotKept", err)
		}
	})
	behindGateway(t, "has the last result, as it was", func(g *gateway) {
		outage(g)
		claim, _ := g.c.Claim(g.Context(), "s", "k")
		for _, body := range [][]byte{[]byte("1"), []byte("2")} {
			claim.Lock.Complete(g.Context(), types.Result{Body: body})
			body[0] = '3'
		}
		g.flushesTo("completed")
		if !g.Failed() && string(g.record().Record.Body) != "2" {
			g.Errorf("saved body = %s, want 2", g.record().Record.Body)
		}
	})
}

func TestFailedReleaseGoesOn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options []client.ClaimOption
		want    string
	}{
		"a prefix":                       {[]client.ClaimOption{client.OwnerPrefix("a")}, "absent"},
		"the user's owner":               {[]client.ClaimOption{client.Owner("may claim again")}, "locked"},
		"the user's owner, at most once": {[]client.ClaimOption{client.Owner("a"), client.AtMostOnce(), declinesAreSafe()}, "absent"},
	} {
		behindGateway(t, name, func(g *gateway) {
			g.fault = func(route, _ string, _ func()) (int, string) {
				if route == releaseRoute && g.within(30*time.Second) {
					return 500, ""
				}
				return 0, ""
			}
			client.Once(g.Context(), g.c, "s", "k", returning(0, errDeclinedCard), c.options...)
			g.flushesTo(c.want)
		})
	}
}

func TestLockerFreesItsJobAfterAnOutage(t *testing.T) {
	t.Parallel()
	behindGateway(t, "release", func(g *gateway) {
		g.fault = func(route, _ string, _ func()) (int, string) {
			if route == releaseRoute && g.within(30*time.Second) {
				return 429, ""
			}
			return 0, ""
		}
		job, err := client.Locker[interface{ Unlock(context.Context) error }]{Client: g.c, Scope: "s"}.Lock(g.Context(), "k")
		if err != nil {
			g.Fatalf("error of Lock = %v, want nil", err)
		}
		if job.Unlock(g.Context()) == nil {
			g.Fatal("error of Unlock = nil, want an error")
		}
		g.flushesTo("absent")
	})
}

// TestWithdrawal has a claim that is carried out as an outage begins.
func TestWithdrawal(t *testing.T) {
	t.Parallel()
	short := client.Lease(5 * time.Second) // lapses in the outage
	for name, c := range map[string]struct {
		options           []client.ClaimOption
		doubt             bool
		arrivesAfterwards bool
		want              string
	}{
		"live":                    {want: "absent"},
		"lapsed":                  {options: []client.ClaimOption{short}, want: "absent"},
		"at most once":            {options: []client.ClaimOption{short, client.AtMostOnce()}, want: "absent"},
		"for ever":                {options: []client.ClaimOption{client.Lease(0)}, want: "absent"},
		"another's doubt":         {doubt: true, want: "lapsed"},
		"another's doubt, lapsed": {options: []client.ClaimOption{short}, doubt: true, want: "lapsed"},
		"a reconciler's doubt":    {options: []client.ClaimOption{client.AtMostOnce(), finds("", nil)}, doubt: true, want: "lapsed"},
		"the user's owner":        {options: []client.ClaimOption{client.Owner("me")}, want: "locked"},
		"late":                    {arrivesAfterwards: true, want: "absent"},
	} {
		behindGateway(t, name, func(g *gateway) {
			if c.doubt {
				g.crash()
				time.Sleep(time.Second)
			}
			var first sync.Once
			g.fault = func(route, _ string, forward func()) (int, string) {
				first.Do(func() {
					if c.arrivesAfterwards {
						time.AfterFunc(20*time.Second, forward)
					} else {
						forward()
					}
				})
				if g.within(18 * time.Second) {
					return 503, `{"title":"no majority","code":"outcome_unknown"}`
				} else if route == readRoute { // the API key need not be allowed to read
					return 403, forbidden
				}
				return 0, ""
			}
			if _, err := client.Once(g.Context(), g.c, "s", "k", neverRuns[string], c.options...); !errors.Is(err, client.ErrUnavailable) {
				g.Errorf("error of Once = %v, want ErrUnavailable", err)
			}
			time.Sleep(25*time.Second - time.Since(g.began))
			g.flushesTo(c.want)
		})
	}
	for name, protection := range protections {
		behindGateway(t, "responses are lost for many leases: "+name, func(g *gateway) {
			g.fault = func(_, _ string, forward func()) (int, string) {
				if forward(); g.within(18 * time.Second) {
					return 504, ""
				}
				return 0, ""
			}
			client.Once(g.Context(), g.c, "s", "k", neverRuns[string], client.Lease(2*time.Second), protection)
			g.flushesTo("absent")
		})
	}
	behindGateway(t, "a repeated claim arrives after the release", func(g *gateway) {
		var late func()
		g.fault = func(route, _ string, forward func()) (int, string) {
			if route == releaseRoute && late != nil {
				time.AfterFunc(time.Second, late)
				late = nil
			} else if g.within(18 * time.Second) {
				if g.within(time.Millisecond) {
					forward()
				} else if route == claimRoute {
					late = forward
				}
				return 504, ""
			}
			return 0, ""
		}
		g.c.Claim(g.Context(), "s", "k", client.AtMostOnce())
		time.Sleep(10 * time.Second)
		g.flushesTo("absent")
	})
	behindGateway(t, "a repetition takes over from the grant that the caller gets", func(g *gateway) {
		var first sync.Once
		g.fault = func(_, body string, forward func()) (int, string) {
			forward()
			first.Do(func() {
				time.Sleep(500 * time.Millisecond)
				g.clock.Advance(time.Minute)
				var again types.Claim
				json.Unmarshal([]byte(body), &again)
				g.direct.ClaimRecord(g.Context(), again)
			})
			return 0, ""
		}
		g.c.Claim(g.Context(), "s", "k", finds("", nil), client.Lease(time.Second))
		g.flushesTo("absent")
	})
	behindGateway(t, "the caller gives back a lock that a repetition has taken over", func(g *gateway) {
		var again func()
		g.fault = func(route, _ string, forward func()) (int, string) {
			if again == nil {
				again = forward
			}
			return 0, ""
		}
		claim, _ := g.c.Claim(g.Context(), "s", "k", finds("", nil), client.Lease(time.Second))
		for range 3 {
			time.Sleep(time.Second)
			again()
		}
		claim.Lock.GiveBack(g.Context())
		g.flushesTo("absent")
	})
	behindGateway(t, "a write-only key leaves another holder's lapsed lock alone", func(g *gateway) {
		theirs, _ := g.direct.Claim(g.Context(), "s", "k", client.Lease(time.Second))
		g.fault = func(route, _ string, _ func()) (int, string) {
			if g.within(18 * time.Second) {
				return 504, ""
			} else if route == readRoute {
				return 403, forbidden
			}
			return 0, ""
		}
		g.c.Claim(g.Context(), "s", "k")
		g.flushesTo("lapsed")
		if err := theirs.Lock.Complete(g.Context(), types.Result{}); err != nil {
			g.Error(err)
		}
	})
	behindGateway(t, "a claim that no node has carried out", func(g *gateway) {
		g.fault = func(string, string, func()) (int, string) { return 503, `{"title":"no leader","code":"no_leader"}` }
		g.c.Claim(g.Context(), "s", "k")
		g.flushesTo("absent")
	})
}

// TestGiveBackEndsNoLaterGrant has a slow grant whose renewal fails, and a slow release. A claim with the same owner gets the same token.
func TestGiveBackEndsNoLaterGrant(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		owner   client.ClaimOption
		status  int
		problem string
	}{
		"the user's owner": {client.Owner("me"), 403, forbidden},
		"a rate limit":     {client.OwnerPrefix(""), 429, `{"title":"slow down","code":"rate_limited"}`},
	} {
		behindGateway(t, name, func(g *gateway) {
			g.fault = func(route, _ string, forward func()) (int, string) {
				switch {
				case route == claimRoute && g.within(time.Millisecond):
					forward()
					time.Sleep(4 * time.Second)
				case route == renewRoute && g.within(4001*time.Millisecond):
					return c.status, c.problem
				case route == releaseRoute:
					time.Sleep(time.Second / 2)
				}
				return 0, ""
			}
			var claim client.Claim
			for range 2 {
				if claim.Lock == nil {
					claim, _ = g.c.Claim(g.Context(), "s", "k", c.owner, client.Lease(10*time.Second))
				}
			}
			g.flushesTo("locked")
		})
	}
}

func TestWithdrawalEnds(t *testing.T) {
	t.Parallel()
	behindGateway(t, "a release that is forbidden", func(g *gateway) {
		releases := 0
		g.fault = func(route, _ string, forward func()) (int, string) {
			switch {
			case route == claimRoute && g.within(20*time.Second):
				forward()
				return 504, ""
			case route == releaseRoute:
				releases++
				return 403, forbidden
			}
			return 0, ""
		}
		_, _ = g.c.Claim(g.Context(), "s", "k", client.Lease(time.Hour))
		if g.flushesTo("locked"); releases != 1 {
			g.Errorf("got %d releases, want 1", releases)
		}
	})
}

func TestAnotherRequestWithReconcile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reconcile client.ClaimOption
		wait      time.Duration
		want      string
		wantErr   error
		wantState string // with the fingerprint
	}{
		"nothing happened": {finds("", nil), time.Minute, "charged", nil, "completed new"},
		"it has charged":   {finds("theirs", nil), time.Minute, "", client.ErrFingerprintMismatch, "completed old"},
		"final":            {finds("", client.Final(errDeclined)), time.Minute, "", client.ErrFingerprintMismatch, "completed old"},
		"the bank is down": {finds("", errDeclined), time.Minute, "", errDeclined, "locked old"},
		"its lock is live": {finds("", nil), time.Second / 2, "", client.ErrFingerprintMismatch, "locked old"},
	} {
		for _, atMostOnce := range []bool{false, true} {
			behindGateway(t, fmt.Sprint(name, atMostOnce), func(g *gateway) {
				g.fault = func(route, _ string, _ func()) (int, string) {
					if route == readRoute { // the API key need not be allowed to read
						return 403, forbidden
					}
					return 0, ""
				}
				options := []client.ClaimOption{c.reconcile, client.Wait(c.wait)}
				if atMostOnce {
					options = append(options, client.AtMostOnce())
				}
				g.crash(append(options, client.Fingerprint("old"))...)
				got, err := client.Once(g.Context(), g.c, "s", "k", returning("charged", nil), append(options, client.Fingerprint("new"), client.ReconcileOthers())...)
				found := g.record()
				if found.Record != nil {
					found.Fingerprint = found.Record.Fingerprint
				}
				if got != c.want || !errors.Is(err, c.wantErr) {
					g.Errorf("Once = %q, %v; want %q, %v", got, err, c.want, c.wantErr)
				}
				if state := found.State + " " + found.Fingerprint; state != c.wantState {
					g.Errorf("state and fingerprint = %q, want %q", state, c.wantState)
				}
				if g.within(time.Second / 2) {
					g.Errorf("Once took %s, want at least %s", time.Since(g.began), time.Second/2)
				}
			})
		}
	}
}
