package client

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

func TestReportQueueIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := script(nil).client(t)
		var attempts, done atomic.Int32
		recovers := time.Now().Add(time.Minute)
		attempt := func() progress {
			if time.Now().Before(recovers) {
				attempts.Add(1)
				return reportFailed
			}
			done.Add(1)
			return reportDone
		}
		warnings := 0
		for i := range 2*maxReports + 1 {
			r := &report{until: recovers.Add(time.Hour), isSave: i >= maxReports, attempt: attempt}
			if i == maxReports {
				r.bytes, r.attempt = maxReportBytes+1, nil
			}
			if !c.reports.add(r) {
				warnings++
			}
		}
		hurried, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if c.Flush(hurried) == nil {
			t.Error("Flush during the outage = nil, want an error")
		}
		if err := c.Flush(t.Context()); err != nil {
			t.Errorf("Flush without a deadline = %v, want nil", err)
		}
		if late := time.Since(recovers); late > maxReportBackoff {
			t.Errorf("Flush ended %s after the outage, want at most %s", late, maxReportBackoff)
		}

		time.Sleep(maxReportBackoff)
		synctest.Wait()
		if got := attempts.Load(); got > 2*60*maxLanes {
			t.Errorf("failed attempts = %d, want at most %d", got, 2*60*maxLanes)
		}
		if got := done.Load(); got != maxReports {
			t.Errorf("finished reports = %d, want %d", got, maxReports)
		}
		if warnings != 1 {
			t.Errorf("warnings = %d, want 1", warnings)
		}
		if c.reports.lanes != 0 {
			t.Errorf("lanes of the empty queue = %d, want 0", c.reports.lanes)
		}
	})
}

func TestSavesGoFirstAndStarveNoOtherReport(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, began := script(nil).client(t), time.Now()
		var others, saved atomic.Int32
		add := func(count int, isSave bool, attempt func() progress) {
			for range count {
				c.reports.add(&report{until: began.Add(time.Minute), isSave: isSave, attempt: func() progress {
					time.Sleep(10 * time.Millisecond)
					return attempt()
				}})
			}
		}
		add(1000, false, func() progress { others.Add(1); return reportDone })
		add(1, true, func() progress { saved.Add(1); return reportDone })
		add(2*maxLanes, true, func() progress { return reportFailed })
		time.Sleep(time.Second)
		if got := saved.Load(); got != 1 {
			t.Errorf("attempts of the save = %d after %d other reports, want 1", got, others.Load())
		}
		time.Sleep(10 * time.Second)
		if got := others.Load(); got < 10 {
			t.Errorf("other reports while the saves fail = %d, want at least 10", got)
		}
		c.Flush(t.Context())
		time.Sleep(maxReportBackoff)
	})
}

func TestGatewayFailuresAreRepeated(t *testing.T) {
	for _, status := range []int{408, 429, 500} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			onStage(t, func(s *stage) {
				began := time.Now()
				s.respond = func(*http.Request, []byte) (int, string) {
					if time.Since(began) < time.Second {
						return status, "<html>"
					}
					return 0, ""
				}
				batch := func(ctx context.Context) error {
					_, err := s.c.Batch(ctx, types.Batch{Operations: []types.Operation{{Claim: &types.Claim{Scope: "s"}}}})
					return err
				}
				for _, call := range []func(context.Context) error{s.claim, s.claim, s.save("k", 1), s.lock("k").Renew, s.lock("k").Release, batch} {
					s.start(nil, call)
				}
				s.callers.Wait()
			})
		})
	}
}
