package gatewayapi

import (
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// Only the leader knows which destinations are paused. So a request calls the functions in this file only after a successful
// read or write has shown that this node is the leader.

// pausedUntilMs returns when a destination's pause ends, as a wall-clock time in Unix milliseconds. It also returns the
// cause of the pause. The time is 0 if the destination is not paused.
func (req *request) pausedUntilMs(id fsm.SourceID) (dateMs int64, by string) {
	dir := req.Node().Directory()
	s := dir.SourceByID(id)
	if s == nil {
		return 0, ""
	}
	state := req.api.Destination(s)
	if state.PausedUntilMs == 0 {
		return 0, ""
	}
	return dir.WallMs(state.PausedUntilMs), state.PausedBy
}

// waitsForPause reports whether an event is due, and only its destination's pause holds it back.
func (req *request) waitsForPause(e *fsm.Event) bool {
	dir := req.Node().Directory()
	if e.StatusIn(dir) != fsm.EventQueued || dir.WallMs(e.NextAtMs) > req.ClusterMs() {
		return false
	}
	untilMs, _ := req.pausedUntilMs(e.Source)
	return untilMs != 0
}

// eventWithPause is like eventOf, but for a queued event it also shows whether the destination is paused. If the pause ends
// after the next attempt is due, the end of the pause is shown as the time of the next attempt.
func (req *request) eventWithPause(e *fsm.Event) types.Event {
	out := eventOf(e, req.Node().Directory())
	if out.Status != fsm.EventQueued.String() {
		return out
	}
	untilMs, by := req.pausedUntilMs(e.Source)
	out.PausedBy = by
	if untilMs > out.NextAttemptAt.UnixMilli() {
		out.NextAttemptAt = types.TimeOf(untilMs)
	}
	return out
}

// destinationSet holds the destinations to which replayed events are sent. If one of them is paused, replaying the events
// ends its pause.
type destinationSet map[fsm.SourceID]bool

// add adds the destinations that get an event when it is replayed.
func (set destinationSet) add(e *fsm.Event, dir *fsm.Directory, refused []fsm.FilterID) {
	if !e.Unmatched() {
		set[e.Source] = true
		return
	}
	if source := dir.SourceByID(e.Source); source != nil {
		for _, s := range dir.Takers(source, e.Kind(), refused) {
			set[s.ID] = true
		}
	}
}

// resume ends the pauses of the destinations in set.
func (req *request) resume(set destinationSet) {
	for id := range set {
		req.api.Resume(id)
	}
}
