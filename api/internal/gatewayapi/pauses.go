package gatewayapi

import (
	"cmp"
	"slices"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// Only the leader knows which destinations are paused. So a request calls the functions in this file only after a successful
// read or write has shown that this node is the leader.

// pausedByFailures is the cause of a pause that holds only retries.
const pausedByFailures = "failures"

// pauseOf returns the cause of a destination's pause, or "" if it has none. It also returns when the pause ends, as a wall-clock
// time in Unix milliseconds. That time is 0 while a probe tests whether the destination works again.
func (req *request) pauseOf(id fsm.SourceID) (by string, untilMs int64) {
	dir := req.Node().Directory()
	s := dir.SourceByID(id)
	if s == nil {
		return "", 0
	}
	switch state := req.api.Destination(s); {
	case state.PausedUntilMs != 0:
		return state.PausedBy, dir.WallMs(state.PausedUntilMs)
	case state.HoldsRetries:
		return pausedByFailures, 0
	}
	return "", 0
}

// waitsForPause reports whether an event is due while its destination pauses.
func (req *request) waitsForPause(e *fsm.Event) bool {
	dir := req.Node().Directory()
	if e.StatusIn(dir) != fsm.EventQueued || dir.WallMs(e.NextAtMs) > req.ClusterMs() {
		return false
	}
	by, _ := req.pauseOf(e.Source)
	return by != ""
}

// eventWithPause is like eventOf, but for a queued event it also shows whether the destination is paused. If the pause holds the
// event beyond its due time, the end of the pause is shown as the time of the next attempt.
func (req *request) eventWithPause(e *fsm.Event) types.Event {
	dir := req.Node().Directory()
	out := eventOf(e, dir)
	if out.Status != fsm.EventQueued.String() {
		return out
	}
	by, untilMs := req.pauseOf(e.Source)
	out.PausedBy = by
	goesOn := by == pausedByFailures && !e.WaitsForRetry(dir)
	if !goesOn && untilMs > out.NextAttemptAt.UnixMilli() {
		out.NextAttemptAt = types.TimeOf(untilMs)
	}
	return out
}

// destinationSet holds the destinations to which replayed events are sent. If one of them is paused, replaying the events
// ends its pause. Each destination has the events that go ahead of its others.
type destinationSet map[fsm.SourceID][]fsm.EventID

// add adds the destinations that get an event when it is replayed.
func (set destinationSet) add(e *fsm.Event, dir *fsm.Directory, refused []fsm.FilterID) {
	if !e.Unmatched() {
		set.include(e.Source)
		return
	}
	if source := dir.SourceByID(e.Source); source != nil {
		for _, s := range dir.Takers(source, e.Kind(), refused) {
			set.include(s.ID)
		}
	}
}

// include adds a destination, with any events that go ahead of its others.
func (set destinationSet) include(id fsm.SourceID, ahead ...fsm.EventID) {
	set[id] = append(set[id], ahead...)
}

// resume ends the pauses of the destinations in set.
func (req *request) resume(set destinationSet) {
	for id, ahead := range set {
		if len(ahead) > 0 {
			slices.SortFunc(ahead, func(a, b fsm.EventID) int { return cmp.Compare(a.Seq, b.Seq) })
			req.api.SendAgain(id, ahead)
		}
		req.api.Resume(id)
	}
}
