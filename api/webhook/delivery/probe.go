package delivery

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// successorAfterMs is how long all attempts must have failed before an event is tried ahead of its turn.
	successorAfterMs = 20_000
	// successorWithin is how soon after a failed probe a successor may start. It overtakes if an outage ends in that time.
	successorWithin = 6 * time.Second
	// A search reads at most searchWindow events. Beyond the first maxPassed of each, all searches share searchedPerSecond.
	searchWindow, searchedPerSecond = 20_000, 200_000
	// A detour ends after maxDetour events, so that the oldest events get their turn again.
	maxDetour = 256
)

// round is the probes that follow one pause: the oldest event and, if that fails or hangs, one other. A failure does not say whether
// the destination is down or cannot handle that event, but the second probe does.
type round struct {
	number        int // since the pauses began
	first, second *fsm.Event
	secondAt      time.Time // from when the second probe may start
	open          int       // the probes that are in flight or not reported yet
	failedAt      time.Time // when the handler failed on the first probe, which allows a successor
}

// beganWith reports whether an event was the first probe of a round, which may be nil.
func (r *round) beganWith(e *fsm.Event) bool { return r != nil && r.first != nil && r.first.ID == e.ID }

// nextProbe returns the event for the next probe, or else how long to wait.
func (d *destination) nextProbe(nowMs int64, now time.Time) (choice, time.Duration) {
	d.queue.putBackWaiting()
	b, r := &d.breaker, d.breaker.round
	lacksSecond := r.first != nil && r.second == nil
	if lacksSecond && !now.Before(r.secondAt) {
		if e := d.chooseOther(nowMs, r); e != nil {
			return choice{event: e, round: r}, 0
		}
		r.failedAt = time.Time{}
		r.secondAt = now.Add(time.Second) // or each new webhook would cause a search
	} else if lacksSecond && r.open > 0 {
		return choice{}, r.secondAt.Sub(now)
	}
	if r.open > 0 || now.Before(b.openUntil) {
		return choice{}, b.openUntil.Sub(now)
	}
	next := &round{number: r.number + 1}
	// Under a rate limit only the first probe succeeds, so the newest events and the oldest take turns at being first.
	oldestWasLast := b.oldestUpAtMs >= b.probeUpAtMs
	if oldestWasLast && b.limited(d.dateMs(nowMs)) {
		if heads, _ := d.search(nowMs); len(heads) > 0 {
			return choice{event: d.beginDetour(heads), round: next}, 0
		}
	}
	d.detour = nil
	c, wait := d.nextInOrder(nowMs, 1)
	c.round = next
	return c, wait
}

// startProbe starts the next pause, too, because a probe may hang. The pauses stay short while some probes succeed.
func (d *destination) startProbe(c choice, nowMs int64, now time.Time) {
	r, b, cooldown := c.round, &d.breaker, d.term.worker.cooldown
	if r == b.round {
		r.second = c.event
		d.otherType = c.event.RawType
	} else {
		r.first = c.event
		// After a hung request both probes start at once. A lucky first probe would leave good events behind those that hang.
		hangsAfter := cooldown / firstPausePart
		if b.lastFailure.StatusCode != 0 || b.lastFailure.LatencyMs < hangsAfter.Milliseconds() {
			r.secondAt = now.Add(hangsAfter)
		}
		b.round = r
		if d.dateMs(nowMs) >= b.probeUpAtMs+recentlyMs {
			b.pause = min(2*b.pause, cooldown)
		}
	}
	r.open++
	b.openUntil = now.Add(b.pause)
}

// chooseOther returns the second probe of a round, or nil. The newest event, the newest untried one and a random one take turns,
// so that events that fail at both ends of the queue do not hide the others. A successor is the last resort.
func (d *destination) chooseOther(nowMs int64, r *round) *fsm.Event {
	untried := func(e *fsm.Event) bool { return e.Attempts == 0 }
	events, successors := d.search(nowMs)
	events = slices.DeleteFunc(events, func(e *fsm.Event) bool { return e.ID == r.first.ID })
	events = prefer(events, func(e *fsm.Event) bool { return e.RawType != d.otherType })
	ordered := orderKey(r.first) != 0
	if ordered && !slices.ContainsFunc(events, untried) {
		if r.open > 0 {
			return nil // a successor may only follow a failure
		}
		if time.Since(r.failedAt) < successorWithin && d.dateMs(nowMs) >= d.breaker.failingSinceMs+successorAfterMs {
			events = append(successors, events...)
		}
	}
	if len(events) == 0 {
		return nil
	}
	if turn := r.number % 3; turn != 0 && !untried(events[len(events)-1]) {
		events = prefer(events, untried)
		if turn == 2 || !untried(events[0]) {
			events = events[:1+rand.IntN(len(events))]
		}
	}
	if ordered { // the next attempt of the first probe decides about its turn, so it must not wait for a detour
		return events[len(events)-1]
	}
	return d.beginDetour(events)
}

// prefer returns the events that match, or all events if none does.
func prefer(events []*fsm.Event, matches func(*fsm.Event) bool) []*fsm.Event {
	if !slices.ContainsFunc(events, matches) {
		return events
	}
	return slices.DeleteFunc(events, func(e *fsm.Event) bool { return !matches(e) })
}

// beginDetour returns the last of the events for a probe. If that succeeds, the events before it follow until one fails.
func (d *destination) beginDetour(events []*fsm.Event) *fsm.Event {
	last := len(events) - 1
	d.detour = slices.Clone(events[max(last-maxDetour, 0):last])
	return events[last]
}

// search returns the due events that may start. heads wait for no other event, and are in the order of their arrival. successors
// wait only for events that have kept their turn.
func (d *destination) search(nowMs int64) (heads, successors []*fsm.Event) {
	passable := make(map[uint64]bool) // for each order key that the search has met
	read := 0
	d.read(func(log fsm.DueLog) {
		log.Scan(d.queue.cursor, func(e *fsm.Event) bool {
			read++
			overBudget := read%maxPassed == 0 && !d.term.searches.AllowN(time.Now(), maxPassed)
			if e.NextAtMs > nowMs || read > searchWindow || overBudget {
				return false
			}
			key := orderKey(e)
			mayPass, met := passable[key]
			switch {
			case !d.queue.free(e):
			case key == 0 || !met:
				heads = append(heads, e)
			case mayPass:
				successors = append(successors, e)
			}
			passable[key] = (mayPass || !met) && e.Attempts > 0
			return true
		})
	})
	slices.SortFunc(heads, func(a, b *fsm.Event) int { return cmp.Compare(a.ID.Seq, b.ID.Seq) })
	return heads, successors
}
