package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

var order = Order{ID: "order-1", Cents: 4200}

func setUp(t *testing.T) (*clienttest.Cluster, fileBank) {
	fake := clienttest.NewCluster(t)
	now = fake.Now
	t.Cleanup(func() { now = time.Now })
	return fake, fileBank{path: filepath.Join(t.TempDir(), "bank.json"), searchLag: 2 * time.Minute}
}

// payOnce pays the order, and checks that the receipt is that of the bank's only charge.
func payOnce(t *testing.T, fake *clienttest.Cluster, bank fileBank) {
	t.Helper()
	receipt, err := Pay(t.Context(), fake.Client, bank, order)
	if err != nil {
		t.Fatal(err)
	}
	if charges, err := bank.charges(); err != nil || len(charges) != 1 || charges[0] != receipt {
		t.Fatalf("the bank has the charges %v (%v), want only %v", charges, err, receipt)
	}
}

func TestARetryGetsTheSameReceipt(t *testing.T) {
	fake, bank := setUp(t)
	payOnce(t, fake, bank)
	payOnce(t, fake, bank)
}

func TestARetryAfter25HoursGetsTheSameReceipt(t *testing.T) {
	fake, bank := setUp(t)
	payOnce(t, fake, bank)
	fake.Advance(25 * time.Hour)
	payOnce(t, fake, bank)
}

func TestTheWorkerDiedAfterTheChargeAndTheRetryDoesNotChargeAgain(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeSave, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(lease)
	payOnce(t, fake, bank)
}

func TestTheWorkerDiedBeforeTheChargeAndTheRetryCharges(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeWork, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(bank.searchLag)
	payOnce(t, fake, bank)
}

func TestAChargeIsBookedWithoutARetry(t *testing.T) {
	fake, bank := setUp(t)
	var marked []Receipt
	markPaid := func(receipt Receipt) error {
		marked = append(marked, receipt)
		return nil
	}
	if booked, err := BookPayment(t.Context(), bank, order.ID, markPaid); booked || err != nil {
		t.Fatalf("before the charge: got %t (%v), want false", booked, err)
	}
	fake.Crash(clienttest.BeforeSave, func() { Pay(t.Context(), fake.Client, bank, order) })
	if booked, err := BookPayment(t.Context(), bank, order.ID, markPaid); !booked || err != nil {
		t.Fatalf("after the charge: got %t (%v), want true", booked, err)
	}
	if charges, err := bank.charges(); err != nil || !slices.Equal(marked, charges) {
		t.Fatalf("marked %v as paid, want %v (%v)", marked, charges, err)
	}
	fake.Advance(lease)
	payOnce(t, fake, bank) // a late retry still finds the charge
}

var errSearch = errors.New("the bank's search is down")

type bankWithoutSearch struct{ Bank }

func (bankWithoutSearch) FindCharge(context.Context, string) (Receipt, bool, error) {
	return Receipt{}, false, errSearch
}

func TestNothingIsChargedWhileTheBankCannotTell(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeSave, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(lease)
	if _, err := Pay(t.Context(), fake.Client, bankWithoutSearch{bank}, order); !errors.Is(err, errSearch) {
		t.Fatalf("got %v, want %v", err, errSearch)
	}
	payOnce(t, fake, bank)
}

// laggingBank has a search that takes two seconds, and does not show the charge yet.
type laggingBank struct {
	Bank
	fake *clienttest.Cluster
}

func (b laggingBank) FindCharge(context.Context, string) (Receipt, bool, error) {
	b.fake.Advance(2 * time.Second)
	return Receipt{}, false, nil
}

func TestNothingIsChargedIfTheSearchBeganWithinTheLag(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeSave, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(bank.searchLag - time.Second)
	if _, err := Pay(t.Context(), fake.Client, laggingBank{bank, fake}, order); !errors.Is(err, ErrSearchMayLag) {
		t.Fatalf("got %v, want %v", err, ErrSearchMayLag)
	}
	payOnce(t, fake, bank)
}

var errTimeout = errors.New("the bank said 504")

// timingOutBank charges, but its response is lost.
type timingOutBank struct{ Bank }

func (b timingOutBank) Charge(ctx context.Context, order Order) (Receipt, error) {
	_, err := b.Bank.Charge(ctx, order)
	return Receipt{}, errors.Join(err, errTimeout)
}

func TestARetryFindsTheChargeASecondAfterATimeout(t *testing.T) {
	fake, bank := setUp(t)
	if _, err := Pay(t.Context(), fake.Client, timingOutBank{bank}, order); !errors.Is(err, errTimeout) {
		t.Fatalf("got %v, want %v", err, errTimeout)
	}
	failedAt := fake.Now()
	payOnce(t, fake, bank)
	if waited := fake.Now().Sub(failedAt); waited != time.Second {
		t.Errorf("the retry waited %v on the fake's clock, want 1s", waited)
	}
}

func TestABankWithoutASearchLagIsRejected(t *testing.T) {
	fake, bank := setUp(t)
	bank.searchLag = 0
	if _, err := Pay(t.Context(), fake.Client, bank, order); !errors.Is(err, errNoSearchLag) {
		t.Fatalf("got %v, want %v", err, errNoSearchLag)
	}
}

func TestAnotherAmountIsRefused(t *testing.T) {
	fake, bank := setUp(t)
	payOnce(t, fake, bank)
	_, err := Pay(t.Context(), fake.Client, bank, Order{ID: order.ID, Cents: 1})
	if !errors.Is(err, syllecta.ErrFingerprintMismatch) {
		t.Fatalf("got %v, want %v", err, syllecta.ErrFingerprintMismatch)
	}
}
