package delivery

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// While a destination fails, its deliveries pause. A probe is an attempt after a pause, which shows whether the
	// destination works again.
	//
	// Events with the same order key normally get their first attempts in the order of arrival, so an earlier event blocks
	// the later ones. A blocked event is called a successor if all the events that block it have already had a failed
	// attempt.
	//
	// successorAfterMs is how long the destination must have failed every attempt before a successor is used as a probe.
	successorAfterMs = 20_000
	// successorWithin is how soon after a failed probe the attempt for a successor must start. If an outage ends between
	// these two attempts, the successor is delivered before the failed event, out of order.
	successorWithin = 6 * time.Second
	// searchWindow limits how many events one search for probes reads.
	searchWindow = 20_000
	// searchedPerSecond limits how many events all searches together read in a second. Each search may read its first
	// maxPassed events regardless of this limit.
	searchedPerSecond = 200_000
	// A detour is a list of events that are sent ahead of the oldest events after a successful probe; see beginDetour.
	// maxDetour limits its length, so that the oldest events soon get attempts again.
	maxDetour = 256
)

// round holds the probes that follow one pause. The first probe normally sends the oldest event. If that probe fails or
// hangs, a second probe sends another event. One failure does not show whether the destination is down or just cannot handle
// the first event, but the second probe does.
type round struct {
	number        int // counts the rounds since the pauses began
	first, second *fsm.Event
	secondAt      time.Time // the earliest start of the second probe
	open          int       // counts the probes that are in flight, or whose outcome is not committed yet
	// failedAt is when a probe reached the destination and failed. A successor may be sent up to successorWithin after that
	// time.
	failedAt time.Time
}

// beganWith reports whether an event was the first probe of the round. r may be nil.
func (r *round) beganWith(e *fsm.Event) bool { return r != nil && r.first != nil && r.first.ID == e.ID }

// nextProbe returns the event for the next probe, or else how long to wait.
func (d *destination) nextProbe(nowMs int64, now time.Time) (choice, time.Duration) {
	d.queue.putBackWaiting()
	b := &d.breaker
	r := d.breaker.round
	lacksSecond := r.first != nil && r.second == nil
	if lacksSecond && !now.Before(r.secondAt) {
		if e := d.chooseOther(nowMs, r); e != nil {
			return choice{event: e, round: r}, 0
		}
		r.failedAt = time.Time{}
		r.secondAt = now.Add(time.Second) // without this delay, each new webhook would cause a search
	} else if lacksSecond && r.open > 0 {
		return choice{}, r.secondAt.Sub(now)
	}
	if r.open > 0 || now.Before(b.openUntil) {
		return choice{}, b.openUntil.Sub(now)
	}

	next := &round{number: r.number + 1}
	// If the destination enforces a rate limit, only the first probe of a round succeeds. If that probe always sent the
	// oldest event, new events would have to wait for the whole backlog. So the first probe alternates between the newest
	// and the oldest event.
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

// startProbe records the start of a probe. The next pause is counted from the start of the probe rather than from its end,
// because a probe may hang. Each new round doubles the pause, unless a probe has succeeded recently.
func (d *destination) startProbe(c choice, nowMs int64, now time.Time) {
	r := c.round
	b := &d.breaker
	cooldown := d.term.worker.cooldown
	if r == b.round {
		r.second = c.event
		d.otherType = c.event.RawType
	} else {
		r.first = c.event
		// The second probe normally starts after a delay. But if the last failure was a request that hung, both probes start
		// at once. With the delay, a first probe that happens to succeed would end the round before the second probe starts.
		// Good events would then keep waiting behind events that hang.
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

// chooseOther returns the event for the second probe of a round, or nil. From round to round, it rotates between the newest
// event, the newest event that has had no attempt, and a random event. So it finds an event that the destination accepts,
// even if the events at both ends of the queue fail. A successor (see successorAfterMs) is the last resort.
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
		justFailed := time.Since(r.failedAt) < successorWithin
		if justFailed && d.dateMs(nowMs) >= d.breaker.failingSinceMs+successorAfterMs {
			events = append(successors, events...)
		}
	}
	if len(events) == 0 {
		return nil
	}

	// The last of the events becomes the probe.
	if turn := r.number % 3; turn != 0 && !untried(events[len(events)-1]) {
		events = prefer(events, untried)
		if turn == 2 || !untried(events[0]) {
			events = events[:1+rand.IntN(len(events))]
		}
	}
	// If r.first has an order key, no detour is begun, because a detour would delay the next attempt for r.first. That
	// attempt decides whether r.first keeps blocking the later events of its order key.
	if ordered {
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

// beginDetour returns the last of the given events, to be sent as a probe, and saves the events before it as a detour. If
// the probe succeeds, the events of the detour are sent in reverse order, until one of them fails. They go ahead of the
// oldest events in the queue.
func (d *destination) beginDetour(events []*fsm.Event) *fsm.Event {
	last := len(events) - 1
	d.detour = slices.Clone(events[max(last-maxDetour, 0):last])
	return events[last]
}

// search returns the due events that could serve as probes. The events in heads wait for no other event, and are sorted by
// arrival. The events in successors wait only for earlier events of their order key that have failed, but are still ahead of
// them in the order.
func (d *destination) search(nowMs int64) (heads, successors []*fsm.Event) {
	// passable has each order key that the search has met. The value is true if all the key's events so far have had an
	// attempt.
	passable := make(map[uint64]bool)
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
