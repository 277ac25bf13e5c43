package bankasks

import (
	"context"
	"errors"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// Pay handles a click on "Pay", and returns the id of the order's payment.
func Pay(ctx context.Context, order Order, card string) (string, error) {
	charge := func(ctx context.Context, _ *syllecta.Lock) (string, error) {
		payment, err := Bank.Charge(ctx, order, card)
		if err != nil {
			return "", err
		}
		return payment.ID, MarkPaid(ctx, order.ID, payment.ID, payment.Amount)
	}
	findCharge := func(ctx context.Context, l *syllecta.Lock) (string, bool, error) {
		mayLag := l.EarlierAttemptAt().IsZero() || time.Since(l.EarlierAttemptAt()) < Bank.SearchLag()
		payment, found, err := Bank.FindCharge(ctx, order.ID)
		switch {
		case err != nil:
			return "", false, err
		case found:
			return payment.ID, true, MarkPaid(ctx, order.ID, payment.ID, payment.Amount)
		case mayLag:
			return "", false, errors.New("the bank's search may not show the charge yet")
		default:
			return "", false, nil
		}
	}
	ctx = context.WithoutCancel(ctx) // a closed tab must not stop the payment
	return syllecta.Once(ctx, Syllecta, "charge-order", order.ID, charge,
		syllecta.Reconcile(findCharge), syllecta.SafeErrors(Bank.ChargedNothing), syllecta.TTL(30*24*time.Hour))
}
