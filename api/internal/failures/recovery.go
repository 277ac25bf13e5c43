package failures

import (
	"slices"
	"time"
)

// This file ends the warning soon after an incident. The window alone would keep it up for five more minutes, and the
// alert would page somebody about a cluster that works.
//
// A lack of failures is no proof of recovery, because a broken route may get one request every few minutes. So an incident
// ends only if requests succeed again, or if its cause is known to be gone.

// recoveryTime is how long the node must have worked again. It leaves half a minute for the checks and for a scrape, so that
// no alert begins more than a minute after an incident.
const recoveryTime = 30 * time.Second

// course is how an incident has developed. An incident lasts while most requests in the window have failed.
type course int

const (
	ongoing course = iota
	recovered
	// relapsed is final, so that a route that keeps failing, with short breaks, still raises the alert.
	relapsed
)

func (h *history) updateCourse() {
	switch {
	case !h.mostFailed():
		h.course = ongoing
	case h.course == ongoing && h.lately(func(n *counts) bool { return !n.mostFailed() }):
		h.course = recovered
	case h.course == recovered && h.lately((*counts).mostFailed):
		h.course = relapsed
	}
}

// lately reports whether a condition holds for each of the latest periods, over at least recoveryTime.
func (h *history) lately(holds func(*counts) bool) bool {
	latest := h.periods[len(h.periods)-1].start
	for _, p := range slices.Backward(h.periods) {
		if !holds(&p.counts) {
			return false
		}
		if latest.Sub(p.start) >= recoveryTime {
			return true
		}
	}
	return false
}

// isFailing reports whether an incident is under way. After a recovery, only the latest period counts.
func (h *history) isFailing() bool {
	if h.course == recovered {
		return h.periods[len(h.periods)-1].mostFailed()
	}
	return h.mostFailed()
}

// outage is a time in which the node had no leader. It is zero if there is none to forget.
type outage struct{ from, to time.Time }

// covers reports whether the outage may have caused the failures of a period. Requests fail a little before the node misses
// its leader, and those in flight may still fail after it is back.
func (o outage) covers(p periodCounts) bool {
	return p.start.After(o.from.Add(-2*period)) && p.start.Before(o.to.Add(period))
}

// NoteNoLeader notes that the node has no leader now. Call it before Sample.
func (w *Watch) NoteNoLeader(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outage.from.IsZero() {
		w.outage.from = now
	}
	w.outage.to = now
}

// forgetOutage drops the requests of an outage that is over. Successes cannot end that incident: clients try all nodes during
// an outage, and afterwards send a follower nothing. The caller holds w.mu.
func (w *Watch) forgetOutage(now time.Time) {
	if w.outage.to.IsZero() || now.Sub(w.outage.to).Abs() < recoveryTime {
		return
	}
	for _, r := range w.routes {
		for _, h := range r.histories {
			h.periods = slices.DeleteFunc(h.periods, w.outage.covers)
		}
	}
	w.outage = outage{}
}

// ForgetOverdue ends the incidents that slow commits have caused. Call it before Sample, while commits are known to be fast.
// Successes on the same route may never come, because clients batch, renew and release mostly while the cluster is slow.
func (w *Watch) ForgetOverdue(now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	mostlyOverdue := func(p periodCounts) bool { return p.mostFailed() && p.origin() == Overdue }
	for _, r := range w.routes {
		for _, h := range r.histories {
			if now.Sub(h.lastFailure) >= recoveryTime {
				h.periods = slices.DeleteFunc(h.periods, mostlyOverdue)
			}
		}
	}
}
