package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

// The first call charges. The second call has the same scope and key, and gets the saved receipt.
func ExampleOnce() {
	c := newFakeCluster().Client // in a program: client.New()

	type Receipt struct{ ChargeID string }
	charge := func(context.Context, *client.Lock) (Receipt, error) {
		fmt.Println("charging the card")
		return Receipt{ChargeID: "ch_1"}, nil
	}
	for range 2 {
		receipt, err := client.Once(context.Background(), c, "charge-order", "order-1", charge, client.AtMostOnce(), client.SafeErrors(nothingHappened))
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println("paid with", receipt.ChargeID)
	}
	// Output:
	// charging the card
	// paid with ch_1
	// paid with ch_1
}

// A worker dies after the charge, before the receipt is saved. The retry asks the bank first, and does not charge again.
func ExampleOnce_reconcile() {
	fake := newFakeCluster()
	bank := map[string]string{} // the charge of each order

	pay := func(order string) (string, error) {
		charge := func(context.Context, *client.Lock) (string, error) {
			fmt.Println("charging the card")
			bank[order] = "ch_1"
			return bank[order], nil
		}
		findCharge := func(context.Context, *client.Lock) (string, bool, error) {
			fmt.Println("asking the bank")
			chargeID, found := bank[order] // with a real bank, return an error unless the response is certain
			return chargeID, found, nil
		}
		return client.Once(context.Background(), fake.Client, "charge-order", order, charge, client.Reconcile(findCharge), client.SafeErrors(nothingHappened))
	}

	fake.Crash(clienttest.BeforeSave, func() { pay("order-1") })
	fake.Advance(time.Minute) // the dead worker's lease expires

	chargeID, err := pay("order-1")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("paid with", chargeID)
	// Output:
	// charging the card
	// asking the bank
	// paid with ch_1
}

// After a safe error, the next call runs the function again. An error that is wrapped in Final is saved like a result.
func ExampleOnce_final() {
	c := newFakeCluster().Client // in a program: client.New()

	attempts := 0
	charge := func(context.Context, *client.Lock) (string, error) {
		if attempts++; attempts == 1 {
			return "", errClosed
		}
		return "", client.Final(errors.New("the card was declined"))
	}
	for range 3 {
		_, err := client.Once(context.Background(), c, "charge-order", "order-1", charge, client.AtMostOnce(), client.SafeErrors(nothingHappened))
		fmt.Printf("%v (attempts: %d)\n", err, attempts)
	}
	// Output:
	// the bank is closed (attempts: 1)
	// the card was declined (attempts: 2)
	// the card was declined (attempts: 2)
}

var errClosed = errors.New("the bank is closed")

func nothingHappened(err error) bool { return errors.Is(err, errClosed) }

// newFakeCluster returns a cluster in memory. An example has no testing.T of its own.
func newFakeCluster() *clienttest.Cluster { return clienttest.NewCluster(new(testing.T)) }
