package delivery

import (
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// failedLocked is shown for an attempt that was not made because the node lacks a key. No report of it reaches the log.
const failedLocked = "cannot decrypt the payload"

// DestinationState is what the leader knows about a source's destination from its own attempts, since it became leader
// or the destination was enabled, or got another URL or other headers.
type DestinationState struct {
	// Breaker is "closed" until five attempts in a row have failed. It is then "open" during a pause, and "half_open" while the next
	// attempt decides.
	Breaker string
	// InFlight is the number of attempts in flight.
	InFlight int
	// PausedUntilMs is when the next attempt may start, on the cluster clock. It is 0 if the destination is not paused.
	PausedUntilMs int64
	// PausedBy is "failures", "retry_after" or "missing_key" while the destination is paused.
	PausedBy string
	// FailingSinceMs is when the first attempt since the last delivery began; 0 if none has failed since. LastFailure
	// is the last failed attempt.
	FailingSinceMs int64
	LastFailure    fsm.Attempt
}

// destination returns nil if this node is not the leader, or has had no event for the destination.
func (w *Worker) destination(id fsm.SourceID) *destination {
	t := w.current.Load()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.destinations[id]
}

// Destination returns what this node knows about a source's destination. If the node is not the leader, or knows nothing,
// it returns a closed breaker and nothing else.
func (w *Worker) Destination(s *fsm.Source) DestinationState {
	state := DestinationState{Breaker: "closed"}
	d := w.destination(s.ID)
	if d == nil {
		return state
	}
	shown := d.show()
	state.InFlight = shown.inFlight
	if shown.source == nil || startsAfresh(shown.source, s) {
		return state
	}
	state.FailingSinceMs, state.LastFailure = shown.failingSinceMs, shown.lastFailure
	nowMs := d.term.outbox.ClusterNowMs()
	if shown.tripped() {
		state.Breaker = "half_open"
	}
	if rest := time.Until(shown.openUntil); rest > 0 {
		state.PausedUntilMs, state.PausedBy = nowMs+rest.Milliseconds(), "failures"
		if shown.tripped() {
			state.Breaker = "open"
		}
	}
	if shown.pausedUntilMs > max(nowMs, state.PausedUntilMs) {
		state.PausedUntilMs, state.PausedBy = shown.pausedUntilMs, "retry_after"
		if shown.lastFailure.Error == failedLocked {
			state.PausedBy = "missing_key"
		}
	}
	return state
}

// Resume ends the present pause of a destination, whatever its cause. It does nothing unless this node is the leader.
func (w *Worker) Resume(id fsm.SourceID) {
	if d := w.destination(id); d != nil {
		d.post(func() { d.breaker.pausedUntilMs, d.breaker.openUntil = 0, time.Time{} })
	}
}

// shownState is a copy of what a destination's loop knows, for other goroutines.
type shownState struct {
	breaker
	source   *fsm.Source
	inFlight int
}

func (d *destination) show() shownState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.shown
}

func (d *destination) publish() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shown = shownState{d.breaker, d.source, d.inFlight}
}

// breakersOpen is the number of destinations whose breaker is not closed.
func (t *term) breakersOpen() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.destinations {
		if shown := d.show(); shown.tripped() {
			n++
		}
	}
	return n
}
