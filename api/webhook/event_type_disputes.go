package webhook

import (
	"slices"
	"strings"
)

// An inquiry is a question about a payment, and may later become a chargeback. Most providers use the same event types for
// inquiries and for chargebacks. A field of the dispute in the payload says which of the two stages it is in.

// asInquiry converts the event type of an open chargeback to chargeback.inquiry. It does not change the types that state an
// outcome, so that the receiver can still see how an inquiry has ended.
func asInquiry(word string) string {
	if word == "chargeback.opened" || word == "chargeback.under_review" || word == "chargeback.updated" {
		return "chargeback.inquiry"
	}
	return word
}

// inquiryIf returns a refine function, which corrects an event's normalised type by looking at the payload. That function
// applies asInquiry if the payload's field at `path` has one of the values in `stages`.
func inquiryIf(path string, stages ...string) func(string, object) string {
	return func(word string, o object) string {
		if strings.HasPrefix(word, "chargeback.") && slices.Contains(stages, o.text(path)) {
			return asInquiry(word)
		}
		return word
	}
}

var (
	paypalInquiry   = inquiryIf("resource.dispute_life_cycle_stage", "INQUIRY")
	razorpayInquiry = inquiryIf("payload.dispute.entity.phase", "fraud", "retrieval")
	shopifyInquiry  = inquiryIf("type", "inquiry")
	squareInquiry   = inquiryIf("data.object.dispute.state", "INQUIRY_EVIDENCE_REQUIRED", "INQUIRY_PROCESSING")
	stripeWarning   = inquiryIf("data.object.status", "warning_needs_response", "warning_under_review")
)

// stripeInquiry is the refine function for Stripe. Stripe sends a plain update when an inquiry becomes a chargeback, and
// stripeInquiry turns that into chargeback.opened.
func stripeInquiry(word string, o object) string {
	if word == "chargeback.under_review" && o.text("data.object.status") == "needs_response" &&
		strings.HasPrefix(o.text("data.previous_attributes.status"), "warning_") {
		return "chargeback.opened"
	}
	return stripeWarning(word, o)
}
