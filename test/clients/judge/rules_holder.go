package judge

import (
	"fmt"
	"slices"
)

// healthy reports whether no fault has touched a process in a time.
func (all spans) healthy(process string, from, to moment) bool {
	return len(all.of(process).without(lagging).between(from, to)) == 0
}

// keepsLease follows a holder from lease to lease, until a fault or a late response may have made it give its lock up.
func keepsLease(h history, s story) string {
	for _, start := range s.all(began) {
		end, ended := s.of(start.call, charged)
		if !s.long || !ended {
			continue
		}
		start.fence = s.lockOf(start)
		leases := s.leasesOf(start)
		for i, l := range leases {
			before, lapse := leases[max(i-1, 0)], l.at+l.lease
			if lapse >= end.at || !h.spans.healthy(l.process, l.asked, lapse) || l.at > before.asked+before.lease*3/4 {
				break
			}
			if i == len(leases)-1 || leases[i+1].asked > lapse {
				return fmt.Sprintf("call %s let its lease expire at %.3f, while it worked and nothing failed", start.call, lapse.Seconds())
			}
		}
	}
	return ""
}

func releasesAfterFailure(h history, s story) string {
	for _, start := range h.spans.calmFailures(s) {
		claimedAgain := slices.ContainsFunc(s.all(granted), func(l event) bool { return l.fence > start.fence })
		if s.repeatable && (!s.releases(start.fence) || !claimedAgain && s.state != "absent") {
			return fmt.Sprintf("the work of call %s failed, but its lock was not released", start.call)
		}
	}
	return ""
}

// calmFailures returns the beginning of each work that was declined, and whose call failed well within its lease and without a fault.
func (all spans) calmFailures(s story) []event {
	return slices.DeleteFunc(s.all(began), func(start event) bool {
		decline, isDeclined := s.of(start.call, declined)
		end, hasFailed := s.of(start.call, failed)
		leases := s.leasesOf(start)
		return !isDeclined || !hasFailed || end.at < decline.at || len(leases) == 0 ||
			end.at > leases[0].asked+leases[0].lease/2 || !all.healthy(start.process, leases[0].asked, end.at)
	})
}

// of returns a call's event of a kind.
func (s story) of(call string, k kind) (_ event, found bool) {
	if i := slices.IndexFunc(s.events, func(e event) bool { return e.call == call && e.kind == k }); i >= 0 {
		return s.events[i], true
	}
	return event{}, false
}
