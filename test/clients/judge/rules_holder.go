package judge

import (
	"fmt"
	"slices"
)

// healthy reports whether no fault affected a process between the moments `from` and `to`. A span of the kind `lagging`, in
// which the test machine itself was delayed, does not count as a fault.
func (all spans) healthy(process string, from, to moment) bool {
	return len(all.of(process).without(lagging).between(from, to)) == 0
}

// keepsLease checks rule 7 of docs/idempotency/client-libraries.md: a holder renews its lease during long work. It goes through the holder's
// leases in order, and checks that each was renewed before it expired. After a fault or a late response from the cluster,
// the holder may have given its lock up, so the leases from that point on are not checked.
func keepsLease(h history, s story) string {
	for _, start := range s.all(began) {
		end, ended := s.of(start.call, charged)
		if !s.long || !ended {
			continue
		}
		start.fence = s.lockOf(start)
		leases := s.leasesOf(start)
		for i, l := range leases {
			before := leases[max(i-1, 0)]
			lapse := l.at + l.lease
			grantedLate := l.at > before.asked+before.lease*3/4
			if lapse >= end.at || !h.spans.healthy(l.process, l.asked, lapse) || grantedLate {
				break
			}
			if i == len(leases)-1 || leases[i+1].asked > lapse {
				return fmt.Sprintf("call %s let its lease expire at %.3f, while it worked and nothing failed", start.call, lapse.Seconds())
			}
		}
	}
	return ""
}

// releasesAfterFailure checks rule 8 of docs/idempotency/client-libraries.md: after repeatable work has failed, the client releases the lock.
func releasesAfterFailure(h history, s story) string {
	for _, start := range h.spans.calmFailures(s) {
		claimedAgain := slices.ContainsFunc(s.all(granted), func(l event) bool { return l.fence > start.fence })
		freed := claimedAgain || s.state == "absent"
		if s.repeatable && (!s.releases(start.fence) || !freed) {
			return fmt.Sprintf("the work of call %s failed, but its lock was not released", start.call)
		}
	}
	return ""
}

// calmFailures returns the "began" event of each call that failed under calm conditions. That means that the simulated bank
// declined the call's payment, that the call then failed within the first half of its lease, and that no fault affected the
// process meanwhile.
func (all spans) calmFailures(s story) []event {
	return slices.DeleteFunc(s.all(began), func(start event) bool {
		decline, isDeclined := s.of(start.call, declined)
		end, hasFailed := s.of(start.call, failed)
		if !isDeclined || !hasFailed || end.at < decline.at {
			return true
		}
		leases := s.leasesOf(start)
		if len(leases) == 0 {
			return true
		}
		first := leases[0]
		return end.at > first.asked+first.lease/2 || !all.healthy(start.process, first.asked, end.at)
	})
}

// The method `of` returns the first event of kind k that belongs to a call.
func (s story) of(call string, k kind) (_ event, found bool) {
	if i := slices.IndexFunc(s.events, func(e event) bool { return e.call == call && e.kind == k }); i >= 0 {
		return s.events[i], true
	}
	return event{}, false
}
