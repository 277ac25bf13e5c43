package delivery

import (
	"math"

	"github.com/syllecta/syllecta/fsm"
)

// One read takes at most readAhead events, and passes at most maxPassed. The loop then turns to its attempts again.
const readAhead, maxPassed = 32, 1_024

// never is a time on the cluster clock, and nowhere a position behind all events.
const never = math.MaxInt64

var nowhere = fsm.DuePosition{AtMs: never}

// queue reads the due events of one destination with a cursor. Each event before the cursor is taken, or waits for its order key.
type queue struct {
	cursor   fsm.DuePosition
	readAtMs int64        // when a read can find more, unless the queue grows before
	ready    []*fsm.Event // taken, and not started
	// taken has the events that are ready, in flight or not reported yet, by Seq. No other attempt starts for them.
	taken map[uint64]takenEvent
	// keys has the order keys whose turn an event has, with the position from which the cursor has passed later ones of the key.
	// The passed events stay on the disk, so a busy key takes no memory. ended are the keys whose next event must be looked up.
	keys  map[uint64]fsm.DuePosition
	ended []uint64
}

// takenEvent is an event as it was read. again is where the cursor has met it since, after a replay or a retry.
type takenEvent struct {
	*fsm.Event
	again fsm.DuePosition
}

// orderKey returns the key whose order the next attempt of an event keeps, or 0. Retries have no order, nor has an event
// that was replayed since its last attempt.
func orderKey(e *fsm.Event) uint64 {
	if n := len(e.Kept); e.ScheduleAttempts > 0 || n > 0 && e.Kept[n-1].Replay != e.Replay {
		return 0
	}
	return e.OrderKey
}

// sameTurn reports whether two readings of an event wait for the same attempt.
func sameTurn(a, b *fsm.Event) bool {
	return a.Status == b.Status && a.NextAtMs == b.NextAtMs && a.Attempts == b.Attempts && a.Replays == b.Replays
}

func earlier(p, q fsm.DuePosition) fsm.DuePosition {
	if q.Before(p) {
		return q
	}
	return p
}

// free reports whether an event is not taken, and no other one has the turn of its key.
func (q *queue) free(e *fsm.Event) bool {
	_, taken := q.taken[e.ID.Seq]
	_, busy := q.keys[orderKey(e)]
	return !taken && !busy
}

// take marks an event as taken, and gives it the turn of its key.
func (q *queue) take(e *fsm.Event) {
	q.taken[e.ID.Seq] = takenEvent{e, nowhere}
	if key := orderKey(e); key != 0 {
		q.keys[key] = nowhere
	}
}

// mayHaveMore reports whether a read can find an event.
func (q *queue) mayHaveMore(nowMs int64) bool { return len(q.ended) > 0 || q.readAtMs <= nowMs }

// read makes the next event of each ended key ready, and then others until most are.
func (q *queue) read(log fsm.DueLog, nowMs int64, most int) {
	for _, key := range q.ended {
		q.readKey(log, key)
	}
	if q.ended = nil; q.readAtMs > nowMs {
		return
	}
	next, passed := fsm.DuePosition{AtMs: nowMs + 1}, 0
	q.readAtMs = never
	log.Scan(q.cursor, func(e *fsm.Event) bool {
		at := e.DuePosition()
		if e.NextAtMs > nowMs || len(q.ready) >= most || passed >= maxPassed {
			next, q.readAtMs = earlier(next, at), e.NextAtMs
			return false
		}
		if e.NextAtMs < log.ClockMs { // the cursor stays before the others, so the next read would pass them again
			passed++
		}
		switch old, taken := q.taken[e.ID.Seq]; {
		case q.free(e):
			q.take(e)
			q.ready = append(q.ready, e)
		case !taken:
			q.keys[e.OrderKey] = earlier(q.keys[e.OrderKey], at)
		case !sameTurn(old.Event, e):
			q.taken[e.ID.Seq] = takenEvent{old.Event, earlier(old.again, at)}
		}
		return true
	})
	// A later entry may queue an event at the machine's clock, so the cursor never passes that.
	q.cursor = earlier(next, fsm.DuePosition{AtMs: log.ClockMs})
}

// readKey gives the turn of a key to the first of its events that the cursor has passed.
func (q *queue) readKey(log fsm.DueLog, key uint64) {
	from := q.keys[key]
	delete(q.keys, key)
	q.readAtMs = 0 // the last read may have passed events of the key that are still ahead of the cursor
	log.Scan(from, func(e *fsm.Event) bool {
		at := e.DuePosition()
		if !at.Before(q.cursor) {
			return false
		}
		if orderKey(e) != key || !q.free(e) {
			return true
		}
		q.take(e)
		q.keys[key], q.ready = fsm.DuePosition{AtMs: at.AtMs, Seq: at.Seq + 1}, append(q.ready, e)
		return false
	})
}

// end passes on the turn of an event's key, because its attempt has ended.
func (q *queue) end(e *fsm.Event) {
	if key := orderKey(e); q.keys[key] == nowhere {
		delete(q.keys, key)
	} else if key != 0 {
		q.ended = append(q.ended, key)
	}
}

// forget lets an event be read again, because the state has the result of its attempt.
func (q *queue) forget(e *fsm.Event) {
	q.rewind(q.taken[e.ID.Seq].again)
	delete(q.taken, e.ID.Seq)
}

// putBack returns an event that has kept its place: no attempt was made, or the attempt was excused.
func (q *queue) putBack(e *fsm.Event) {
	q.forget(e)
	q.rewind(e.DuePosition())
	q.dropKey(orderKey(e))
}

// putBackWaiting returns all events that have not started, so that a probe can take them.
func (q *queue) putBackWaiting() {
	for _, e := range q.ready {
		q.putBack(e)
	}
	for _, key := range q.ended {
		q.dropKey(key)
	}
	q.ready, q.ended = nil, nil
}

func (q *queue) dropKey(key uint64) {
	if from, ok := q.keys[key]; ok {
		q.rewind(from)
		delete(q.keys, key)
	}
}

func (q *queue) rewind(to fsm.DuePosition) {
	if to != nowhere {
		q.cursor, q.readAtMs = earlier(q.cursor, to), 0
	}
}
