package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// These limits count only calm time: while the cluster, the gateway and the machine were seen to work.
const (
	// saveTime is enough for a client that repeats a save at least once a second.
	saveTime = 3 * time.Second
	// recoveryTime is the "within seconds" of rule 6, and the "soon" of rule 3.
	recoveryTime = 10 * time.Second
)

type violation struct {
	rule  int
	story story // has no key if the violation is that of a process
	what  string
}

// keyRules are the rules by their numbers, without rule 6. Each returns what is wrong with a key, or "".
var keyRules = map[int]func(history, story) string{
	1: beginsWithLease, 2: chargesOnce, 3: freesKey, 4: savesResult, 5: replaysWhole, 7: keepsLease, 8: releasesAfterFailure,
}

func (h history) violations() (found []violation) {
	for _, s := range h.stories {
		for _, rule := range slices.Sorted(maps.Keys(keyRules)) {
			if what := keyRules[rule](h, s); what != "" {
				found = append(found, violation{rule, s, what})
			}
		}
	}
	for _, what := range recovers(h) {
		found = append(found, violation{rule: 6, what: what})
	}
	return found
}

func beginsWithLease(h history, s story) string {
	for _, start := range s.all(reconciling, began) {
		if !h.mayBegin(s, start) {
			return fmt.Sprintf("call %s was %s at %.3f without a live lease", start.call, map[kind]string{
				reconciling: "reconciled", began: "begun",
			}[start.kind], start.at.Seconds())
		}
	}
	return ""
}

// mayBegin takes the latest end that a lease can have had. A process that was stopped while it had the lease is excused, because it
// may have been stopped between its check and the work. One that was stopped before it got the lease is not.
func (h history) mayBegin(s story, start event) bool {
	return slices.ContainsFunc(s.leasesOf(start), func(l event) bool {
		gone := slices.ContainsFunc(s.all(released), func(r event) bool { return r.fence == l.fence && r.at < start.at })
		return l.at <= start.at && !gone && (start.at <= l.at+l.lease || h.stoppedDuring(l, start.at))
	})
}

// stoppedDuring reports whether the holder was stopped while it had this lease, and before a moment.
func (h history) stoppedDuring(l event, before moment) bool {
	return slices.ContainsFunc(h.spans.of(l.process).named(paused, stalled), func(stop span) bool {
		had := stop.from >= l.at || stop.name == stalled && stop.to >= l.at // the start of a stall is not known exactly
		return had && stop.from <= min(l.at+l.lease, before)
	})
}

// leasesOf returns the grants and renewals of the lock under which the work ran.
func (s story) leasesOf(work event) []event {
	return slices.DeleteFunc(s.all(granted, renewed), func(l event) bool {
		return l.process != work.process || work.fence != 0 && l.fence != work.fence
	})
}

// protectedUntil returns the earliest end that the work's lease can have had, if the client had not shortened it.
func (s story) protectedUntil(work event) (end moment) {
	for _, l := range s.leasesOf(work) {
		end = max(end, l.asked+l.lease)
	}
	return end
}

func chargesOnce(h history, s story) string {
	charges := s.all(charged)
	// No client can stop a bank call that outlives the lease under which it began, and reconcile cannot see it.
	blamed := slices.DeleteFunc(slices.Clone(charges), func(charge event) bool {
		return !s.atMostOnce && slices.ContainsFunc(s.all(began), func(start event) bool {
			return start.call == charge.call && h.mayBegin(s, start) && charge.at > s.protectedUntil(start)
		})
	})
	if len(blamed) > 1 && !s.repeatable {
		return fmt.Sprintf("the order was charged %d times", len(charges))
	}
	for _, result := range s.all(returned) {
		if !slices.ContainsFunc(charges, func(charge event) bool { return charge.call == result.detail }) {
			return fmt.Sprintf("call %s returned the receipt %q, which the ledger lacks", result.call, result.detail)
		}
		if first := s.all(returned)[0]; result.detail != first.detail {
			return fmt.Sprintf("the calls %s and %s returned different receipts", first.call, result.call)
		}
	}
	if !s.atMostOnce && !s.has(returned) {
		return fmt.Sprintf("no retry got a receipt, and the order was charged %d times", len(charges))
	}
	return ""
}

// freesKey needs no limit of time: the judge reads the final records until they are free, for recoveryTime.
func freesKey(h history, s story) string {
	if !s.atMostOnce || s.state == "absent" || s.has(charged) { // with reconcile, a lapsed lock is free
		return ""
	}
	for _, e := range s.all(called) {
		if h.killedAfter(e.process, e.at) != forever {
			return ""
		}
	}
	for _, start := range s.all(began) {
		if !s.releases(s.lockOf(start)) { // a client may keep the doubt after work that failed, but not once it has decided on a release
			return ""
		}
	}
	for _, l := range s.all(granted) {
		if s.proxied && h.stoppedDuring(l, h.end) && !s.releases(l.fence) { // it may have dialled, and cannot know that nothing arrived
			return ""
		}
	}
	if s.has(began) {
		return "the client decided on a release, but the record stays " + s.state
	}
	return "no work began, but the record stays " + s.state
}

// lockOf returns the fence of the work's lock. A handler does not report it, so it is that of the last grant.
func (s story) lockOf(work event) (fence uint64) {
	for _, l := range s.leasesOf(work) {
		if l.kind == granted && l.at <= work.at {
			fence = l.fence
		}
	}
	return fence
}

func (s story) releases(fence uint64) bool {
	return slices.ContainsFunc(s.all(releasing), func(r event) bool { return r.fence == fence })
}

// killedAfter returns when a process that lived at a moment was killed, or forever.
func (h history) killedAfter(process string, at moment) moment {
	first := forever
	for _, kill := range h.spans.of(process).named(killed) {
		if kill.to >= at {
			first = min(first, kill.from)
		}
	}
	return first
}

func savesResult(h history, s story) string {
	for _, result := range s.unsaved() {
		until := min(s.protectedUntil(result), h.killedAfter(result.process, result.at), h.end)
		if calm, _ := h.spans.of(result.process).without(lagging).calm(result.at, until); calm >= saveTime {
			return fmt.Sprintf("the result of call %s was not saved, although its lease had %.1f calm seconds", result.call, calm.Seconds())
		}
	}
	return ""
}

// unsaved returns the results on which the cluster has given no verdict. The final record cannot tell, since reconcile also saves.
func (s story) unsaved() []event {
	return slices.DeleteFunc(s.all(finished), func(result event) bool {
		return s.atMostOnce && s.state == "completed" || slices.ContainsFunc(s.all(saved, superseded), func(save event) bool {
			return save.process == result.process && (result.fence == 0 || save.fence == result.fence)
		})
	})
}

func replaysWhole(_ history, s story) string {
	if s.mustKeep && s.has(cut) {
		return "the service was cut off in its response"
	}
	for _, e := range s.all(replayed) {
		switch got := e.reply; {
		case got.status != s.whole.status || got.name != s.whole.name:
			return fmt.Sprintf("a replay has status %d and the header %s, not %d and %s", got.status, got.name, s.whole.status, s.whole.name)
		case got.omitted && s.mustKeep:
			return "a replay omits a body that was whole and within the limit"
		case !got.omitted && got.body != s.whole.body:
			return fmt.Sprintf("a replay passes %s off as the whole body of %s", got.body, s.whole.body)
		}
	}
	return ""
}

func recovers(h history) (wrong []string) {
	for _, r := range h.spans.named(recovering) {
		if calm := h.spans.calmIn(r, h.end); calm > recoveryTime {
			wrong = append(wrong, fmt.Sprintf("process %s had not recovered %.1f calm seconds after %.3f; its last faults: %v",
				r.process, calm.Seconds(), r.from.Seconds(),
				h.spans.of(r.process).without(recovering).without(lagging).between(r.from-time.Second, r.to)))
		}
	}
	for _, l := range h.loads {
		// A call may have a request at each address, a probe and a renewal. It may try each address ten times a second.
		// The constant is for idle connections and background reports, which outlast their calls.
		if l.connections > 64+4*l.calls || l.dialsPerSecond > 40+20*l.calls {
			wrong = append(wrong, fmt.Sprintf("process %s had %d connections, and dialled %d times in a second, for at most %d calls at once",
				l.process, l.connections, l.dialsPerSecond, l.calls))
		}
	}
	return wrong
}

// calmIn returns the calm time that a recovery has had until a moment.
func (all spans) calmIn(recovery span, until moment) time.Duration {
	_, sum := all.of(recovery.process).without(recovering).calm(recovery.from, min(recovery.to, until))
	return sum
}
