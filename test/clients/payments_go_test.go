package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/stripe/stripe-go/v83"

	syllecta "github.com/syllecta/syllecta/api/client"
)

type shopOrder struct {
	ID     string
	Amount int64
}

const searchLag = 15 * time.Second

func stripeClient(retries int64) *stripe.Client {
	config := &stripe.BackendConfig{URL: new(os.Getenv("STRIPE_URL")), MaxNetworkRetries: &retries, LeveledLogger: &stripe.LeveledLogger{}}
	return stripe.NewClient("sk_test_mock", stripe.WithBackends(stripe.NewBackendsWithConfig(config)))
}

// payWithKeys is the README's first example.
func payWithKeys(ctx context.Context, c *syllecta.Client, order shopOrder, card string) (string, error) {
	bank := stripeClient(stripe.DefaultMaxNetworkRetries)

	charge := func(ctx context.Context, _ *syllecta.Lock) (string, error) {
		payment, err := bank.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
			Params: stripe.Params{IdempotencyKey: new(order.ID + ":" + card)},
			Amount: &order.Amount, Currency: new("eur"), PaymentMethod: &card, PaymentMethodTypes: []*string{new("card")},
			Confirm: new(true), ErrorOnRequiresAction: new(true),
		})
		if err != nil {
			return "", err
		}
		return payment.ID, nil
	}
	declined := func(err error) bool {
		refusal, ok := errors.AsType[*stripe.Error](err)
		return ok && refusal.Type == stripe.ErrorTypeCard
	}

	// charge gives the bank a key of order and card, so it is safe to repeat after a crash.
	paymentID, err := syllecta.Once(ctx, c, "charge-order", order.ID, charge,
		syllecta.Fingerprint(card), syllecta.SafeErrors(declined))
	return paymentID, err
}

// keylessBank uses Stripe as a bank without keys, so its SDK must not retry.
type keylessBank struct{ *stripe.Client }

func (b keylessBank) charger(order shopOrder, card string) func(context.Context, *syllecta.Lock) (string, error) {
	return func(ctx context.Context, _ *syllecta.Lock) (string, error) {
		payment, err := b.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
			Amount: &order.Amount, Currency: new("eur"), PaymentMethod: &card, Confirm: new(true), Metadata: map[string]string{"order": order.ID},
		})
		if err != nil {
			return "", err
		}
		return payment.ID, nil
	}
}

func (b keylessBank) FindCharge(ctx context.Context, orderID string) (string, bool, error) {
	query := fmt.Sprintf("metadata['order']:'%s' AND status:'succeeded'", orderID)
	for payment, err := range b.V1PaymentIntents.Search(ctx, &stripe.PaymentIntentSearchParams{SearchParams: stripe.SearchParams{Query: query}}) {
		if err != nil {
			return "", false, err
		}
		return payment.ID, true, nil
	}
	return "", false, nil
}

func hasStripeStatus(err error, status int) bool {
	refusal, ok := errors.AsType[*stripe.Error](err)
	return ok && refusal.HTTPStatusCode == status
}

func declined(err error) bool { return hasStripeStatus(err, http.StatusPaymentRequired) }

// payAndReconcile is the README's second example.
func payAndReconcile(ctx context.Context, c *syllecta.Client, order shopOrder, card string) (string, error) {
	bank := keylessBank{stripeClient(0)}
	charge := bank.charger(order, card)

	findCharge := func(ctx context.Context, l *syllecta.Lock) (string, bool, error) {
		mayLag := l.EarlierAttemptAt().IsZero() || time.Since(l.EarlierAttemptAt()) < searchLag
		paymentID, found, err := bank.FindCharge(ctx, order.ID)
		if err == nil && !found && mayLag {
			err = errors.New("the bank's search may not show the charge yet")
		}
		return paymentID, found, err
	}
	paymentID, err := syllecta.Once(ctx, c, "charge-order", order.ID, charge,
		syllecta.Reconcile(findCharge), syllecta.SafeErrors(declined))
	return paymentID, err
}

func payAtMostOnce(ctx context.Context, c *syllecta.Client, order shopOrder, card string) (string, error) {
	safe := func(err error) bool { return declined(err) || hasStripeStatus(err, http.StatusTooManyRequests) }
	charge := keylessBank{stripeClient(0)}.charger(order, card)
	return syllecta.Once(ctx, c, "charge-order", order.ID, charge, syllecta.AtMostOnce(), syllecta.SafeErrors(safe))
}

// shortMinutes saves the test's time. If a call names no lease, the Go client keeps the lock for at least a minute after a failure.
type shortMinutes struct{}

func (shortMinutes) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/record/renew" {
		return http.DefaultTransport.RoundTrip(r)
	}
	body := bytes.Replace(orExit(io.ReadAll(r.Body)), []byte(`"lockMs":60000`), fmt.Append(nil, `"lockMs":`, paymentLeaseMs), 1)
	shortened := r.Clone(r.Context())
	shortened.Body, shortened.GetBody, shortened.ContentLength = io.NopCloser(bytes.NewReader(body)), nil, int64(len(body))
	return http.DefaultTransport.RoundTrip(shortened)
}

func goPayer(*syllecta.Client) {
	c := orExit(syllecta.New(syllecta.WithHTTPClient(&http.Client{Transport: shortMinutes{}})))
	examples := map[string]func(context.Context, *syllecta.Client, shopOrder, string) (string, error){
		withKeys: payWithKeys, reconciles: payAndReconcile, atMostOnce: payAtMostOnce,
	}
	for lines := json.NewDecoder(os.Stdin); ; {
		var p payment
		if lines.Decode(&p) != nil {
			return
		}
		go func() {
			id, err := examples[p.Example](context.Background(), c, shopOrder{p.Order, 4200}, p.Card)
			p.Result, p.Detail = paymentResult(id, err)
			json.NewEncoder(os.Stdout).Encode(p)
		}()
	}
}

func paymentResult(id string, err error) (result, detail string) {
	switch {
	case err == nil:
		return "paid", id
	case declined(err):
		return "declined", err.Error()
	case errors.Is(err, syllecta.ErrFingerprintMismatch):
		return "fingerprint_mismatch", err.Error()
	case errors.Is(err, syllecta.ErrOutcomeUnknown):
		return "outcome_unknown", err.Error()
	case errors.Is(err, syllecta.ErrInProgress):
		return "in_progress", err.Error()
	default:
		return "failed", err.Error()
	}
}
