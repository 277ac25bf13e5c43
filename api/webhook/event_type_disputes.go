package webhook

import (
	"slices"
	"strings"
)

// An inquiry is a question about a payment, which may become a chargeback. Most providers send both with the same types of
// events, and name the stage in the dispute.

// asInquiry returns the type of an event about an inquiry, given that about a chargeback. The types of outcomes stay, so that the
// end of an inquiry can be seen.
func asInquiry(word string) string {
	if word == "chargeback.opened" || word == "chargeback.under_review" || word == "chargeback.updated" {
		return "chargeback.inquiry"
	}
	return word
}

// inquiryIf refines the types of disputes that have one of the stages at a path.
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

// stripeInquiry also opens the chargeback that an inquiry has become, which Stripe reports as a mere update.
func stripeInquiry(word string, o object) string {
	if word == "chargeback.under_review" && o.text("data.object.status") == "needs_response" &&
		strings.HasPrefix(o.text("data.previous_attributes.status"), "warning_") {
		return "chargeback.opened"
	}
	return stripeWarning(word, o)
}
