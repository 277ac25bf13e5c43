package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	syllecta "github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

var order = Order{ID: "order-1", Cents: 4200}

func setUp(t *testing.T) (*clienttest.Cluster, fileBank) {
	return clienttest.NewCluster(t), fileBank{filepath.Join(t.TempDir(), "bank.json")}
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

func TestTheWorkerDiedAfterTheChargeAndTheRetryDoesNotChargeAgain(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeSave, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(lease)
	payOnce(t, fake, bank)
}

func TestTheWorkerDiedBeforeTheChargeAndTheRetryCharges(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeWork, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(lease)
	payOnce(t, fake, bank)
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

type laggingBank struct{ Bank }

func (laggingBank) FindCharge(context.Context, string) (Receipt, bool, error) {
	return Receipt{}, false, nil
}

func (laggingBank) SearchLag() time.Duration { return time.Hour }

func TestNothingIsChargedWhileTheSearchMayLag(t *testing.T) {
	fake, bank := setUp(t)
	fake.Crash(clienttest.BeforeSave, func() { Pay(t.Context(), fake.Client, bank, order) })
	fake.Advance(lease)
	if _, err := Pay(t.Context(), fake.Client, laggingBank{bank}, order); !errors.Is(err, ErrSearchMayLag) {
		t.Fatalf("got %v, want %v", err, ErrSearchMayLag)
	}
	payOnce(t, fake, bank)
}

func TestAnotherAmountIsRefused(t *testing.T) {
	fake, bank := setUp(t)
	payOnce(t, fake, bank)
	_, err := Pay(t.Context(), fake.Client, bank, Order{ID: order.ID, Cents: 1})
	if !errors.Is(err, syllecta.ErrFingerprintMismatch) {
		t.Fatalf("got %v, want %v", err, syllecta.ErrFingerprintMismatch)
	}
}
