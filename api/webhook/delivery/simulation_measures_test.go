package delivery

import (
	"sort"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// A change that shortens a wait often does so by reordering events, and the other way round. So the simulations measure both.

// arrival is the successful request of a good event. Its times count from the start of the simulation.
type arrival struct {
	subject int           // what the event is about, such as a subscription; it need not be an order key
	sentAt  time.Duration // when the webhook was accepted
	at      time.Duration
}

// wait returns how long the event has waited for Syllecta. The time until an outage ended at backAt does not count.
func (a arrival) wait(backAt time.Duration) time.Duration {
	if a.at < backAt {
		return a.at - a.sentAt
	}
	return a.at - max(a.sentAt, backAt)
}

// measures is what users notice of the good events of one or more simulations.
type measures struct {
	events      int
	totalWait   time.Duration
	longestWait time.Duration
	outOfOrder  int
}

// add measures one simulation. The arrivals must be in the order in which their events were sent.
func (m *measures) add(arrivals []arrival, backAt time.Duration) {
	timesOf := make(map[int][]time.Duration)
	for _, a := range arrivals {
		m.events++
		m.totalWait += a.wait(backAt)
		m.longestWait = max(m.longestWait, a.wait(backAt))
		timesOf[a.subject] = append(timesOf[a.subject], a.at)
	}
	for _, times := range timesOf {
		m.outOfOrder += countOutOfOrder(times)
	}
}

// countOutOfOrder returns the fewest events that must be left out so that the others have arrived in order. One event that comes
// early or late thus counts once, however many events it passes. Requests that start at the same instant are in order.
func countOutOfOrder(times []time.Duration) int {
	var ends []time.Duration // ends[n] is the earliest time at which n+1 events have arrived in order
	for _, at := range times {
		n := sort.Search(len(ends), func(i int) bool { return ends[i] > at })
		if n == len(ends) {
			ends = append(ends, at)
		} else {
			ends[n] = at
		}
	}
	return len(times) - len(ends)
}

// bounds has the largest measures that a simulation may have. The waits are in seconds.
//
// Unless a comment says otherwise, they are the worst that release 0.10.0 reached in repeated runs, plus 5 to 10 percent. The margin is
// wider where the jitter of retries or the choice of probes makes runs differ more. Lower a bound when a change improves on it. Do not
// raise one to pay for another.
type bounds struct {
	meanWait, longestWait float64
	outOfOrder            int
}

// check logs the measures, so that `go test -v` shows them, and fails the test if one exceeds its bound.
func (m *measures) check(t *testing.T, what string, most bounds) {
	t.Helper()
	if m.events == 0 {
		t.Fatalf("%s: no good event has arrived", what)
	}
	meanWait := m.totalWait.Seconds() / float64(m.events)
	longestWait := m.longestWait.Seconds()
	t.Logf("%s: mean wait %.2f s, longest wait %.2f s, %d of %d events out of order", what, meanWait, longestWait, m.outOfOrder, m.events)
	if meanWait > most.meanWait {
		t.Errorf("%s: mean wait = %.2f s, want at most %v s", what, meanWait, most.meanWait)
	}
	if longestWait > most.longestWait {
		t.Errorf("%s: longest wait = %.2f s, want at most %v s", what, longestWait, most.longestWait)
	}
	if m.outOfOrder > most.outOfOrder {
		t.Errorf("%s: events out of order = %d, want at most %d", what, m.outOfOrder, most.outOfOrder)
	}
}

func TestCountOutOfOrder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		times []time.Duration
		want  int
	}{
		"in order":        {[]time.Duration{1, 2, 3, 4}, 0},
		"at once":         {[]time.Duration{1, 1, 2, 2}, 0},
		"the first late":  {[]time.Duration{5, 2, 3, 4}, 1},
		"the last early":  {[]time.Duration{2, 3, 4, 1}, 1},
		"reversed":        {[]time.Duration{4, 3, 2, 1}, 3},
		"from either end": {[]time.Duration{2, 4, 6, 5, 3, 1}, 3},
	} {
		assert.Equal(t, name, countOutOfOrder(c.times), c.want)
	}
}
