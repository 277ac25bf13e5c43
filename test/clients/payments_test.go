package clients

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/test/testcluster"
)

// The examples that a payer runs.
const (
	withKeys   = "keys"       // the first example of the client's README
	reconciles = "reconcile"  // its second example
	atMostOnce = "atMostOnce" // the last row of "Payments and reconciliation" in CLIENTS.md
)

// paymentStep is one call of an example. want is paid, declined, a code of Syllecta, or failed for any other error.
type paymentStep struct {
	fault fault
	card  string
	want  string
}

// eventuallyPaid is a step that is repeated until it is paid.
const eventuallyPaid = "eventually paid"

var paymentCases = []struct {
	example, name string
	steps         []paymentStep
}{
	{withKeys, "a retry", []paymentStep{{noFault, "visa", "paid"}, {noFault, "visa", "paid"}, {noFault, "amex", "fingerprint_mismatch"}}},
	{withKeys, "another card after a decline", []paymentStep{{noFault, "declined", "declined"}, {noFault, "visa", "paid"}}},
	{withKeys, "another card after 3-D Secure", []paymentStep{{noFault, "3ds", "declined"}, {noFault, "visa", "paid"}}},
	{withKeys, "a kill", []paymentStep{{killed, "visa", ""}, {noFault, "visa", "paid"}}},
	{withKeys, "a 429", []paymentStep{{rateLimit, "visa", "failed"}, {noFault, "visa", "paid"}}},
	{withKeys, "a 504", []paymentStep{{gatewayPage, "visa", "failed"}, {noFault, "visa", "paid"}}},
	{withKeys, "a reset", []paymentStep{{reset, "visa", "failed"}, {noFault, "visa", "paid"}}},
	{withKeys, "a 500", []paymentStep{{serverError, "visa", "failed"}, {noFault, "visa", "failed"}, {noFault, "amex", "fingerprint_mismatch"}}},
	{withKeys, "a 504, a 429, and another card", []paymentStep{
		{gatewayPage, "visa", "failed"}, {rateLimit, "visa", "failed"}, {noFault, "amex", "fingerprint_mismatch"}, {noFault, "visa", "paid"},
	}},
	{withKeys, "a 429 to the SDK's retry, and another card", []paymentStep{
		{pageThen429, "visa", "failed"}, {noFault, "amex", "fingerprint_mismatch"}, {noFault, "visa", "paid"},
	}},

	{reconciles, "another card after a decline", []paymentStep{{noFault, "declined", "declined"}, {noFault, "visa", "paid"}}},
	{reconciles, "a kill while the search lags", []paymentStep{{killed, "visa", ""}, {noFault, "visa", eventuallyPaid}}},
	{reconciles, "a 429", []paymentStep{{rateLimit, "visa", "failed"}, {noFault, "visa", eventuallyPaid}}},
	{reconciles, "a 504, and another card", []paymentStep{{pageThen429, "visa", "failed"}, {noFault, "amex", eventuallyPaid}}},

	{atMostOnce, "another card after a decline", []paymentStep{{noFault, "declined", "declined"}, {noFault, "visa", "paid"}}},
	{atMostOnce, "a 429", []paymentStep{{rateLimit, "visa", "failed"}, {noFault, "visa", "paid"}}},
	{atMostOnce, "a 504, a 429, and another card", []paymentStep{
		{pageThen429, "visa", "failed"}, {rateLimit, "visa", "outcome_unknown"}, {noFault, "amex", "outcome_unknown"},
	}},
}

// payers run the examples through Stripe's SDKs. doc.go has their protocol.
var payers = map[string][]string{
	"go":         {os.Args[0], "payer"},
	"typescript": {"node", "js/dist/payer.js"},
	"python":     inPython("python/payer.py"),
}

const paymentLeaseMs = 4000

// TestPaymentExamples wants exactly one charge in each case. The examples set no lease, so their cluster has a short default.
func TestPaymentExamples(t *testing.T) {
	t.Parallel()
	var nodes testcluster.Cluster
	dir := t.TempDir()
	t.Cleanup(nodes.Stop)
	must(t, nodes.Start(*binary, dir, func(string) []string {
		return []string{fmt.Sprint("--raft-multiplier=", *multiplier), fmt.Sprint("--default-lock-ms=", paymentLeaseMs)}
	}))
	_, _, apiKey, err := nodes.NewTenant(t.Context(), types.NewTenant{})
	must(t, err)
	stripe := startStripe(t)

	eachLanguage(t, func(t *testing.T, l language) {
		t.Parallel()
		line := slices.Concat([]string{"env", "SYLLECTA_SERVER=" + nodes.Servers, "STRIPE_URL=" + stripe.URL, "no_proxy=127.0.0.1"}, payers[l.name])
		start := func(t *testing.T) *payer { return newPayer(tenant{apiKey: apiKey}.start(t, line...)) }
		shared := start(t)
		var cases sync.WaitGroup
		for _, c := range paymentCases {
			cases.Go(func() {
				t.Run(c.example+"/"+c.name, func(t *testing.T) {
					payment{Example: c.example, Order: rand.Text()}.follow(t, c.steps, stripe, shared, start)
				})
			})
		}
		cases.Wait()
	})
}

// payment is a line of a payer's input, and with Result also of its output.
type payment struct {
	Example string `json:"example"`
	Order   string `json:"order"`
	Card    string `json:"card"`
	Result  string `json:"result"`
	Detail  string `json:"detail"` // the payment's id, or the error
}

func (p payment) follow(t *testing.T, steps []paymentStep, stripe *stripeMock, shared *payer, start func(*testing.T) *payer) {
	for i, step := range steps {
		stripe.setFault(p.Order, step.fault)
		p.Card = p.Order + "_" + step.card
		if step.fault == killed {
			doomed := start(t)
			doomed.send(t, p)
			eventually(t, "the charge", func() bool { return len(stripe.charges(p.Order)) > 0 })
			must(t, doomed.Kill())
			continue
		}
		got := shared.pay(t, p)
		if step.want == eventuallyPaid {
			step.want = "paid"
			testcluster.Holds(func() bool { got = shared.pay(t, p); return got.Result == "paid" })
		}
		if got.Result != step.want {
			t.Fatalf("step %d, with %q: got %s (%s), want %s", i+1, step.fault, got.Result, got.Detail, step.want)
		}
		isCharged := slices.ContainsFunc(stripe.charges(p.Order), func(charge stripePayment) bool { return charge.ID == got.Detail })
		if got.Result == "paid" && !isCharged {
			t.Fatalf("step %d: the result %q is no charge", i+1, got.Detail)
		}
	}
	if charges := stripe.charges(p.Order); len(charges) != 1 {
		t.Errorf("the order has %d charges", len(charges))
	}
}

// payer is a program that pays several orders at once.
type payer struct {
	*program
	results sync.Map // by order, a channel for the result of its present call
}

func newPayer(program *program) *payer {
	p := &payer{program: program}
	go func() { // ends with the program
		for line := range program.lines {
			var result payment
			if json.Unmarshal([]byte(line), &result) != nil {
				continue
			}
			if waiting, ok := p.results.Load(result.Order); ok {
				waiting.(chan payment) <- result
			}
		}
	}()
	return p
}

func (p *payer) send(t *testing.T, call payment) <-chan payment {
	result := make(chan payment, 1)
	p.results.Store(call.Order, result)
	must(t, json.NewEncoder(p.stdin).Encode(call))
	return result
}

func (p *payer) pay(t *testing.T, call payment) payment {
	return receive(t, "the result of a payment", p.send(t, call))
}
