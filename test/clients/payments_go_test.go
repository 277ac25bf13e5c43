package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/stripe/stripe-go/v83"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/test/clients/pages/bankasks"
	"github.com/syllecta/syllecta/test/clients/pages/bankkeys"
)

func stripeClient(config stripe.BackendConfig) *stripe.Client {
	config.URL = new(os.Getenv("STRIPE_URL"))
	config.LeveledLogger = &stripe.LeveledLogger{}
	return stripe.NewClient("sk_test_mock", stripe.WithBackends(stripe.NewBackendsWithConfig(&config)))
}

// keylessBank uses Stripe as a bank without keys.
type keylessBank struct{ *stripe.Client }

// newKeylessBank returns a bank that sends each request once. net/http would repeat one of Stripe's requests on a reused connection.
func newKeylessBank() keylessBank {
	once := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return keylessBank{stripeClient(stripe.BackendConfig{MaxNetworkRetries: new(int64(0)), HTTPClient: once})}
}

func (b keylessBank) Charge(ctx context.Context, order bankasks.Order, card string) (bankasks.Payment, error) {
	payment, err := b.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
		Amount: &order.Amount, Currency: new("eur"), Customer: &order.Customer, PaymentMethod: &card,
		Confirm: new(true), ReturnURL: new("https://shop.example/return"), Metadata: map[string]string{"order": order.ID},
	})
	if err != nil {
		return bankasks.Payment{}, err
	}
	if payment.Status != "succeeded" {
		return bankasks.Payment{}, bankkeys.Unfinished{Payment: payment}
	}
	return bankasks.Payment{ID: payment.ID, Amount: payment.Amount}, nil
}

func (b keylessBank) FindCharge(ctx context.Context, orderID string) (bankasks.Payment, bool, error) {
	search := stripe.SearchParams{Query: fmt.Sprintf("metadata['order']:'%s'", orderID)}
	for payment, err := range b.V1PaymentIntents.Search(ctx, &stripe.PaymentIntentSearchParams{SearchParams: search}) {
		if err != nil {
			return bankasks.Payment{}, false, err
		}
		if payment.Status == "succeeded" {
			return bankasks.Payment{ID: payment.ID, Amount: payment.Amount}, true, nil
		}
		if payment.Status != "canceled" {
			if _, err := b.V1PaymentIntents.Cancel(ctx, payment.ID, nil); err != nil {
				return bankasks.Payment{}, false, err
			}
		}
	}
	return bankasks.Payment{}, false, nil
}

func (keylessBank) ChargedNothing(err error) bool {
	e, ok := errors.AsType[*stripe.Error](err)
	return ok && (isCardDeclined(err) || e.HTTPStatusCode == http.StatusTooManyRequests)
}

func (keylessBank) SearchLag() time.Duration { return payersSearchLag }

func isCardDeclined(err error) bool {
	e, ok := errors.AsType[*stripe.Error](err)
	if !ok {
		return false
	}
	return e.Type == stripe.ErrorTypeCard || e.Param == "payment_method" || strings.Contains(e.Msg, "PaymentMethod")
}

// markPaid refuses an ended context, as a database driver does.
func markPaid(ctx context.Context, orderID, paymentID string, amount int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(paidOrder{orderID, paymentID, amount})
}

func goPayer(c *syllecta.Client) {
	bankkeys.Syllecta = c
	bankkeys.Stripe = stripeClient(stripe.BackendConfig{})
	bankkeys.MarkPaid = markPaid
	bankasks.Syllecta = c
	bankasks.Bank = newKeylessBank()
	bankasks.MarkPaid = markPaid

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request click
		if json.Unmarshal(orExit(io.ReadAll(r.Body)), &request) == nil {
			json.NewEncoder(w).Encode(resultOfClick(runClick(r.Context(), c, request)))
		}
	}))
	fmt.Println(server.URL)
	io.Copy(io.Discard, os.Stdin)
}

func runClick(ctx context.Context, c *syllecta.Client, request click) (string, error) {
	order := bankasks.Order{ID: request.Order, Customer: request.Customer, Amount: request.Amount}
	switch {
	case request.Card == "":
		return bankkeys.Finish(ctx, bankkeys.Order(order))
	case request.Example == withKeys:
		return bankkeys.Pay(ctx, bankkeys.Order(order), request.Card)
	case request.Example == reconciles:
		return bankasks.Pay(ctx, order, request.Card)
	}
	charge := func(ctx context.Context, _ *syllecta.Lock) (string, error) {
		payment, err := bankasks.Bank.Charge(ctx, order, request.Card)
		return payment.ID, err
	}
	return syllecta.Once(ctx, c, "charge-order", order.ID, charge, syllecta.AtMostOnce(), syllecta.SafeErrors(bankasks.Bank.ChargedNothing))
}

func resultOfClick(paymentID string, err error) clickResult {
	switch {
	case err == nil && paymentID == "":
		return clickResult{Result: unpaid}
	case err == nil:
		return clickResult{paid, paymentID}
	case errors.Is(err, bankkeys.ErrCardRefused), isCardDeclined(err):
		return clickResult{refused, err.Error()}
	case errors.As(err, new(bankkeys.Unfinished)):
		return clickResult{unfinished, err.Error()}
	case errors.Is(err, syllecta.ErrFingerprintMismatch):
		return clickResult{"fingerprint_mismatch", err.Error()}
	case errors.Is(err, syllecta.ErrOutcomeUnknown):
		return clickResult{"outcome_unknown", err.Error()}
	case errors.Is(err, syllecta.ErrInProgress):
		return clickResult{"in_progress", err.Error()}
	default:
		return clickResult{failed, err.Error()}
	}
}
