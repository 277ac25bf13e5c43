// Package bankkeys is the recipe of docs/PAYMENTS.md for a bank with idempotency keys. The page shows pay.go, and leaves this file
// to the reader.
package bankkeys

import (
	"context"

	"github.com/stripe/stripe-go/v83"

	syllecta "github.com/syllecta/syllecta/api/client"
)

const returnURL = "https://shop.example/return/"

// Order is what the customer pays for. Customer is the customer's id at Stripe.
type Order struct {
	ID       string
	Customer string
	Amount   int64
}

// The shop sets these variables at its start.
var (
	Syllecta *syllecta.Client
	Stripe   *stripe.Client
	MarkPaid func(ctx context.Context, orderID, paymentID string, amount int64) error
)
