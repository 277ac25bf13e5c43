package clients

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// confirmationLimit is the number of confirmations after which the mock cancels an intent. Stripe's limit varies.
const confirmationLimit = 4

// execute creates an intent, and confirms it if the request says so. The caller holds m.mu.
func (m *stripeMock) execute(order string, form url.Values) stripeResponse {
	amount, err := strconv.ParseInt(form.Get("amount"), 10, 64)
	isConfirmed := form.Get("confirm") == "true"
	switch {
	case err != nil:
		return invalidRequest("parameter_invalid_integer", "amount", "The amount must be an integer.")
	case form.Get("currency") == "":
		return invalidRequest("parameter_missing", "currency", "The currency is required.")
	case amount < 50:
		return invalidRequest("amount_too_small", "amount", "The amount is below the minimum.")
	case amount > 99_999_999:
		return invalidRequest("amount_too_large", "amount", "The amount has more than eight digits.")
	case form.Has("customer") && form.Get("customer") == "":
		return invalidRequest("parameter_invalid_empty", "customer", "The customer cannot be empty.")
	case strings.HasSuffix(form.Get("customer"), "_deleted"):
		return invalidRequest("resource_missing", "customer", "No such customer.")
	case form.Has("return_url") && !isConfirmed:
		return invalidRequest("", "return_url", "A return_url needs confirm.")
	}
	payment := m.newPayment(order, amount)
	if form.Has("customer") {
		payment.Customer = new(form.Get("customer"))
	}
	if isConfirmed {
		return m.attempt(payment, form)
	}
	return stripeResponse{status: http.StatusOK, body: *payment}
}

// newPayment adds an unconfirmed intent. The caller holds m.mu.
func (m *stripeMock) newPayment(order string, amount int64) *stripePayment {
	payment := &stripePayment{
		ID: fmt.Sprint("pi_", len(m.payments)), Object: "payment_intent", Status: "requires_payment_method", Amount: amount,
		order: order, created: time.Now(),
	}
	m.payments = append(m.payments, payment)
	return payment
}

// attempt confirms an intent. The caller holds m.mu.
func (m *stripeMock) attempt(payment *stripePayment, form url.Values) stripeResponse {
	card := form.Get("payment_method")
	kind, _, _ := strings.Cut(strings.TrimPrefix(card, payment.order+"_"), "_")
	m.received[offer{card, payment.Amount}] = true
	isOwner := payment.Customer != nil && *payment.Customer == "cus_"+payment.order
	isAuthenticating := payment.Status == "requires_action" && payment.card == card
	switch {
	case !strings.HasPrefix(payment.Status, "requires_"):
		return invalidRequest("payment_intent_unexpected_state", "", "An intent cannot be confirmed with the status "+payment.Status)
	case card == "":
		return invalidRequest("parameter_invalid_empty", "payment_method", "A confirmation needs a card.")
	case form.Get("return_url") == "":
		return invalidRequest("", "return_url", "A confirmation needs a return_url.")
	case m.unusable[card] && !isAuthenticating:
		return invalidRequest("", "", "The PaymentMethod was used or detached, and cannot be used again.")
	case kind == "saved" && !isOwner:
		return invalidRequest("", "payment_method", "The PaymentMethod belongs to a customer whom the request does not name.")
	case !slices.Contains([]string{"visa", "saved", "declined", "3ds", "debit", "slow"}, kind):
		return invalidRequest("resource_missing", "payment_method", "No such card.")
	case kind == "debit" && !form.Has(mandateType):
		return invalidRequest("", "", "A bank debit needs a mandate.")
	}

	m.unusable[card] = kind != "saved"
	payment.card = card
	payment.confirmations++
	isEmpty := kind == "saved" && !m.toppedUp[payment.order]
	switch {
	case kind == "declined" || isEmpty:
		payment.setStatus("requires_payment_method")
		if payment.confirmations >= confirmationLimit {
			payment.setStatus("canceled")
		}
		return stripeProblem{"card_error", "card_declined", "", "The card was declined."}.with(http.StatusPaymentRequired)
	case kind == "3ds":
		payment.setStatus("requires_action")
	case kind == "debit" || kind == "slow":
		payment.setStatus("processing")
	default:
		payment.setStatus("succeeded")
	}
	return stripeResponse{status: http.StatusOK, body: *payment}
}

func (p *stripePayment) setStatus(status string) {
	p.Status = status
	if status == "succeeded" {
		p.AmountReceived = p.Amount
	}
}

func TestStripeMockRejects(t *testing.T) {
	t.Parallel()
	m := startStripe(t)
	const card = "return_url=https://shop.example&payment_method=o_visa_"
	const debit = "return_url=https://shop.example&payment_method=o_debit_3"
	const create = "/v1/payment_intents"
	m.wantStatuses(t, []mockRequest{
		{"no currency", create, "amount=900", 400},
		{"nine digits", create, "amount=100000000&currency=eur", 400},
		{"an empty customer", create, "amount=900&currency=eur&customer=", 400},
		{"a return_url without confirm", create, "amount=900&currency=eur&return_url=https://shop.example", 400},
		{"a valid intent", create, "amount=900&currency=eur&metadata[order]=o", 200},
		{"an unknown intent", create + "/pi_9/confirm", card + "1", 404},
		{"an amount in a confirmation", create + "/pi_0/confirm", "amount=400&" + card + "1", 400},
		{"a valid confirmation", create + "/pi_0/confirm", card + "1", 200},
		{"a second charge", create + "/pi_0/confirm", card + "2", 400},
		{"a late cancellation", create + "/pi_0/cancel", "", 400},
		{"an intent for a bank debit", create, "amount=900&currency=eur&metadata[order]=o", 200},
		{"a bank debit without a mandate", create + "/pi_1/confirm", debit, 400},
		{"a bank debit with a mandate", create + "/pi_1/confirm", debit + "&" + mandateType + "=offline", 200},
	})
}

type mockRequest struct {
	name, path, form string
	want             int
}

// wantStatuses posts the requests in order.
func (m *stripeMock) wantStatuses(t *testing.T, requests []mockRequest) {
	t.Helper()
	for _, request := range requests {
		response, err := http.Post(m.URL+request.path, "application/x-www-form-urlencoded", strings.NewReader(request.form))
		assert.Must(t, err)
		response.Body.Close()
		if response.StatusCode != request.want {
			t.Errorf("%s: got the status %d, want %d", request.name, response.StatusCode, request.want)
		}
	}
}
