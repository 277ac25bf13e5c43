package client

import (
	"context"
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
)

// throttledLog is a server that grants every claim, and commits 256 KiB each second, in order of arrival.
func throttledLog() script {
	log := make(chan struct{}, 1)
	return func(r *http.Request, body []byte) (int, string) {
		select {
		case log <- struct{}{}:
			time.Sleep(time.Duration(len(body)) * time.Second / maxBatchBytes)
			<-log
		case <-r.Context().Done():
		}
		_, response := forEach(body, granted)
		return http.StatusOK, response
	}
}

// importJobs runs jobs through one client.
type importJobs struct {
	client *Client
	bytes  int
	work   time.Duration

	running                sync.WaitGroup
	keys, unsaved, refused atomic.Int32
}

func (j *importJobs) run(ctx context.Context) error {
	ran := false
	_, err := Once(ctx, j.client, "import", fmt.Sprint(j.keys.Add(1)), func(context.Context, *Lock) (json.RawMessage, error) {
		ran = true
		time.Sleep(j.work)
		return json.RawMessage(`"` + strings.Repeat("x", j.bytes) + `"`), nil
	})
	if err != nil && ran {
		j.unsaved.Add(1)
	} else if err != nil {
		j.refused.Add(1)
	}
	return err
}

func (j *importJobs) start(count int) {
	for range count {
		j.running.Go(func() { j.run(context.Background()) })
	}
}

func (j *importJobs) wantResultsSaved(t *testing.T) {
	t.Helper()
	j.running.Wait()
	time.Sleep(time.Minute) // the server may still be working on hedged copies
	if got := j.unsaved.Load(); got != 0 {
		t.Errorf("%d jobs ran and then failed, want none", got)
	}
}

func TestBurstCompletes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		jobs, bytes int
		work        time.Duration
	}{
		"batched results": {3000, 8000, 0},
		"slow work":       {1500, 8000, 2 * time.Second},
		"large results":   {600, 20_000, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := &importJobs{client: throttledLog().client(t), bytes: c.bytes, work: c.work}
				j.start(c.jobs)
				time.Sleep(2*callTimeout + time.Second)
				j.start(1) // ordinary traffic does not make it a surge
				j.wantResultsSaved(t)
				if got := j.refused.Load(); got != 0 {
					t.Errorf("%d claims failed, want none", got)
				}
			})
		})
	}
}

func TestLineIsGoneSoonAfterASurge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		j := &importJobs{client: throttledLog().client(t), bytes: 4000}
		for range 60 {
			j.start(200)
			time.Sleep(time.Second)
		}
		for range 30 {
			j.start(10)
			time.Sleep(time.Second)
		}
		began := time.Now()
		if err := j.run(t.Context()); err != nil {
			t.Errorf("a job after the surge: got %v, want success", err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("a job after the surge took %v, want at most a second", took)
		}
		j.wantResultsSaved(t)
	})
}

func TestLineStaysShortWhileTheClusterRejectsClaims(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		j := &importJobs{client: script(func(*http.Request, []byte) (int, string) {
			return http.StatusServiceUnavailable, `{"status":503,"code":"busy","title":"Cluster is busy"}`
		}).client(t)}
		const perSecond = 100
		for range 20 {
			j.start(perSecond)
			time.Sleep(time.Second)
		}
		j.client.intake.mu.Lock()
		waiting := j.client.intake.claims.waiting.Len()
		j.client.intake.mu.Unlock()
		if want := 6 * perSecond; waiting > want {
			t.Errorf("%d claims wait, want at most %d", waiting, want)
		}
		j.wantResultsSaved(t)
	})
}

func TestDeadlineAppliesInTheLine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		j := &importJobs{client: throttledLog().client(t), bytes: 2000}
		j.start(2000)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := j.run(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
		if took := time.Since(began); took != time.Second {
			t.Errorf("the call took %v, want a second", took)
		}
		j.wantResultsSaved(t)
	})
}

func TestBurstFailsInTimeDuringAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		j := &importJobs{client: script(func(*http.Request, []byte) (int, string) {
			return http.StatusServiceUnavailable, `{"status":503,"code":"no_leader"}`
		}).client(t)}
		began := time.Now()
		j.start(3 * maxClaimsUnderWay)
		j.running.Wait()
		if took := time.Since(began); took > callTimeout {
			t.Errorf("the calls took %v, want at most %v", took, callTimeout)
		}
	})
}

func TestBurstOfNestedCallsCompletes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		inner := &importJobs{client: throttledLog().client(t)}
		for i := range 3 * maxClaimsUnderWay {
			inner.running.Go(func() {
				work := func(ctx context.Context, _ *Lock) (int, error) { return i, inner.run(ctx) }
				if _, err := Once(t.Context(), inner.client, "outer", fmt.Sprint(i), work); err != nil {
					t.Errorf("got %v, want success", err)
				}
			})
		}
		inner.wantResultsSaved(t)
	})
}

func TestNestedCallOvertakesABurst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		j := &importJobs{client: throttledLog().client(t), bytes: 2000}
		began := time.Now()
		_, err := Once(t.Context(), j.client, "outer", "1", func(ctx context.Context, _ *Lock) (int, error) {
			j.start(5000)
			synctest.Wait()
			return 1, j.run(ctx)
		})
		if err != nil {
			t.Errorf("got %v, want success", err)
		}
		if took := time.Since(began); took > 25*time.Second {
			t.Errorf("the job took %v, want far less than the burst's 45 s", took)
		}
		j.wantResultsSaved(t)
	})
}
