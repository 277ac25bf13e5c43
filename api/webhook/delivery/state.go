package delivery

import (
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// failedLocked is the error text for an attempt that was not made because the node lacks the key to decrypt the payload.
// Such an attempt is not recorded in the Raft log.
const failedLocked = "cannot decrypt the payload"

// DestinationState describes a destination, as the leader's own attempts show it. The state starts afresh with each new
// leader, and when the destination is enabled or gets another URL or other headers.
type DestinationState struct {
	// Breaker is the state of the destination's circuit breaker. It is "closed" until five attempts in a row have failed. It
	// is then "open" while retries are paused, and "half_open" after the pause, until an attempt shows whether the
	// destination works again.
	Breaker string
	// InFlight is the number of attempts in flight.
	InFlight int
	// PausedUntilMs is when the pause ends, on the cluster clock. It is 0 if the destination is not paused.
	PausedUntilMs int64
	// PausedBy is "failures", "retry_after" or "missing_key" while the destination is paused. "failures" pauses only retries.
	PausedBy string
	// HoldsRetries says that failed events wait until an attempt has succeeded. That is so during the pauses after failures,
	// and during the probes between those pauses.
	HoldsRetries bool
	// SucceededAtMs is the start time of the latest successful attempt, or 0.
	SucceededAtMs int64
	// FailingSinceMs is the start time of the first failed attempt after the last successful delivery. It is 0 if no attempt
	// has failed since that delivery. LastFailure is the last failed attempt.
	FailingSinceMs int64
	LastFailure    fsm.Attempt
	// InheritedFailure outlasts a leader. It is a failed attempt of an earlier leader whose event
	// waited for a retry when this leader took office. It is zero once this leader has delivered an event.
	InheritedFailure fsm.Attempt
	// ConnectFailedAtMs is the start time of the last attempt if that attempt could not connect, and otherwise 0. Until a new
	// leader has made an attempt, the last attempt of the stuck events counts.
	ConnectFailedAtMs int64
	// Stuck comes from the stored events, so it outlasts both a leader and a change of the destination.
	Stuck StuckEvents
}

// maxInheritedEvents is how many of a destination's queued events a new leader searches for a failed attempt.
const maxInheritedEvents = 32

// earlierFailure returns the oldest failed attempt among the first events of the queue, or a zero attempt. It ignores attempts
// from before the last change of the destination s, which may have repaired it.
func (d *destination) earlierFailure(s *fsm.Source) (oldest fsm.Attempt) {
	searched := 0
	visit := func(e *fsm.Event) bool {
		if len(e.Kept) > 0 {
			last := e.Kept[len(e.Kept)-1]
			// The event is still queued, so its last attempt has failed, unless the event was replayed afterwards.
			failed := last.Replay == e.Replay
			isOldest := oldest.StartedAtMs == 0 || last.StartedAtMs < oldest.StartedAtMs
			if failed && isOldest && last.StartedAtMs >= s.UpdatedAtMs {
				oldest = last
			}
		}
		searched++
		return searched < maxInheritedEvents
	}
	d.read(func(log fsm.DueLog) { log.Scan(fsm.DuePosition{}, visit) })
	return oldest
}

// destination returns the destination with that id. It returns nil if this node is not the leader, or has had no event for
// the destination.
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
	state.Stuck = d.term.stuck.of(s.ID)
	if shown.source == nil || startsAfresh(shown.source, s) {
		return state
	}
	state.SucceededAtMs = shown.succeededAtMs
	state.FailingSinceMs = shown.failingSinceMs
	state.LastFailure = shown.lastFailure
	state.InheritedFailure = shown.inherited
	state.ConnectFailedAtMs = shown.connectFailedAtMs(state.Stuck)
	state.HoldsRetries = shown.pause > 0
	nowMs := d.term.outbox.ClusterNowMs()
	if shown.tripped() {
		state.Breaker = "half_open"
	}
	if rest := time.Until(shown.openUntil); rest > 0 {
		state.PausedUntilMs = nowMs + rest.Milliseconds()
		state.PausedBy = "failures"
		if shown.tripped() {
			state.Breaker = "open"
		}
	}
	if shown.pausedUntilMs > max(nowMs, state.PausedUntilMs) {
		state.PausedUntilMs = shown.pausedUntilMs
		state.PausedBy = "retry_after"
		if shown.lastFailure.Error == failedLocked {
			state.PausedBy = "missing_key"
		}
	}
	return state
}

// connectFailedAtMs returns the value of [DestinationState.ConnectFailedAtMs].
func (b *breaker) connectFailedAtMs(stuck StuckEvents) int64 {
	if b.connectFailed {
		return b.lastFailure.StartedAtMs
	}
	onlyInherited := b.failingSinceMs == 0 && b.inherited.StartedAtMs != 0
	if onlyInherited && meansNoConnection(stuck.LastFailure.Error) {
		return stuck.LastFailure.StartedAtMs
	}
	return 0
}

// Resume ends the present pause of a destination, whatever its cause. It does nothing unless this node is the leader.
func (w *Worker) Resume(id fsm.SourceID) {
	if d := w.destination(id); d != nil {
		d.post(func() {
			d.breaker.pausedUntilMs = 0
			d.breaker.openUntil = time.Time{}
		})
	}
}

// SendAgain sends some of a destination's due events ahead of all others, although retries pause. The Raft log cannot ask for
// that, because a replay does not change an event that is due already.
func (w *Worker) SendAgain(id fsm.SourceID, events []fsm.EventID) {
	if d := w.destination(id); d != nil {
		d.post(func() {
			d.replayed = append(d.replayed, events[:min(len(events), maxReplayed-len(d.replayed))]...)
			for ; len(d.queue.ready) > 0; d.queue.ready = d.queue.ready[1:] { // a replayed event may be among them
				d.queue.putBack(d.queue.ready[0])
			}
		})
	}
}

// shownState is a copy of the state of a destination's delivery loop, which other goroutines may read.
type shownState struct {
	breaker
	source   *fsm.Source
	inFlight int
}

// show returns the state that the loop has last published.
func (d *destination) show() shownState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.shown
}

// publish copies the loop's state to where the method show reads it. Only the loop may call publish.
func (d *destination) publish() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.shown = shownState{d.breaker, d.source, d.inFlight}
}

// breakersOpen is the number of destinations whose breaker is not closed, without temporary ones.
func (t *term) breakersOpen() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.destinations {
		if shown := d.show(); shown.tripped() && !shown.source.Temporary() {
			n++
		}
	}
	return n
}
