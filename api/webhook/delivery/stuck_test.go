package delivery

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// watchedScene is a scene whose leader looks for stuck events. Other scenes do without, because they count the reads of queues.
type watchedScene struct{ *scene }

func (s watchedScene) TakeStuckChanges() []fsm.SourceID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.TakeStuckChanges()
}

func (s watchedScene) elect() { s.electFor(s) }

func (s watchedScene) stuck() StuckEvents {
	time.Sleep(2 * stuckCheckEvery)
	return s.worker.Destination(s.source).Stuck
}

// deliverFor sends a good event at each interval.
func (s watchedScene) deliverFor(d, interval time.Duration) {
	for range d / interval {
		s.send(1, "good", "order.created")
		time.Sleep(interval)
	}
}

func (s watchedScene) retry(id fsm.EventID) {
	s.ClusterNowMs()
	s.apply(audited(fsm.ReplayEvents{Tenant: tenantID, Events: []fsm.EventID{id}, Nonce: randomText()}))
	s.deliverFor(time.Second, time.Second)
}

// playStuck begins with one event that has failed three times under the default schedule.
func playStuck(t *testing.T, name string, script func(*testing.T, watchedScene, fsm.EventID)) {
	play(t, name, 500, nil, func(t *testing.T, plain *scene) {
		s := watchedScene{plain}
		s.elect()
		s.send(1, "bad", "order.paid")
		s.deliverFor(4*time.Minute, 10*time.Second)
		assert.Equal(t, "stuck events after two failures", s.stuck().Count, 0)
		s.deliverFor(3*time.Minute, 10*time.Second)
		assert.Equal(t, "stuck events after three failures", s.stuck().Count, 1)
		script(t, s, s.stuck().Event)
	})
}

func TestOneFailingTypeIsNoticed(t *testing.T) {
	t.Parallel()
	for _, status := range []int{400, 429, 500, 503, hang} {
		for _, interval := range []time.Duration{3 * time.Second, time.Minute} {
			play(t, fmt.Sprint(status, "/", interval), status, nil, func(t *testing.T, plain *scene) {
				s := watchedScene{plain}
				s.elect()
				for time.Since(s.began) < 10*time.Minute {
					s.send(1, "bad", "order.paid")
					s.deliverFor(9*interval, interval)
				}
				stuck := s.stuck()
				assert.Equal(t, "type", stuck.Type, "order.paid")
				assert.Equal(t, "other types", stuck.OtherTypes, false)
				assert.Equal(t, "since", stuck.SinceMs, noon2026)
				if status != hang {
					assert.Equal(t, "status", int(stuck.LastFailure.StatusCode), status)
				}
			})
		}
	}
}

func TestStuckEventsReportTheirFirstNextAttempt(t *testing.T) {
	t.Parallel()
	playStuck(t, "two events", func(t *testing.T, s watchedScene, first fsm.EventID) {
		s.send(1, "bad", "order.paid")
		s.deliverFor(7*time.Minute, 10*time.Second)
		second := s.stuck().Event
		assert.Equal(t, "stuck events", s.stuck().Count, 2)
		assert.Equal(t, "due", s.stuck().DueMs, min(s.event(first).NextAtMs, s.event(second).NextAtMs))
		s.retry(first)
		assert.Equal(t, "due after a retry", s.stuck().DueMs, min(s.event(first).NextAtMs, s.event(second).NextAtMs))
	})
}

func TestWhatEndsAStuckEvent(t *testing.T) {
	t.Parallel()
	playStuck(t, "not a new leader", func(t *testing.T, s watchedScene, _ fsm.EventID) {
		s.deliverFor(9*time.Hour, time.Hour)
		s.elect()
		assert.Equal(t, "stuck events", s.stuck().Count, 1)
	})
	playStuck(t, "not a retry that fails", func(t *testing.T, s watchedScene, id fsm.EventID) {
		s.retry(id)
		assert.Equal(t, "stuck events", s.stuck().Count, 1)
	})
	playStuck(t, "a delivery", func(t *testing.T, s watchedScene, id fsm.EventID) {
		s.stop()
		s.badStatus = 200
		s.elect()
		assert.Equal(t, "stuck events before the retry", s.stuck().Count, 1)
		s.retry(id)
		assert.Equal(t, "stuck events", s.stuck().Count, 0)
	})
	playStuck(t, "ignoring it", func(t *testing.T, s watchedScene, id fsm.EventID) {
		s.apply(audited(fsm.IgnoreEvents{Tenant: tenantID, Events: []fsm.EventID{id}}))
		assert.Equal(t, "stuck events", s.stuck().Count, 0)
	})
	playStuck(t, "its last attempt", func(t *testing.T, s watchedScene, id fsm.EventID) {
		testcluster.NotUnderRace(t, "four simulated days take long")
		s.deliverFor(3*24*time.Hour, time.Hour)
		assert.Equal(t, "stuck events after three days", s.stuck().Count, 1)
		s.deliverFor(24*time.Hour, time.Hour)
		assert.Equal(t, "status", s.event(id).Status, fsm.EventFailed)
		assert.Equal(t, "stuck events", s.stuck().Count, 0)
		s.retry(id)
		assert.Equal(t, "stuck events after a replay has failed", s.stuck().Count, 1)
	})
}

func TestStuckEventsOfSeveralTypes(t *testing.T) {
	t.Parallel()
	playStuck(t, "the last failure is named", func(t *testing.T, s watchedScene, _ fsm.EventID) {
		s.send(1, "bad", "order.refunded")
		s.deliverFor(7*time.Minute, 10*time.Second)
		stuck := s.stuck()
		assert.Equal(t, "stuck events", stuck.Count, 2)
		assert.Equal(t, "type", stuck.Type, "order.refunded")
		assert.Equal(t, "other types", stuck.OtherTypes, true)
		assert.Equal(t, "since", stuck.SinceMs, noon2026)
	})
}

func TestStuckEventBehindABacklog(t *testing.T) {
	testcluster.Long(t)
	testcluster.NotUnderRace(t, "accepting the backlog takes long")
	t.Parallel()
	playStuck(t, "is found with one read", func(t *testing.T, s watchedScene, id fsm.EventID) {
		s.stop()
		s.send(100_000, "good", "order.created")
		clear(s.reads)

		var watch stuckWatch
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		watch.run(ctx, s, s.TakeGrownQueues(true))
		assert.Equal(t, "stuck event", watch.of(s.source.ID).Event, id)
		assert.Equal(t, "reads of the queue", s.reads[s.source.ID], 1)
	})
}
