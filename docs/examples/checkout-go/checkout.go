package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
)

// Order is what a customer pays for.
type Order struct {
	ID    string
	Cents int
}

// Receipt is saved as JSON, so its fields must be exported.
type Receipt struct {
	ChargeID string `json:"chargeId"`
	OrderID  string `json:"orderId"`
	Cents    int    `json:"cents"`
}

// ErrDeclined proves that nothing was charged. No other error of a Bank proves that.
var ErrDeclined = errors.New("the card was declined")

// Bank is your payment provider.
type Bank interface {
	Charge(ctx context.Context, order Order) (Receipt, error)
	FindCharge(ctx context.Context, orderID string) (receipt Receipt, found bool, err error)
	// SearchLag returns the longest time from the start of a Charge call until FindCharge is certain to show that charge,
	// plus a generous margin. A value that is too small can charge an order twice.
	SearchLag() time.Duration
}

// ErrSearchMayLag says that the bank cannot tell yet whether the order was charged. Try again later.
var ErrSearchMayLag = errors.New("the bank's search may not show the charge yet")

var errNoSearchLag = errors.New("the bank's SearchLag must be above 0")

// These times only decide how soon a retry asks the bank. The check of the search lag is what prevents a second charge.
const (
	lease          = 15 * time.Second // after a crash
	ambiguousLease = time.Second      // after an error such as a timeout
)

// now is a variable so that the tests can use the clock of their fake cluster.
var now = time.Now

// Pay charges an order once, and returns the same receipt to every caller for 30 days. After that it would charge again, so
// first check in your database that the order is unpaid.
func Pay(ctx context.Context, client *syllecta.Client, bank Bank, order Order) (Receipt, error) {
	searchLag := bank.SearchLag()
	if searchLag <= 0 {
		return Receipt{}, errNoSearchLag
	}
	charge := func(ctx context.Context, _ *syllecta.Lock) (Receipt, error) {
		return bank.Charge(ctx, order)
	}
	// After a crash or an unknown error, only the bank knows whether the earlier attempt has charged.
	findCharge := func(ctx context.Context, lock *syllecta.Lock) (Receipt, bool, error) {
		// Read the clock before the search, not after it. A slow search may begin before SearchLag has passed and end
		// afterwards, and such a search can still miss the charge.
		began := lock.EarlierAttemptAt()
		mayLag := began.IsZero() || now().Sub(began) < searchLag
		receipt, found, err := bank.FindCharge(ctx, order.ID)
		if err == nil && !found && mayLag {
			return Receipt{}, false, ErrSearchMayLag
		}
		return receipt, found, err
	}
	return syllecta.Once(ctx, client, "charge-order", order.ID, charge,
		syllecta.Reconcile(findCharge),
		syllecta.SafeErrors(func(err error) bool { return errors.Is(err, ErrDeclined) }),
		syllecta.Fingerprint(strconv.Itoa(order.Cents)), // refuses the same order with another amount
		syllecta.Lease(lease),
		syllecta.AmbiguousLease(ambiguousLease),
		syllecta.TTL(30*24*time.Hour))
}

// BookPayment calls markPaid if the bank shows a charge for the order, and reports whether the order was marked. Call it from the
// bank's webhook and from a periodic job, because a customer may never retry. It does not charge or touch the lock, so it is safe
// while Pay runs.
func BookPayment(ctx context.Context, bank Bank, orderID string, markPaid func(Receipt) error) (bool, error) {
	receipt, found, err := bank.FindCharge(ctx, orderID)
	if err != nil || !found {
		return false, err
	}
	if err := markPaid(receipt); err != nil {
		return false, err
	}
	return true, nil
}
