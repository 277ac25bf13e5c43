package clients

import (
	"cmp"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// fault is what happens to the requests that try to charge an order. After a 504 or a reset that follows the
// execution, the order's intents cannot be retrieved either, until the fault ends.
type fault string

const (
	noFault fault = ""

	// These faults refuse the request before its key is looked at.
	rateLimit        fault = "a 429"
	lostRequest      fault = "a 504 before the provider"
	earlyServerError fault = "a 500 before the charge"

	limitedCancel fault = "a 429 to a cancellation" // meets no other request
	limitedSearch fault = "a 429 to a search"       // meets no other request

	// With these faults, the request is executed.
	gatewayPage  fault = "a 504"
	pageThen429  fault = "a 504, then a 429" // the SDK's own retry meets the 429
	resetThen429 fault = "a reset, then a 429"
	reset        fault = "a reset"
	serverError  fault = "a 500"           // the card is charged, but a 500 is saved for the key
	held         fault = "a late response" // the response waits until the fault ends
)

// stripeSearchLag is how long the search misses a new payment, unless a story sets another time.
// It outlasts the default lease, so that Reconcile meets the lag.
const stripeSearchLag = 63 * time.Second

// createParameters are the parameters that the mock knows. Stripe's SDKs for the API versions 2025-10-29 and 2026-12-16, which are
// generated from Stripe's specification, both have each of them.
var createParameters = []string{"amount", "confirm", "currency", "customer", "metadata[order]", "payment_method", "return_url"}

// confirmParameters lack the amount, which a confirmation cannot change.
var confirmParameters = []string{"payment_method", "return_url", mandateType}

// mandateType is the required field of a mandate. The mock does not know the fields of an acceptance online, such as the IP address.
const mandateType = "mandate_data[customer_acceptance][type]"

// stripeMock follows the rules that Stripe documents for version 1 of its API:
//
//   - Rate limits and unknown parameters are checked first. The response is not saved.
//   - The first response to an idempotency key is saved once the execution has begun, also a decline or a 500.
//   - The same key with other parameters gets an idempotency_error.
//   - A card can be used once, unless it is attached to a customer. A payment with such a card must name that customer.
//   - A confirmed payment needs a return_url. A card that needs 3-D Secure gives the status requires_action.
//   - A bank debit needs a mandate.
//   - An intent that has succeeded, is processing or is canceled can be neither confirmed nor canceled.
//   - A decline leaves the intent open for another card, until too many confirmations cancel it.
//   - The amount has a minimum and at most eight digits. A customer must exist, and cannot be the empty string.
//   - The search lags behind the payments.
//
// The name of a card is its order, its kind and a number, joined by underscores. The mock charges the kind "visa", and the attached
// card "saved" once it is topped up. It declines "declined", asks for 3-D Secure with "3ds", leaves "debit" and "slow"
// processing, and knows no other kind. stripeSession has the rules for Checkout.
type stripeMock struct {
	*httptest.Server
	gates

	mu         sync.Mutex
	faults     map[string]fault          // by order
	saved      map[string]stripeResponse // by idempotency key
	payments   []*stripePayment
	sessions   map[string]*stripeSession // by id
	searchLags map[string]time.Duration  // by order
	unusable   map[string]bool           // by card
	toppedUp   map[string]bool           // by order
	unreadable map[string]bool           // by order
	received   map[offer]bool
}

type stripeResponse struct {
	parameters string
	status     int
	body       any
}

type stripePayment struct {
	ID             string  `json:"id"`
	Object         string  `json:"object"`
	Status         string  `json:"status"`
	Amount         int64   `json:"amount"`
	AmountReceived int64   `json:"amount_received"`
	Customer       *string `json:"customer"`
	card           string
	confirmations  int
	order          string
	session        string // the id of the Checkout Session that owns the intent
	created        time.Time
}

// reference returns the id under which the shop knows the payment.
func (p stripePayment) reference() string { return cmp.Or(p.session, p.ID) }

func startStripe(t *testing.T) *stripeMock {
	m := &stripeMock{
		faults:     map[string]fault{},
		saved:      map[string]stripeResponse{},
		sessions:   map[string]*stripeSession{},
		searchLags: map[string]time.Duration{},
		unusable:   map[string]bool{},
		toppedUp:   map[string]bool{},
		unreadable: map[string]bool{},
		received:   map[offer]bool{},
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/payment_intents", m.create)
	mux.HandleFunc("GET /v1/payment_intents/search", m.search)
	mux.HandleFunc("GET /v1/payment_intents/{id}", m.retrieve)
	mux.HandleFunc("POST /v1/payment_intents/{id}/cancel", m.cancel)
	mux.HandleFunc("POST /v1/payment_intents/{id}/confirm", m.confirm)
	mux.HandleFunc("POST /v1/checkout/sessions", m.createSession)
	mux.HandleFunc("GET /v1/checkout/sessions/{id}", m.retrieveSession)
	mux.HandleFunc("POST /v1/checkout/sessions/{id}/expire", m.expireSession)
	m.Server = httptest.NewServer(mux)
	t.Cleanup(m.Close)
	return m
}

func (m *stripeMock) setFault(order string, f fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults[order] = f
	delete(m.unreadable, order)
}

func (m *stripeMock) faultOf(order string) fault {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.faults[order]
}

func (m *stripeMock) setSearchLag(order string, lag time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.searchLags[order] = lag
}

func (m *stripeMock) topUp(order string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.toppedUp[order] = true
}

func (m *stripeMock) detach(card string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unusable[card] = true
}

// authenticate ends the 3-D Secure of each payment of the order that waits for it, with the given status.
func (m *stripeMock) authenticate(order, status string) { m.move(order, "requires_action", status) }

// settle lets the order's payments succeed that are processing.
func (m *stripeMock) settle(order string) { m.move(order, "processing", "succeeded") }

func (m *stripeMock) move(order, from, to string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, payment := range m.payments {
		if payment.order == order && payment.Status == from {
			payment.setStatus(to)
		}
	}
}

// charges returns the order's payments that have succeeded.
func (m *stripeMock) charges(order string) (found []stripePayment) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, payment := range m.payments {
		if payment.order == order && payment.Status == "succeeded" {
			found = append(found, *payment)
		}
	}
	return found
}

type stripeProblem struct {
	Type    string `json:"type"`
	Code    string `json:"code,omitempty"`
	Param   string `json:"param,omitempty"`
	Message string `json:"message"`
}

func (p stripeProblem) with(status int) stripeResponse {
	return stripeResponse{status: status, body: map[string]any{"error": p}}
}

func invalidRequest(code, param, message string) stripeResponse {
	return stripeProblem{"invalid_request_error", code, param, message}.with(http.StatusBadRequest)
}

func (r stripeResponse) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(r.status)
	json.NewEncoder(w).Encode(r.body)
}

func (m *stripeMock) create(w http.ResponseWriter, r *http.Request) {
	order := r.PostFormValue("metadata[order]")
	response, f := m.respond(r, order, createParameters, func() stripeResponse { return m.execute(order, r.PostForm) })
	m.deliver(w, r, order, response, f)
}

func (m *stripeMock) confirm(w http.ResponseWriter, r *http.Request) {
	r.ParseForm()
	payment := m.find(w, r, "confirm")
	if payment == nil {
		return
	}
	if payment.session != "" {
		ownedBySession.write(w)
		return
	}
	response, f := m.respond(r, payment.order, confirmParameters, func() stripeResponse { return m.attempt(payment, r.PostForm) })
	m.deliver(w, r, payment.order, response, f)
}

// deliver writes a response, unless the fault loses it.
func (m *stripeMock) deliver(w http.ResponseWriter, r *http.Request, order string, response stripeResponse, f fault) {
	switch f {
	case lostRequest, gatewayPage, pageThen429:
		http.Error(w, "<html><h1>504 Gateway Time-out</h1></html>", http.StatusGatewayTimeout)
	case reset, resetThen429:
		panic(http.ErrAbortHandler)
	case held:
		for m.faultOf(order) == held && r.Context().Err() == nil {
			time.Sleep(20 * time.Millisecond)
		}
		response.write(w)
	default:
		response.write(w)
	}
}

var (
	usedKey = stripeProblem{Type: "idempotency_error", Message: "The key was first used with other parameters."}.with(http.StatusBadRequest)

	ownedBySession = invalidRequest("", "", "The intent of a Checkout Session can be neither confirmed nor canceled.")

	refusalsBeforeKey = map[fault]stripeResponse{
		rateLimit:        stripeProblem{"invalid_request_error", "rate_limit", "", "Too many requests."}.with(http.StatusTooManyRequests),
		lostRequest:      {},
		earlyServerError: stripeProblem{Type: "api_error", Message: "Something went wrong."}.with(http.StatusInternalServerError),
	}
)

// respond returns the response to a request that creates or confirms an intent, and the fault that the request has met.
func (m *stripeMock) respond(r *http.Request, order string, parameters []string, execute func() stripeResponse) (stripeResponse, fault) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := r.Header.Get("Idempotency-Key")
	form := r.PostForm
	f := noFault
	if form.Has("payment_method") {
		f = m.faults[order]
	}
	if slices.Contains([]fault{gatewayPage, pageThen429, resetThen429, reset}, f) {
		m.unreadable[order] = true
	}
	if refusal, refused := refusalsBeforeKey[f]; refused {
		return refusal, f
	}
	if f == pageThen429 || f == resetThen429 {
		m.faults[order] = rateLimit
	}
	for name := range form {
		if !slices.Contains(parameters, name) {
			return invalidRequest("parameter_unknown", name, "Unknown parameter: "+name), f
		}
	}

	if first, used := m.saved[key]; used {
		if first.parameters != form.Encode() {
			return usedKey, f
		}
		return first, f
	}
	response := execute()
	if f == serverError {
		response = stripeProblem{Type: "api_error", Message: "Something went wrong."}.with(http.StatusInternalServerError)
	}
	if key != "" {
		response.parameters = form.Encode()
		m.saved[key] = response
	}
	return response, f
}

// find returns the intent in the request's path, once the request has passed its gate. Otherwise it responds with 404, and returns nil.
func (m *stripeMock) find(w http.ResponseWriter, r *http.Request, operation string) *stripePayment {
	m.mu.Lock()
	payments := m.payments
	m.mu.Unlock()
	i := slices.IndexFunc(payments, func(p *stripePayment) bool { return p.ID == r.PathValue("id") })
	if i < 0 {
		stripeProblem{"invalid_request_error", "resource_missing", "intent", "No such payment."}.with(http.StatusNotFound).write(w)
		return nil
	}
	m.pass(r, payments[i].order, operation)
	return payments[i]
}

// withPayment responds with what use returns for the intent in the request's path.
func (m *stripeMock) withPayment(w http.ResponseWriter, r *http.Request, operation string, use func(*stripePayment) stripeResponse) {
	payment := m.find(w, r, operation)
	if payment == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	use(payment).write(w)
}

// hasReceived reports whether a request with this card and amount was executed.
func (m *stripeMock) hasReceived(o offer) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.received[o]
}

func (m *stripeMock) retrieve(w http.ResponseWriter, r *http.Request) {
	m.withPayment(w, r, "retrieve", func(payment *stripePayment) stripeResponse {
		if m.unreadable[payment.order] {
			return refusalsBeforeKey[rateLimit]
		}
		return stripeResponse{status: http.StatusOK, body: payment}
	})
}

func (m *stripeMock) cancel(w http.ResponseWriter, r *http.Request) {
	m.withPayment(w, r, "cancel", func(payment *stripePayment) stripeResponse {
		switch {
		case m.faults[payment.order] == limitedCancel:
			return refusalsBeforeKey[rateLimit]
		case payment.session != "":
			return ownedBySession
		case !strings.HasPrefix(payment.Status, "requires_"):
			return invalidRequest("payment_intent_unexpected_state", "", "A payment cannot be canceled with the status "+payment.Status)
		}
		payment.Status = "canceled"
		return stripeResponse{status: http.StatusOK, body: payment}
	})
}

var orderInQuery = regexp.MustCompile(`^metadata\['order'\]:'([^']*)'$`)

func (m *stripeMock) search(w http.ResponseWriter, r *http.Request) {
	query := orderInQuery.FindStringSubmatch(r.FormValue("query"))
	if query == nil {
		invalidRequest("", "query", "The mock does not know this query.").write(w)
		return
	}
	if m.faultOf(query[1]) == limitedSearch {
		refusalsBeforeKey[rateLimit].write(w)
		return
	}
	found := m.visiblePayments(query[1])
	m.pass(r, query[1], "search") // a held response has the result from before the wait
	stripeResponse{status: http.StatusOK, body: map[string]any{"object": "search_result", "data": found, "has_more": false}}.write(w)
}

func (m *stripeMock) visiblePayments(order string) []stripePayment {
	m.mu.Lock()
	defer m.mu.Unlock()
	lag, isSet := m.searchLags[order]
	if !isSet {
		lag = stripeSearchLag
	}
	found := []stripePayment{}
	for _, payment := range m.payments {
		if payment.order == order && time.Since(payment.created) >= lag {
			found = append(found, *payment)
		}
	}
	return found
}
