package delivery

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestOldDestinationsDoNotAffectNewOnes changes a source's destination while an attempt is in flight.
func TestOldDestinationsDoNotAffectNewOnes(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]int{
		"it is gone": http.StatusGone, "it wants a pause": http.StatusServiceUnavailable, "it fails": http.StatusInternalServerError,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutbox(t)
			arrived, release := make(chan struct{}), make(chan struct{})
			url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
				arrived <- struct{}{}
				<-release
				w.Header().Set("Retry-After", "86400")
				w.WriteHeader(status)
			}).URL
			s := o.source("default", url, func(s *fsm.Source) { s.MaxConcurrency = 1 })
			w := start(t, o, nil)
			first := o.accept(s, "evt_1")
			<-arrived
			rc, newURL := newReceiver(t)
			changed := *o.Directory().SourceByID(s.ID)
			changed.CallbackURL = newURL
			o.apply(fsm.PutSource{Source: changed, IfRevision: changed.Revision})
			second := o.accept(s, "evt_2")
			close(release)
			if e := o.waitAttempts(first, 1); e.Kept[0].StatusCode != uint16(status) {
				t.Errorf("status code of the first attempt = %d, want %d", e.Kept[0].StatusCode, status)
			}
			o.waitStatus(second, fsm.EventProcessed)
			o.advance(10 * time.Second)
			o.waitStatus(first, fsm.EventProcessed)
			state := stateOf(w, s)
			assert.Equal(t, "requests to the new destination", len(rc.got()), 2)
			assert.Equal(t, "PausedUntilMs", state.PausedUntilMs, 0)
			assert.Equal(t, "Disabled", o.Directory().SourceByID(s.ID).Disabled, false)
		})
	}
}

func TestWhichChangesEndAPause(t *testing.T) {
	t.Parallel()
	type changes []func(*outbox, *fsm.Source)
	for name, c := range map[string]struct {
		changes changes
		ends    bool
	}{
		"a provider's secret": {changes{func(_ *outbox, s *fsm.Source) {
			s.Secrets = []fsm.SourceSecret{{PublicID: "sec_1", Sealed: []byte("x")}}
		}}, false},
		"options":  {changes{func(_ *outbox, s *fsm.Source) { s.Options = []byte(`{}`) }}, false},
		"patterns": {changes{func(_ *outbox, s *fsm.Source) { s.EventTypes = []string{"*"} }}, false},
		"the rate": {changes{func(_ *outbox, s *fsm.Source) { s.MaxPerSecond = 5 }}, false},
		"the URL":  {changes{func(_ *outbox, s *fsm.Source) { s.CallbackURL += "/new" }}, true},
		"headers":  {changes{func(o *outbox, s *fsm.Source) { Headers{"X-Key": "new"}.Seal(o.key(), s) }}, true},
		"enabling": {changes{
			func(_ *outbox, s *fsm.Source) { s.Disabled = true }, func(_ *outbox, s *fsm.Source) { s.Disabled = false },
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutbox(t)
			var requests atomic.Int32
			s := o.source("default", serve(t, func(w http.ResponseWriter, _ *http.Request) {
				switch n := requests.Add(1); {
				case n == breakerFailures:
					w.Header().Set("Retry-After", "600")
					fallthrough
				case n < breakerFailures:
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}).URL, func(s *fsm.Source) { s.RetryDelaysMs = make([]int64, 9) })
			_, url := newReceiver(t)
			other := o.source("other", url, nil)
			// The breaker must stay open during the test, but not for as long as the Retry-After.
			w := start(t, o, func(w *Worker) { w.cooldown = firstPausePart * 5 * time.Minute })
			o.waitAttempts(o.accept(s, "evt_1"), breakerFailures)
			id := o.accept(s, "evt_2")
			for i, change := range c.changes {
				next := *o.Directory().SourceByID(s.ID)
				change(o, &next)
				if r := o.apply(fsm.PutSource{Source: next, IfRevision: next.Revision})[0]; r.Outcome != fsm.OK {
					t.Fatalf("result of change %d = %+v, want the outcome OK", i, r)
				}
				o.waitStatus(o.accept(other, fmt.Sprint("evt_", i)), fsm.EventProcessed) // the worker has seen the change
			}
			if c.ends {
				o.waitStatus(id, fsm.EventProcessed)
			} else {
				state := stateOf(w, s)
				assert.Equal(t, "breaker", state.Breaker, "open")
				assert.Equal(t, "PausedUntilMs", state.PausedUntilMs, noon2026+600_000)
				assert.Equal(t, "attempts of the waiting event", o.event(id).Attempts, 0)
			}
		})
	}
}

// TestHoldThatOnlyTheDestinationSaw does the work of term.run, which reads the directory before the hold and after the release.
func TestHoldThatOnlyTheDestinationSaw(t *testing.T) {
	t.Parallel()
	o := newOutbox(t)
	_, url := newReceiver(t)
	s := o.source("default", url, nil)
	id := o.accept(s, "evt_1")
	term := newTerm(t.Context(), workerOf(t, o, nil), o)
	t.Cleanup(term.running.Wait)
	grown, before := o.TakeGrownQueues(true), o.Directory()
	o.apply(fsm.HoldDeliveries{Held: true})
	term.notify(grown, nil, before)
	term.running.Wait()
	o.apply(fsm.HoldDeliveries{})
	term.notify(o.TakeGrownQueues(false), before, o.Directory())
	term.running.Wait()
	assert.Equal(t, "status of the event", o.event(id).Status, fsm.EventProcessed)
}
