package fsm

import "github.com/syllecta/syllecta/fsm/internal/tree"

// stuckAfter is the number of failures after which an event is stuck. With the default schedule, that takes five to six minutes,
// which is longer than a restart of the destination.
const stuckAfter = 3

// Stuck reports whether an event is queued, and has failed at least three times. Bringing its next attempt forward does not
// change that. A replayed dead letter is stuck once it has failed again.
func (e *Event) Stuck() bool {
	if e.Status != EventQueued || len(e.Kept) == 0 || e.Temporary() {
		return false
	}
	failedSinceReplay := e.Kept[len(e.Kept)-1].Replay == e.Replay
	// All attempts have failed, except possibly the last one before each replay.
	failedOften := e.ScheduleAttempts >= stuckAfter || e.Attempts >= e.Replays+stuckAfter
	return failedSinceReplay && failedOften
}

// TakeStuckChanges returns the sources whose stuck events have changed since the last call. It changes no replicated state. It
// may run concurrently with reads, but two calls of it must not overlap.
func (m *Machine) TakeStuckChanges() (ids []SourceID) {
	changed := tree.Of(m.events.stuckChanges)
	changed.Ascend(func(id SourceID) bool {
		ids = append(ids, id)
		return true
	})
	changed.Clear(true)
	return ids
}
