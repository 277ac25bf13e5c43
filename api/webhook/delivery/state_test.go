package delivery

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestDestinationStates has a destination fail and then recover.
func TestDestinationStates(t *testing.T) {
	t.Parallel()
	o := newOutbox(t)
	rc, url := newReceiver(t)
	s := o.source("default", url, func(s *fsm.Source) { s.RetryDelaysMs = []int64{60_000, 0, 0, 0, 0, 0, 0} })
	w := start(t, o, func(w *Worker) { w.cooldown = firstPausePart * time.Hour })
	fresh := DestinationState{Breaker: "closed"}
	assert.Equal(t, "state before the first event", w.Destination(s), fresh)
	o.waitStatus(o.accept(s, "evt_good"), fsm.EventProcessed)
	waitForSuccess(t, w, s, noon2026)

	rc.status.Store(http.StatusNotFound) // which is no matter of the breaker
	o.waitAttempts(o.accept(s, "evt_404"), 1)
	rc.status.Store(http.StatusServiceUnavailable)
	o.advance(2 * time.Minute) // and a fifth more than one may be waited
	o.accept(s, "evt_503")
	waitFor(t, "the breaker opens", func() bool { return w.Destination(s).Breaker == "open" })
	state := w.Destination(s)
	assert.Equal(t, "FailingSinceMs", state.FailingSinceMs, noon2026)
	assert.Equal(t, "status code of the last failure", state.LastFailure.StatusCode, http.StatusServiceUnavailable)
	assert.Equal(t, "start of the last failure", state.LastFailure.StartedAtMs, noon2026+120_000)
	assert.Equal(t, "error of the last failure", state.LastFailure.Error, "")
	if left := time.Duration(state.PausedUntilMs-noon2026-120_000) * time.Millisecond; left > time.Hour || left < 59*time.Minute {
		t.Errorf("rest of the pause = %v, want 59 to 60 minutes", left)
	}

	rc.status.Store(0)
	changed := *o.Directory().SourceByID(s.ID)
	changed.CallbackURL += "/new"
	next := o.apply(fsm.PutSource{Source: changed, IfRevision: changed.Revision})[0].Source
	if state := w.Destination(next); state.Breaker != "closed" || state.FailingSinceMs != 0 || state.SucceededAtMs == noon2026 {
		t.Errorf("state right after a change of the source = %+v, want a closed breaker and no earlier failure or success", state)
	}
	o.advance(2 * time.Minute)
	waitFor(t, "all is delivered", func() bool { return o.count(fsm.EventProcessed) == 3 })
	waitFor(t, "the state shows only a success", func() bool {
		state := w.Destination(next)
		return state.SucceededAtMs > noon2026 && state == DestinationState{Breaker: "closed", SucceededAtMs: state.SucceededAtMs}
	})
}

// waitForSuccess waits until the state of a destination consists of a success at that time.
func waitForSuccess(t *testing.T, w *Worker, s *fsm.Source, atMs int64) {
	t.Helper()
	want := DestinationState{Breaker: "closed", SucceededAtMs: atMs}
	waitFor(t, "the state shows only the success", func() bool { return w.Destination(s) == want })
}

func TestHalfOpenDestination(t *testing.T) {
	t.Parallel()
	o := newOutbox(t)
	rc, url := newReceiver(t)
	rc.status.Store(http.StatusBadGateway)
	s := o.source("default", url, func(s *fsm.Source) { s.RetryDelaysMs = []int64{60_000} })
	w := start(t, o, func(w *Worker) { w.cooldown = time.Millisecond })
	for i := range breakerFailures {
		o.waitAttempts(o.accept(s, fmt.Sprint("evt_", i)), 1)
	}
	waitFor(t, "the breaker lets one attempt through", func() bool { return w.Destination(s).Breaker == "half_open" })
	if state := w.Destination(s); state.PausedUntilMs != 0 || state.FailingSinceMs != noon2026 {
		t.Errorf("state = %+v, want PausedUntilMs 0 and FailingSinceMs %d", state, noon2026)
	}
}

// TestNewLeaderInheritsFailure starts a worker on a queue whose event has failed under an earlier leader.
func TestNewLeaderInheritsFailure(t *testing.T) {
	t.Parallel()
	o := newOutbox(t)
	_, url := newReceiver(t)
	s := o.source("default", url, nil)
	o.apply(fsm.ReportAttempt{
		Tenant: s.Tenant, Event: o.accept(s, "evt_404"), Number: 1, Result: fsm.DeliveryRetry, NextAtMs: o.ClusterNowMs() + 3_600_000,
		Attempt: fsm.Attempt{StartedAtMs: noon2026, StatusCode: http.StatusNotFound},
	})
	w := start(t, o, nil)
	waitFor(t, "the failure is inherited", func() bool { return w.Destination(s).InheritedFailure.StatusCode == http.StatusNotFound })

	assert.Equal(t, "SucceededAtMs before a delivery", w.Destination(s).SucceededAtMs, 0)

	o.waitStatus(o.accept(s, "evt_good"), fsm.EventProcessed)
	waitForSuccess(t, w, s, noon2026)
}
