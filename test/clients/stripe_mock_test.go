package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// fault is what happens to the requests for an order's payment.
type fault string

const (
	noFault     fault = ""
	rateLimit   fault = "a 429"             // the request is refused before its key is looked at
	gatewayPage fault = "a 504"             // the request is executed, and a gateway's page replaces its response
	pageThen429 fault = "a 504, then a 429" // the SDK's own retry meets the 429
	reset       fault = "a reset"           // the request is executed, and the connection breaks
	serverError fault = "a 500"             // the card is charged, but a 500 is saved for the key
	killed      fault = "a kill"            // the request is executed, and gets no response until its caller dies
)

// stripeSearchLag is how long the search misses a new payment.
const stripeSearchLag = 6 * time.Second

// stripeMock follows the rules that Stripe documents for version 1 of its API:
//
//   - The first response to an idempotency key is saved once the execution has begun, also a decline or a 500.
//   - The same key with other parameters gets an idempotency_error.
//   - A card that needs 3-D Secure gives the status requires_action, or a card_error with error_on_requires_action.
//   - The search lags behind the payments.
//
// The name of a card is its order, an underscore, and its kind. The kinds "declined" and "3ds" are never charged.
type stripeMock struct {
	*httptest.Server
	mu       sync.Mutex
	faults   map[string]fault           // by order
	saved    map[string]stripeResponse  // by idempotency key
	payments map[string][]stripePayment // the charges, by order
}

type stripeResponse struct {
	parameters string
	status     int
	body       any
}

type stripePayment struct {
	ID      string `json:"id"`
	Object  string `json:"object"`
	Status  string `json:"status"`
	created time.Time
}

func startStripe(t *testing.T) *stripeMock {
	m := &stripeMock{faults: map[string]fault{}, saved: map[string]stripeResponse{}, payments: map[string][]stripePayment{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/payment_intents", m.create)
	mux.HandleFunc("GET /v1/payment_intents/search", m.search)
	m.Server = httptest.NewServer(mux)
	t.Cleanup(m.Close)
	return m
}

func (m *stripeMock) setFault(order string, f fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults[order] = f
}

func (m *stripeMock) charges(order string) []stripePayment {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.payments[order]
}

func stripeError(status int, kind, code string) stripeResponse {
	return stripeResponse{status: status, body: map[string]any{"error": map[string]string{"type": kind, "code": code, "message": kind}}}
}

func (r stripeResponse) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(r.status)
	json.NewEncoder(w).Encode(r.body)
}

func (m *stripeMock) create(w http.ResponseWriter, r *http.Request) {
	response, f := m.respond(r)
	switch f {
	case gatewayPage, pageThen429:
		http.Error(w, "<html><h1>504 Gateway Time-out</h1></html>", http.StatusGatewayTimeout)
	case reset:
		panic(http.ErrAbortHandler)
	case killed:
		<-r.Context().Done()
	default:
		response.write(w)
	}
}

func (m *stripeMock) respond(r *http.Request) (stripeResponse, fault) {
	order, card, _ := strings.Cut(r.PostFormValue("payment_method"), "_")
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.faults[order]
	if f == rateLimit {
		return stripeError(http.StatusTooManyRequests, "invalid_request_error", "rate_limit"), f
	}
	if f == pageThen429 {
		m.faults[order] = rateLimit
	}
	key, parameters := r.Header.Get("Idempotency-Key"), r.PostForm.Encode()
	if first, used := m.saved[key]; used && first.parameters != parameters {
		return stripeError(http.StatusBadRequest, "idempotency_error", ""), f
	} else if used {
		return first, f
	}
	response := m.execute(order, card, r.PostFormValue("error_on_requires_action") == "true")
	if f == serverError {
		response = stripeError(http.StatusInternalServerError, "api_error", "")
	}
	if key != "" {
		response.parameters = parameters
		m.saved[key] = response
	}
	return response, f
}

func (m *stripeMock) execute(order, card string, failsOnAction bool) stripeResponse {
	payment := stripePayment{ID: fmt.Sprintf("pi_%s_%d", order, len(m.payments[order])), Object: "payment_intent", created: time.Now()}
	switch {
	case card == "declined":
		return stripeError(http.StatusPaymentRequired, "card_error", "card_declined")
	case card == "3ds" && failsOnAction:
		return stripeError(http.StatusPaymentRequired, "card_error", "authentication_required")
	case card == "3ds":
		payment.Status = "requires_action"
	default:
		payment.Status = "succeeded"
		m.payments[order] = append(m.payments[order], payment)
	}
	return stripeResponse{status: http.StatusOK, body: payment}
}

var orderInQuery = regexp.MustCompile(`^metadata\['order'\]:'([^']*)' AND status:'succeeded'$`)

func (m *stripeMock) search(w http.ResponseWriter, r *http.Request) {
	query := orderInQuery.FindStringSubmatch(r.FormValue("query"))
	if query == nil {
		stripeError(http.StatusBadRequest, "invalid_request_error", "").write(w)
		return
	}
	found := []stripePayment{}
	for _, payment := range m.charges(query[1]) {
		if time.Since(payment.created) > stripeSearchLag {
			found = append(found, payment)
		}
	}
	stripeResponse{status: http.StatusOK, body: map[string]any{"object": "search_result", "data": found, "has_more": false}}.write(w)
}
