package judge

import (
	"fmt"
	"slices"
	"strings"
)

// recognizesRetry checks a condition of rule 9: a retry is never told that its key belongs to another request. The caller would
// then use a new key, and pay twice.
func recognizesRetry(_ history, s story) string {
	if s.hasBankKey { // each call has its own fingerprint
		return ""
	}
	calls := s.all(called)
	for _, failure := range s.all(failed) {
		sawOtherCard := slices.ContainsFunc(calls, func(c event) bool { return c.at <= failure.at && c.detail != calls[0].detail })
		if isMismatch(failure) && !sawOtherCard {
			return fmt.Sprintf("call %s repeated the same request, but was told to use a new key: %s", failure.call, failure.detail)
		}
	}
	return ""
}

func isMismatch(failure event) bool {
	return strings.Contains(failure.detail, "fingerprint_mismatch") || strings.HasPrefix(failure.detail, "status 422")
}

// secondCallSucceeds checks the part of rule 9 about a caller that tries only twice, such as a queue that redelivers a job
// once. The second call must get a result, unless a fault affects its process during that call.
func secondCallSucceeds(h history, s story) string {
	calls := s.all(called)
	if !s.triesTwice || len(calls) < 2 {
		return ""
	}
	second := calls[1]
	failure, hasFailed := s.of(second.call, failed)
	if !hasFailed || !h.spans.healthy(second.process, second.at, failure.at) {
		return ""
	}
	return fmt.Sprintf("the job is lost: its second and last call, %s, failed without a fault: %s", second.call, failure.detail)
}

// sparesReplacedCard checks rule 10: a customer is never charged with a card or an amount that she replaced before any
// request for it reached the provider. The card token of a call stands for both its card and its amount.
func sparesReplacedCard(_ history, s story) string {
	if !s.replacesCards {
		return ""
	}
	for _, charge := range s.all(charged) {
		replacement, isReplaced := s.replacementOf(charge.cardOf)
		if isReplaced && !s.wasSentBefore(charge.cardOf, replacement.at) {
			return fmt.Sprintf("call %s charged the card of call %s, which the customer had replaced at %.3f",
				charge.call, charge.cardOf, replacement.at.Seconds())
		}
	}
	return ""
}

// replacementOf returns the first call that the customer made after the given call had failed. Calls that overlap do not
// replace each other, because the shop cannot know their order.
func (s story) replacementOf(call string) (_ event, found bool) {
	failure, hasFailed := s.of(call, failed)
	if !hasFailed {
		return event{}, false
	}
	for _, next := range s.all(called) {
		if next.at > failure.at {
			return next, true
		}
	}
	return event{}, false
}

// wasSentBefore reports whether a request with the card of a call had reached the provider at the given moment, or was on its
// way there. No client can stop a request that is on its way.
func (s story) wasSentBefore(call string, at moment) bool {
	return slices.ContainsFunc(s.all(requested), func(request event) bool {
		if request.cardOf != call {
			return false
		}
		if request.at < at {
			return true
		}
		start, hasBegun := s.of(request.call, began)
		return hasBegun && start.at < at
	})
}

// booksCharge checks rule 11: every charged order ends up paid, even if the customer never comes back. An order is paid once
// a call has returned its receipt, or the booking step has found it. The check needs no time limit of its own, because the
// checker waits up to recoveryTime for the last bookings.
func booksCharge(_ history, s story) string {
	if !s.hasBooking {
		return ""
	}
	for _, booking := range s.all(booked) {
		if _, isCharge := s.of(booking.detail, charged); !isCharge {
			return fmt.Sprintf("call %s booked the receipt %q, which the ledger lacks", booking.call, booking.detail)
		}
	}
	if s.has(charged) && !s.has(returned, booked) {
		return "the card was charged, but the order stays unpaid"
	}
	return ""
}
