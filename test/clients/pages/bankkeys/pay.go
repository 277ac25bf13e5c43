package bankkeys

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stripe/stripe-go/v83"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// ErrCardRefused means that the attempt has not charged, and never will.
var ErrCardRefused = errors.New("the card was refused")

// Unfinished means that the payment waits, usually for 3-D Secure.
type Unfinished struct{ Payment *stripe.PaymentIntent }

func (u Unfinished) Error() string { return "the payment has the status " + string(u.Payment.Status) }

type attempt struct {
	ID       string `json:"id"`
	Card     string `json:"card"`
	Amount   int64  `json:"amount"`
	Customer string `json:"customer"`
}

// Pay handles a click on "Pay", and returns the id of the order's payment.
func Pay(ctx context.Context, order Order, card string) (string, error) {
	own, _ := json.Marshal(attempt{rand.Text(), card, order.Amount, order.Customer}) // cannot fail
	for range 5 {
		paymentID, err := Finish(ctx, order)
		if paymentID == "" && err == nil {
			paymentID, err = send(ctx, order, string(own), true)
		}
		anotherClickWasFaster := errors.Is(err, syllecta.ErrFingerprintMismatch)
		if !anotherClickWasFaster {
			return paymentID, err
		}
	}
	return "", errors.New("too many clicks at once")
}

// Finish ends the order's open attempt, if there is one. It returns "" if the order is unpaid.
func Finish(ctx context.Context, order Order) (string, error) {
	found, err := Syllecta.Record(ctx, types.RecordQuery{Scope: "charge-order", Key: order.ID})
	if err != nil || found.State == "absent" {
		return "", err
	}
	open := found.Fingerprint
	if found.Record != nil {
		open = found.Record.Fingerprint
	}
	paymentID, err := send(ctx, order, open, false)
	if errors.Is(err, ErrCardRefused) {
		return "", nil
	}
	return paymentID, err
}

// send keeps the attempt in the order's record, as the fingerprint, until the bank has charged or refused the card.
// isNew is false for the attempt of an earlier click.
func send(ctx context.Context, order Order, fingerprint string, isNew bool) (string, error) {
	work := func(ctx context.Context, _ *syllecta.Lock) (string, error) {
		var a attempt
		if err := json.Unmarshal([]byte(fingerprint), &a); err != nil {
			return "", err
		}
		payment, err := charge(ctx, order, a, isNew)
		if err != nil {
			return "", err
		}
		return payment.ID, MarkPaid(ctx, order.ID, payment.ID, payment.Amount)
	}
	ctx = context.WithoutCancel(ctx) // a closed tab must not stop the payment
	return syllecta.Once(ctx, Syllecta, "charge-order", order.ID, work,
		syllecta.Fingerprint(fingerprint),
		syllecta.SafeErrors(func(err error) bool { return errors.Is(err, ErrCardRefused) }),
		syllecta.AmbiguousLease(time.Second))
}

// charge returns a payment that has succeeded. Only charge and refusesCard know Stripe.
func charge(ctx context.Context, order Order, a attempt, isNew bool) (*stripe.PaymentIntent, error) {
	payment, err := Stripe.V1PaymentIntents.Create(ctx, &stripe.PaymentIntentCreateParams{
		Params: stripe.Params{IdempotencyKey: &a.ID},
		Amount: &a.Amount, Currency: new("eur"), Customer: &a.Customer, PaymentMethod: &a.Card,
		Confirm: new(true), ReturnURL: new(returnURL + order.ID), Metadata: map[string]string{"order": order.ID},
	})
	switch {
	case refusesCard(err):
		return nil, fmt.Errorf("%w: %w", ErrCardRefused, err)
	case err != nil:
		return nil, err
	case payment.Status == "succeeded":
		return payment, nil
	case isNew:
		return nil, Unfinished{payment}
	}

	// Stripe has replayed its first response, and the customer may have authenticated since.
	payment, err = Stripe.V1PaymentIntents.Retrieve(ctx, payment.ID, nil)
	if err != nil || payment.Status == "succeeded" {
		return payment, err
	}
	if payment.Status != "canceled" {
		if _, err := Stripe.V1PaymentIntents.Cancel(ctx, payment.ID, nil); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w: the payment was not finished", ErrCardRefused)
}

// refusesCard reports a decline or an unusable card. Stripe's error for a used or detached card has no code.
func refusesCard(err error) bool {
	e, ok := errors.AsType[*stripe.Error](err)
	if !ok {
		return false
	}
	namesCard := e.Param == "payment_method" || strings.Contains(e.Msg, "PaymentMethod")
	isUnusable := e.HTTPStatusCode == 400 && e.Type == stripe.ErrorTypeInvalidRequest && namesCard
	return e.Type == stripe.ErrorTypeCard || isUnusable
}
