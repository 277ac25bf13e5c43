// Package bankasks is the recipe of docs/PAYMENTS.md for a bank that can be asked. The page shows pay.go, and leaves this file to
// the reader.
package bankasks

import (
	"context"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// Order is what the customer pays for.
type Order struct {
	ID       string
	Customer string
	Amount   int64
}

// Payment is a charge that has succeeded.
type Payment struct {
	ID     string
	Amount int64
}

// The shop sets these variables at its start.
var (
	Syllecta *syllecta.Client
	Bank     interface {
		Charge(ctx context.Context, order Order, card string) (Payment, error)
		FindCharge(ctx context.Context, orderID string) (_ Payment, found bool, _ error)
		// ChargedNothing reports whether an error of Charge is a decline, an unusable card or a 429.
		ChargedNothing(error) bool
		SearchLag() time.Duration
	}
	MarkPaid func(ctx context.Context, orderID, paymentID string, amount int64) error
)
