package judge

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// The rule numbers in this file refer to the numbered rules of docs/reference/idempotency.md.
//
// These limits count only calm time, which is the time during which the cluster, the gateway and the machine were seen to
// work.
const (
	// saveTime is enough for a client that repeats a save at least once a second.
	saveTime = 3 * time.Second
	// recoveryTime is the limit for what rule 6 calls "within seconds", and for what rule 3 calls "soon".
	recoveryTime = 10 * time.Second
)

type violation struct {
	rule  int
	story story // has no key if the violation concerns a process, not a key
	what  string
}

// check returns a description of a violation in the story of one key, or "" if there is none.
type check func(history, story) string

// keyRules maps the number of a rule to its check. Rule 6 is missing here because it concerns processes: the function recovers
// checks it.
var keyRules = map[int]check{
	1:  beginsWithLease,
	2:  allOf(chargesOnce, claimsProtection, remembersTakeover),
	3:  freesKey,
	4:  savesResult,
	5:  replaysWhole,
	7:  keepsLease,
	8:  allOf(releasesAfterFailure, neverGuesses, announcesAttempt),
	9:  allOf(getsPaid, secondCallSucceeds, recognizesRetry),
	10: sparesReplacedCard,
	11: booksCharge,
}

// allOf returns a check that reports the first violation that one of the checks finds.
func allOf(checks ...check) check {
	return func(h history, s story) string {
		for _, c := range checks {
			if what := c(h, s); what != "" {
				return what
			}
		}
		return ""
	}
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

// beginsWithLease checks rule 1: a client begins the work, or its reconcile function, only while it has a live lease.
func beginsWithLease(h history, s story) string {
	verbs := map[kind]string{reconciling: "reconciled", began: "begun"}
	for _, start := range s.all(reconciling, began) {
		if !h.mayBegin(s, start) {
			return fmt.Sprintf("call %s was %s at %.3f without a live lease", start.call, verbs[start.kind], start.at.Seconds())
		}
	}
	return ""
}

// mayBegin reports whether the work had a live lease when it began. The exact end of a lease is not known, so mayBegin assumes
// the latest possible end.
//
// A process that was paused or stalled while it held the lease is excused, because that may have happened between its check
// of the lease and the work. A process that was paused before it got the lease is not excused.
func (h history) mayBegin(s story, start event) bool {
	return slices.ContainsFunc(s.leasesOf(start), func(l event) bool {
		gone := slices.ContainsFunc(s.all(released), func(r event) bool { return r.fence == l.fence && r.at < start.at })
		if l.at > start.at || gone {
			return false
		}
		return start.at <= l.at+l.lease || h.stoppedDuring(l, start.at)
	})
}

// stoppedDuring reports whether the holder was paused or stalled while it held the lease l. It ignores a pause or stall that
// began after the moment `before`.
func (h history) stoppedDuring(l event, before moment) bool {
	return slices.ContainsFunc(h.spans.of(l.process).named(paused, stalled), func(stop span) bool {
		if stop.from > min(l.at+l.lease, before) {
			return false
		}
		if stop.from >= l.at {
			return true
		}
		// The start of a stall is not known exactly, so it is enough that the stall reaches into the lease.
		return stop.name == stalled && stop.to >= l.at
	})
}

// leasesOf returns the grants and renewals of the lock under which the work ran.
func (s story) leasesOf(work event) []event {
	return slices.DeleteFunc(s.all(granted, renewed), func(l event) bool {
		otherLock := work.fence != 0 && l.fence != work.fence
		return l.process != work.process || otherLock
	})
}

// protectedUntil returns the earliest moment at which the work's lease can have ended. It disregards that the client may
// have shortened the lease.
func (s story) protectedUntil(work event) (end moment) {
	for _, l := range s.leasesOf(work) {
		end = max(end, l.asked+l.lease)
	}
	return end
}

// chargesOnce checks rule 2: an order is charged once, and every call that returns gets the receipt of the same charge.
func chargesOnce(h history, s story) string {
	charges := s.all(charged)
	// A charge does not count against the client if the call to the bank began under a lease, and was still running when
	// that lease ended. No client can stop such a call, and the next holder's reconcile function cannot see its charge yet.
	// But if that function checks the time, the client is to blame if it began the work later than the cluster was told.
	blamed := slices.DeleteFunc(slices.Clone(charges), func(charge event) bool {
		return !s.atMostOnce && !s.hasBankKey && slices.ContainsFunc(s.all(began), func(start event) bool {
			if start.call != charge.call || s.checksTime && h.beganLate(s, start) {
				return false
			}
			return h.mayBegin(s, start) && charge.at > s.protectedUntil(start)
		})
	})
	if len(blamed) > 1 && !s.repeatable {
		return fmt.Sprintf("the order was charged %d times", len(charges))
	}
	for _, start := range s.all(began) {
		// The second charge needs a click in a window of under a second, which another fault can close.
		if s.checksTime && h.beganLate(s, start) {
			return fmt.Sprintf("call %s began too long after the time that the next holder saw, so it could be charged twice", start.call)
		}
	}
	for _, result := range s.all(returned) {
		if !slices.ContainsFunc(charges, func(charge event) bool { return charge.call == result.detail }) {
			return fmt.Sprintf("call %s returned the receipt %q, which the ledger lacks", result.call, result.detail)
		}
		if first := s.all(returned)[0]; result.detail != first.detail {
			return fmt.Sprintf("the calls %s and %s returned different receipts", first.call, result.call)
		}
	}
	isRetried := !s.atMostOnce && !s.leaves
	if isRetried && !s.has(returned) {
		return fmt.Sprintf("no retry got a receipt, and the order was charged %d times", len(charges))
	}
	return ""
}

// claimsProtection checks what rule 2 relies on: each claim tells the cluster the order's option, and no other. A claim with
// reconcile that nobody asked for would take over a blocked key. The fingerprint is the caller's, without a suffix.
func claimsProtection(_ history, s story) string {
	for _, grant := range s.all(granted) {
		if grant.protection != s.protection {
			return fmt.Sprintf("the claim for fence %d had the protection %q, not %q", grant.fence, grant.protection, s.protection)
		}
		if strings.Contains(grant.fingerprint, "#") {
			return fmt.Sprintf("the claim for fence %d had a suffix in its fingerprint %q", grant.fence, grant.fingerprint)
		}
	}
	return ""
}

// getsPaid checks rule 9: after the last fault, a customer who keeps trying gets a receipt in time.
func getsPaid(h history, s story) string {
	for _, start := range s.all(insists) {
		end := h.end
		if receipts := s.all(returned); len(receipts) > 0 {
			end = receipts[0].at
		}
		if _, calm := h.spans.calm(start.at, end); calm > s.paidWithin {
			return fmt.Sprintf("the customer tried for %.1f calm seconds without a receipt; the limit is %s", calm.Seconds(), s.paidWithin)
		}
	}
	return ""
}

// freesKey checks rule 3: a key does not stay locked if no work began, or if the client decided to release it. It needs no
// time limit of its own, because the checker waits up to recoveryTime for the final records to become free.
func freesKey(h history, s story) string {
	// Only an at-most-once order can stay blocked. For other orders, the next call takes over a lock whose lease has
	// expired, so such a lock counts as free.
	if !s.atMostOnce || s.state == "absent" || s.has(charged) {
		return ""
	}
	for _, e := range s.all(called) {
		if h.killedAfter(e.process, e.at) != forever {
			return ""
		}
	}
	for _, start := range s.all(began) {
		// After work that failed ambiguously, a client may keep the lock. Once it has sent a release, the key must become
		// free.
		if !s.releases(s.lockOf(start)) {
			return ""
		}
	}
	for _, l := range s.all(granted) {
		// If the program under test is the proxy, it may have been paused or stalled after it dialled the service behind it.
		// It then cannot know whether the request arrived, and may keep the lock.
		if s.proxied && h.stoppedDuring(l, h.end) && !s.releases(l.fence) {
			return ""
		}
	}
	if s.has(began) {
		return "the client decided on a release, but the record stays " + s.state
	}
	return "no work began, but the record stays " + s.state
}

// lockOf returns the fence of the work's lock. A handler does not report its fence, so lockOf takes the highest one that was granted
// before the work. A response with a lower fence may arrive later, but that lock has already ended.
func (s story) lockOf(work event) (fence uint64) {
	for _, l := range s.leasesOf(work) {
		if l.kind == granted && l.at <= work.at {
			fence = max(fence, l.fence)
		}
	}
	return fence
}

func (s story) releases(fence uint64) bool {
	return slices.ContainsFunc(s.all(releasing), func(r event) bool { return r.fence == fence })
}

// killedAfter returns when the process that was running at the given moment was killed, or forever if it was not killed.
func (h history) killedAfter(process string, at moment) moment {
	first := forever
	for _, kill := range h.spans.of(process).named(killed) {
		if kill.to >= at {
			first = min(first, kill.from)
		}
	}
	return first
}

// savesResult checks rule 4: a client must save a finished result if the rest of its lease includes an unbroken calm period
// of at least saveTime.
func savesResult(h history, s story) string {
	for _, result := range s.unsaved() {
		until := min(s.protectedUntil(result), h.killedAfter(result.process, result.at), h.end)
		calm, _ := h.spans.of(result.process).without(lagging).calm(result.at, until)
		if calm >= saveTime {
			return fmt.Sprintf("the result of call %s was not saved, although its lease had %.1f calm seconds",
				result.call, calm.Seconds())
		}
	}
	return ""
}

// unsaved returns the finished results for which the cluster has neither accepted nor refused a save. If the record is
// completed at the end of the test, that proves a save only for an at-most-once order. For other orders, the reconcile
// function may have saved the result instead.
func (s story) unsaved() []event {
	return slices.DeleteFunc(s.all(finished), func(result event) bool {
		if s.atMostOnce && s.state == "completed" {
			return true
		}
		return slices.ContainsFunc(s.all(saved, superseded), func(save event) bool {
			return save.process == result.process && (result.fence == 0 || save.fence == result.fence)
		})
	})
}

// replaysWhole checks rule 5: a replay equals the handler's whole response. Only if that response is too large, the retry gets
// the problem value_not_kept instead. That problem says that the work is done, so it must not stand for a broken response.
func replaysWhole(_ history, s story) string {
	if s.mustFinish && s.has(cut) {
		return "the service was cut off in its response"
	}
	for _, e := range s.all(replayed) {
		switch got := e.reply; {
		case !got.omitted && got != s.whole:
			return fmt.Sprintf("a replay passes %+v off as the whole response %+v", got, s.whole)
		case got.omitted && !s.isTooLarge:
			return "a replay omits a body that was within the limit, or was never complete"
		case got.omitted && !got.isValueNotKept():
			return fmt.Sprintf("a replay without the body is %+v, not a 500 with value_not_kept and without the saved headers", got)
		}
	}
	return ""
}

func (r reply) isValueNotKept() bool {
	return r.status == http.StatusInternalServerError && r.code == "value_not_kept" && r.name == `""`
}

// recovers checks rule 6: a process works again within recoveryTime, and does not flood the gateway with connections.
func recovers(h history) (wrong []string) {
	for _, r := range h.spans.named(recovering) {
		if calm := h.spans.calmIn(r, h.end); calm > recoveryTime {
			lastFaults := h.spans.of(r.process).without(recovering).without(lagging).between(r.from-time.Second, r.to)
			wrong = append(wrong, fmt.Sprintf("process %s had not recovered %.1f calm seconds after %.3f; its last faults: %v",
				r.process, calm.Seconds(), r.from.Seconds(), lastFaults))
		}
	}
	for _, l := range h.loads {
		// Each running call may have a request open at each address, plus a probe and a renewal. It may dial each address
		// ten times a second. The constant terms allow for idle connections and for requests in the background, which
		// outlast their calls.
		if l.connections > 64+4*l.calls || l.dialsPerSecond > 40+20*l.calls {
			wrong = append(wrong, fmt.Sprintf("process %s had %d connections, and dialled %d times in a second, for at most %d calls at once",
				l.process, l.connections, l.dialsPerSecond, l.calls))
		}
	}
	return wrong
}

// calmIn returns how much calm time has passed during a recovery, up to the moment `until`.
func (all spans) calmIn(recovery span, until moment) time.Duration {
	_, sum := all.of(recovery.process).without(recovering).calm(recovery.from, min(recovery.to, until))
	return sum
}
