package gatewayapi

import (
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// Only the leader knows the pauses of the destinations. All requests that use this file have been served by the leader before.

// pausedUntilMs returns the date at which a destination's pause ends, and its cause. It returns 0 without a pause.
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

// eventWithPause is eventOf, and also says if the event's destination is paused.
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

// destinationSet has the destinations whose pauses a replay ends.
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

func (req *request) resume(set destinationSet) {
	for id := range set {
		req.api.Resume(id)
	}
}
