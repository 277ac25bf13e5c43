package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	savedResult    = `{"cached":true,"record":{"status":200,"body":1}}`
	busyProblem    = `{"status":503,"code":"busy","title":"Cluster is busy","retryAfterMs":1000}`
	gatewayProblem = `{"status":500}`
)

var failOpenInOutage = FailOpen(func(err error) bool { return errors.Is(err, ErrUnavailable) })

// scriptedLog is a throttledLog that has a result for the key "done". decide responds to each other operation.
func scriptedLog(decide func(operation string) string) script {
	commit := throttledLog()
	respond := func(operation []byte) string {
		if strings.Contains(string(operation), `"key":"done"`) {
			return savedResult
		}
		return decide(string(operation))
	}
	return func(r *http.Request, body []byte) (int, string) {
		if r.URL.Path != batchPath {
			response := respond(body)
			var problem types.Problem
			if json.Unmarshal([]byte(response), &problem) == nil && problem.Status != 0 {
				return problem.Status, response
			}
			commit(r, body)
			return http.StatusOK, response
		}
		var batch struct{ Operations []json.RawMessage }
		if err := json.Unmarshal(body, &batch); err != nil {
			return http.StatusBadRequest, err.Error()
		}
		commit(r, body)
		var results []string
		for _, operation := range batch.Operations {
			results = append(results, respond(operation))
		}
		return http.StatusOK, `{"results":[` + strings.Join(results, ",") + `]}`
	}
}

// failingOpen runs jobs as a middleware with FailOpen does.
type failingOpen struct {
	client  *Client
	running sync.WaitGroup

	keys, repeated, unsaved atomic.Int32
}

// surge starts 200 new jobs and one replay in each second.
func (f *failingOpen) surge(seconds int) {
	result := types.Result{Body: []byte(`"` + strings.Repeat("x", 4000) + `"`)}
	ctx := context.Background()
	for range seconds {
		for range 200 {
			f.running.Go(func() {
				claim, err := f.client.Claim(ctx, "web", fmt.Sprint(f.keys.Add(1)), failOpenInOutage)
				if err == nil && claim.Lock.Complete(ctx, result) != nil {
					f.unsaved.Add(1)
				}
			})
		}
		f.running.Go(func() {
			if _, err := f.client.Claim(ctx, "web", "done", failOpenInOutage); err != nil {
				f.repeated.Add(1)
			}
		})
		time.Sleep(time.Second)
	}
}

func wantWithin(t *testing.T, what string, began time.Time, limit time.Duration) {
	t.Helper()
	if took := time.Since(began); took > limit {
		t.Errorf("%s took %v, want at most %v", what, took, limit)
	}
}

func wantEmptyIntake(t *testing.T, in *intake) {
	t.Helper()
	assert.Equal(t, "scopes with calls under way", len(in.underWay), 0)
	assert.Equal(t, "scopes with unfinished work", len(in.unfinished), 0)
	for _, l := range []*line{&in.claims, &in.saves, &in.lastChances} {
		assert.Equal(t, "used slots", l.regular.used+l.reserve.used, 0)
		assert.Equal(t, "scopes with waiters", len(l.byScope), 0)
	}
}

func TestFailOpenReplaysDuringASurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &failingOpen{client: scriptedLog(func(string) string { return busyProblem }).client(t)}
		f.surge(25)
		f.running.Wait()
		assert.Equal(t, "replays that ran again", f.repeated.Load(), 0)
		wantEmptyIntake(t, f.client.intake)
	})
}

func TestShedClaimIsNotRetriedAfterBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		f := &failingOpen{client: scriptedLog(func(operation string) string {
			if strings.Contains(operation, `"key":"new"`) {
				requests.Add(1)
			}
			return busyProblem
		}).client(t)}
		f.surge(6)
		f.running.Go(func() { f.client.Claim(t.Context(), "web", "new", failOpenInOutage) })
		f.surge(12)
		f.running.Wait()
		assert.Equal(t, "requests for the shed claim", requests.Load(), 1)
	})
}

func TestFailOpenKeepsTheLineOfSavesShort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var releases atomic.Int32
		f := &failingOpen{client: scriptedLog(func(operation string) string {
			if strings.HasPrefix(operation, `{"release"`) {
				releases.Add(1)
			}
			return granted
		}).client(t)}
		f.running.Go(func() {
			_, err := Once(t.Context(), f.client, "web", "outer", func(ctx context.Context, _ *Lock) (int, error) {
				time.Sleep(time.Minute)
				defer wantWithin(t, "the nested call", time.Now(), 55*time.Second)
				return Once(ctx, f.client, "web", "inner", func(context.Context, *Lock) (int, error) { return 1, nil })
			})
			assert.Equal(t, "the error of the job with a nested call", err, nil)
		})
		f.surge(120)
		ended := time.Now()
		f.running.Wait()
		wantWithin(t, "the backlog", ended, 50*time.Second)
		assert.Equal(t, "unsaved results", f.unsaved.Load(), 0)
		assert.Equal(t, "locks were given back", releases.Load() > 0, true)
		time.Sleep(time.Minute) // the server may still be working on hedged copies
	})
}

func TestFailOpenLosesNoTimeDuringAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := scriptedLog(func(string) string { return `{"status":503,"code":"no_leader","title":"No leader"}` }).client(t)
		_, err := c.Claim(t.Context(), "web", "done")
		assert.Must(t, err)
		began := time.Now()
		var running sync.WaitGroup
		for i := range 3 * maxClaimsUnderWay {
			running.Go(func() { c.Claim(t.Context(), "web", fmt.Sprint(i), failOpenInOutage) })
		}
		running.Wait()
		wantWithin(t, "the claims", began, callTimeout+time.Second)
	})
}

func TestFailOpenLosesNoTimeWhenAnOutageFollowsASurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		freezesAt := time.Now().Add(20 * time.Second)
		overloaded := scriptedLog(func(string) string { return busyProblem })
		f := &failingOpen{client: script(func(r *http.Request, body []byte) (int, string) {
			if time.Now().After(freezesAt) {
				<-r.Context().Done()
			}
			return overloaded(r, body)
		}).client(t)}
		f.surge(22)
		f.running.Go(func() {
			defer wantWithin(t, "the claim", time.Now(), 7*time.Second) // it is shed after five seconds
			f.client.Claim(t.Context(), "web", "new", failOpenInOutage)
		})
		f.surge(8)
		f.running.Wait()
		time.Sleep(time.Minute) // hedged copies are still open
	})
}

func wantSmallJobWithin(t *testing.T, c *Client, limit time.Duration) {
	t.Helper()
	began := time.Now()
	if _, err := Once(t.Context(), c, "orders", rand.Text(), func(context.Context, *Lock) (int, error) { return 1, nil }); err != nil {
		t.Errorf("the small job: got %v, want success", err)
	}
	wantWithin(t, "the small job", began, limit)
}

func TestSmallJobsPassTheFailingSavesOfOtherScopes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ failingScopes, smallJobs int }{
		"one failing scope":                {1, 1},
		"several failing scopes":           {20, 1},
		"more jobs than the reserve takes": {1, 50},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				repairedAt := time.Now().Add(5 * time.Second)
				client := scriptedLog(func(operation string) string {
					if len(operation) > 30_000 && time.Now().Before(repairedAt) {
						return gatewayProblem
					}
					return granted
				}).client(t)
				large := func(context.Context, *Lock) (string, error) { return strings.Repeat("x", 40_000), nil }
				var running sync.WaitGroup
				for i := range 50 {
					scope := fmt.Sprint("large-", i%c.failingScopes)
					running.Go(func() { Once(t.Context(), client, scope, fmt.Sprint(i), large) })
				}
				time.Sleep(time.Second)
				for range c.smallJobs {
					running.Go(func() { wantSmallJobWithin(t, client, 500*time.Millisecond) })
				}
				running.Wait()
				time.Sleep(time.Minute) // some saves continue in the background
			})
		})
	}
}

func TestSmallJobPassesTheBurstOfAnotherScope(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		j := &importJobs{client: throttledLog().client(t), bytes: 2000}
		j.start(5000)
		synctest.Wait()
		for range 3 { // the first arrives before the reserve has opened
			wantSmallJobWithin(t, j.client, 12*time.Second) // two passes through the log; the burst takes 45 s
		}
		j.wantResultsSaved(t)
	})
}

func TestReserveStartsLittleWorkWhileSavesWait(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		newScopes, nested bool
		maxStarted        int32
	}{
		"a new scope for each job": {newScopes: true, maxStarted: 40},
		"nested calls":             {nested: true, maxStarted: 40},
		"both":                     {newScopes: true, nested: true, maxStarted: 70},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// Claims are served at once, so they alone never make a scope busy.
				client := script(func(_ *http.Request, body []byte) (int, string) {
					if strings.Contains(string(body), "xxx") {
						time.Sleep(time.Second)
					}
					_, response := forEach(body, granted)
					return http.StatusOK, response
				}).client(t)
				inner := &importJobs{client: client, bytes: 32_000}
				var started atomic.Int32
				work := func(ctx context.Context, _ *Lock) (string, error) {
					started.Add(1)
					if c.nested {
						return "", inner.run(ctx)
					}
					return strings.Repeat("x", inner.bytes), nil
				}
				const jobs = 500
				for i := range jobs {
					scope := "outer"
					if c.newScopes {
						scope += fmt.Sprint(i)
					}
					inner.running.Go(func() {
						if _, err := Once(t.Context(), client, scope, fmt.Sprint(i), work); err != nil {
							t.Errorf("got %v, want success", err)
						}
					})
					time.Sleep(time.Millisecond)
				}
				if got := started.Load(); got > c.maxStarted {
					t.Errorf("%d of %d jobs started before the first save ended, want at most %d", got, jobs, c.maxStarted)
				}
				inner.wantResultsSaved(t)
				wantEmptyIntake(t, client.intake)
			})
		})
	}
}

// The cluster rejects new claims for as long as the burst's saves keep its queue long.
func TestClaimThatIsRejectedInTheReserveWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		recoversAt := time.Now().Add(25 * time.Second)
		j := &importJobs{bytes: 20_000}
		j.client = scriptedLog(func(operation string) string {
			if strings.Contains(operation, `"orders"`) && time.Now().Before(recoversAt) {
				return busyProblem
			}
			return granted
		}).client(t)
		j.start(400)
		time.Sleep(time.Second)
		j.running.Go(func() {
			_, err := j.client.withoutRetries().Claim(t.Context(), "orders", "sent-once")
			assert.Equal(t, "the code of a claim without retries", CodeOf(err), codeBusy)
		})
		wantSmallJobWithin(t, j.client, time.Minute)
		j.wantResultsSaved(t)
	})
}

func TestScopeThatFillsTheRegularSlotsGetsNoneOfTheReserve(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var saves atomic.Int32
		j := &importJobs{bytes: 33_000}
		j.client = script(func(r *http.Request, body []byte) (int, string) {
			if r.Method == http.MethodPut {
				saves.Add(1)
				time.Sleep(time.Second)
			}
			_, response := forEach(body, granted)
			return http.StatusOK, response
		}).client(t)
		j.start(40)
		synctest.Wait()
		assert.Equal(t, "saves under way", saves.Load(), 32)
		j.wantResultsSaved(t)
	})
}
