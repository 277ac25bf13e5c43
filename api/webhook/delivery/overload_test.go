package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// numbersOf returns the numbers with which scene.send ends the ids, each only for its first attempt.
func numbersOf(t *testing.T, ids []string) (numbers []int) {
	t.Helper()
	for _, id := range ids {
		number, err := strconv.Atoi(strings.TrimLeft(id, "badgo"))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(numbers, number) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

func TestGoodEventsPassABurstOfHangingOnes(t *testing.T) {
	t.Parallel()
	for _, bad := range []int{20, 200, 2 * maxPassed} {
		for _, slots := range []int64{2, 4, 100} {
			play(t, fmt.Sprint(bad, "/", slots), hang, withSlots(slots), func(_ *testing.T, s *scene) {
				s.send(bad, "bad", "a")
				for range 28 {
					time.Sleep(7 * time.Second)
					s.send(1, "good", "a")
					s.delivered(AttemptTimeout + time.Second)
				}
			})
		}
	}
}

func TestNextLeaderFindsGoodEventsBehindHangingOnes(t *testing.T) {
	t.Parallel()
	play(t, "paused for an hour", hang, nil, func(_ *testing.T, s *scene) {
		s.stop()
		s.send(200, "bad", "a")
		s.send(3, "good", "a")
		time.Sleep(time.Hour)
		s.elect()
		s.delivered(AttemptTimeout + time.Second)
	})
}

func TestOldEventsKeepHalfOfTheAttempts(t *testing.T) {
	t.Parallel()
	play(t, "a stream of hanging events", hang, nil, func(_ *testing.T, s *scene) {
		s.send(DefaultConcurrency, "bad", "a")
		s.send(40, "good", "a")
		for range 20 * 15 { // each round of timeouts frees four slots, and so delivers at least two old events
			s.send(1, "bad", "a")
			time.Sleep(time.Second)
		}
		s.delivered(time.Second)
	})
}

// When a pause ends, the events that failed during it are sent first. That must not include the backlog that lies before the
// newest of them, or that backlog would overtake an older ordered event.
func TestEndOfAPauseKeepsOlderEventsFirst(t *testing.T) {
	t.Parallel()
	play(t, "an ordered event in the backlog", hang, nil, func(_ *testing.T, s *scene) {
		s.down.Store(true)
		s.send(2*readAhead, "other", "a")
		s.orderKey = 1
		s.send(1, "good", "a")
		s.orderKey = 0
		s.send(3_000, "other", "a")
		time.Sleep(5*AttemptTimeout - time.Second)
		s.down.Store(false)
		s.delivered(5 * time.Second) // the whole backlog takes 15 s
	})
}

// These are the usual results of queueBacklog.
const oldestFirst, alternating = "[1 2 3 4 5 6 7 8 9 10]", "[10 1 9 2 8 3 7 4 6 5]"

// queueBacklog queues ten events while deliveries are held, so that the destination finds them all at once. It returns the order of
// their requests, by their numbers from 1 to 10.
func (s *scene) queueBacklog(t *testing.T) string {
	t.Helper()
	sent := s.sentEvents()
	first := int(s.nonce)
	s.setDisabled(true)
	s.send(10, "good", "a")
	s.setDisabled(false)
	s.delivered(3 * time.Second)
	var order []int
	for _, number := range numbersOf(t, sent()) {
		order = append(order, number-first)
	}
	return fmt.Sprint(order)
}

func (s *scene) setDisabled(disabled bool) {
	changed := *s.Directory().SourceByID(s.source.ID)
	changed.Disabled = disabled
	changed.DisabledReason = ""
	s.apply(fsm.PutSource{Source: changed, IfRevision: changed.Revision})
}

func TestOrderOfABacklogAfterAFailure(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		failure int
		after   time.Duration
		slots   int64
		key     uint64
		want    string
	}{
		"after a timeout":      {failure: hang, after: AttemptTimeout + time.Second, want: alternating},
		"long after a timeout": {failure: hang, after: 3*AttemptTimeout + time.Second, want: oldestFirst},
		"after a 504":          {failure: http.StatusGatewayTimeout, after: time.Second, want: oldestFirst},
		"a concurrency of 1":   {failure: hang, after: AttemptTimeout + time.Second, slots: 1, want: oldestFirst},
		"an order key":         {failure: hang, after: AttemptTimeout + time.Second, key: 1, want: oldestFirst},
	} {
		configure := func(s *fsm.Source) {
			s.MaxConcurrency = c.slots
			s.MaxPerSecond = 5 // no two requests start at once, so their order is defined
			s.RetryDelaysMs = []int64{3_600_000}
		}
		play(t, name, c.failure, configure, func(t *testing.T, s *scene) {
			s.send(1, "bad", "a")
			time.Sleep(c.after)
			s.orderKey = c.key
			assert.Equal(t, "order", s.queueBacklog(t), c.want)
		})
	}
}

func TestDeliveriesOfOldEventsEndAnOverload(t *testing.T) {
	t.Parallel()
	configure := func(s *fsm.Source) {
		s.MaxPerSecond = 5 // no two requests start at once, so their order is defined
		s.RetryDelaysMs = []int64{3_600_000}
	}
	timeOut := func(s *scene) {
		s.send(1, "bad", "a")
		time.Sleep(AttemptTimeout + time.Second)
	}
	deliver := func(s *scene, n int) {
		for range n {
			s.send(1, "good", "a")
			s.delivered(time.Second)
		}
	}

	play(t, "in the middle of a backlog", hang, configure, func(t *testing.T, s *scene) {
		timeOut(s)
		deliver(s, enoughOld-2)
		assert.Equal(t, "order", s.queueBacklog(t), "[10 1 9 2 3 4 5 6 7 8]")
	})
	play(t, "a relapse doubles their number", hang, configure, func(t *testing.T, s *scene) {
		timeOut(s)
		deliver(s, enoughOld)
		timeOut(s)
		deliver(s, enoughOld)
		assert.Equal(t, "order", s.queueBacklog(t), alternating)
		deliver(s, enoughOld)
		assert.Equal(t, "order after twice as many", s.queueBacklog(t), oldestFirst)
	})
	play(t, "a time without timeouts clears the relapses", hang, configure, func(t *testing.T, s *scene) {
		timeOut(s)
		deliver(s, enoughOld)
		timeOut(s)
		time.Sleep(overloadTimeouts * AttemptTimeout)
		timeOut(s)
		deliver(s, enoughOld)
		assert.Equal(t, "order", s.queueBacklog(t), oldestFirst)
	})
}
