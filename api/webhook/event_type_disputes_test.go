package webhook

import (
	"fmt"
	"testing"
)

func TestInquiries(t *testing.T) {
	t.Parallel()
	bodies := map[string]string{
		"stripe":    `{"type":"%s","data":{"object":{"status":"%s"}}}`,
		"shopify":   `{"topic":"%s","type":"%s","status":"needs_response"}`,
		"paypal":    `{"event_type":"%s","resource":{"dispute_life_cycle_stage":"%s"}}`,
		"square":    `{"type":"%s","data":{"object":{"dispute":{"state":"%s"}}}}`,
		"razorpay":  `{"event":"%s","payload":{"dispute":{"entity":{"phase":"%s"}}}}`,
		"braintree": `<notification><kind>%s</kind><subject><dispute><kind>%s</kind></dispute></subject></notification>`,
	}
	for _, tt := range []struct{ provider, rawType, stage, want string }{
		{"stripe", "charge.dispute.created", "warning_needs_response", "inquiry"},
		{"stripe", "charge.dispute.updated", "warning_under_review", "inquiry"},
		{"stripe", "charge.dispute.updated", "warning_closed", "closed"},
		{"stripe", "charge.dispute.created", "needs_response", "opened"},
		{"stripe", "charge.dispute.updated", "needs_response", "under_review"},
		{"shopify", "disputes/create", "inquiry", "inquiry"},
		{"shopify", "disputes/update", "inquiry", "inquiry"},
		{"shopify", "disputes/update", "chargeback", "opened"},
		{"paypal", "CUSTOMER.DISPUTE.CREATED", "INQUIRY", "inquiry"},
		{"paypal", "CUSTOMER.DISPUTE.UPDATED", "INQUIRY", "inquiry"},
		{"paypal", "CUSTOMER.DISPUTE.RESOLVED", "INQUIRY", "closed"},
		{"paypal", "CUSTOMER.DISPUTE.CREATED", "CHARGEBACK", "opened"},
		{"square", "dispute.created", "INQUIRY_EVIDENCE_REQUIRED", "inquiry"},
		{"square", "dispute.state.updated", "INQUIRY_PROCESSING", "inquiry"},
		{"square", "dispute.state.updated", "INQUIRY_CLOSED", "closed"},
		{"square", "dispute.created", "EVIDENCE_REQUIRED", "opened"},
		{"razorpay", "payment.dispute.created", "retrieval", "inquiry"},
		{"razorpay", "payment.dispute.created", "fraud", "inquiry"},
		{"razorpay", "payment.dispute.created", "chargeback", "opened"},
		{"braintree", "dispute_opened", "retrieval", "inquiry"},
		{"braintree", "dispute_opened", "chargeback", "opened"},
	} {
		request := post(fmt.Sprintf(bodies[tt.provider], tt.rawType, tt.stage), "X-Shopify-Topic", tt.rawType)
		if tt.provider == "braintree" {
			request.Body = SignBraintree(hush, request.Body)
		}
		receipt, err := lookup[tt.provider].read(Source{}, request, 0)
		if err != nil || receipt.Events[0].Type != "chargeback."+tt.want {
			t.Errorf("%+v: got %+v, %v", tt, receipt, err)
		}
	}
	escalated := signed(t, "stripe", `{"id":"evt_1","type":"charge.dispute.updated",`+
		`"data":{"object":{"status":"needs_response"},"previous_attributes":{"status":"warning_under_review"}}}`)
	if got := acceptedEvents(t, escalated)[0].Type; got != "chargeback.opened" {
		t.Errorf("an inquiry that has become a chargeback: got %s", got)
	}
}
