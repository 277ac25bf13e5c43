package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

func TestObserverGetsTheOutcomeOfEachCall(t *testing.T) {
	t.Parallel()
	errSafe, errTimeout := errors.New("declined"), errors.New("timeout")
	safe := client.SafeErrors(func(err error) bool { return err == errSafe })
	found := client.Reconcile(func(context.Context, *client.Lock) (int, bool, error) { return 1, true, nil })
	for name, c := range map[string]struct {
		options []client.ClaimOption
		errors  []error // of the work in each call; the lease expires between the calls
		want    []client.Outcome
	}{
		"a retry":           {nil, []error{nil, nil}, []client.Outcome{"ran", "replayed"}},
		"a plain failure":   {nil, []error{errTimeout, nil}, []client.Outcome{"ran", "ran"}},
		"a final failure":   {nil, []error{client.Final(errSafe), nil}, []client.Outcome{"ran", "replayed"}},
		"a safe failure":    {[]client.ClaimOption{safe}, []error{errSafe, nil}, []client.Outcome{"ran", "ran"}},
		"an ambiguous one":  {[]client.ClaimOption{safe}, []error{errTimeout, nil}, []client.Outcome{"in_doubt", "took_over"}},
		"a found charge":    {[]client.ClaimOption{safe, found}, []error{errTimeout, nil}, []client.Outcome{"in_doubt", "took_over"}},
		"a key that blocks": {[]client.ClaimOption{safe, client.AtMostOnce()}, []error{errTimeout, nil}, []client.Outcome{"in_doubt", "refused"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var seen []client.Observation
			observed, clock := clienttest.New(t)
			client.WithObserver(func(_ context.Context, o client.Observation) { seen = append(seen, o) })(observed)

			var got []client.Outcome
			for i, failure := range c.errors {
				_, err := client.Once(t.Context(), observed, "s", "k", func(context.Context, *client.Lock) (int, error) { return 1, failure }, c.options...)
				if len(seen) != i+1 {
					t.Fatalf("the observer was called %d times for %d calls", len(seen), i+1)
				}
				checkObservation(t, seen[i], err)
				got = append(got, seen[i].Outcome)
				clock.Advance(time.Minute)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func checkObservation(t *testing.T, o client.Observation, returned error) {
	t.Helper()
	if o.Scope != "s" || o.Key != "k" {
		t.Errorf("the record is %s/%s, want s/k", o.Scope, o.Key)
	}
	if o.Err != returned {
		t.Errorf("Err = %v, want %v", o.Err, returned)
	}
	ranNothing := o.Outcome == client.OutcomeReplayed || o.Outcome == client.OutcomeRefused
	if o.WorkStartedAt.IsZero() != ranNothing {
		t.Errorf("WorkStartedAt is %v for the outcome %s", o.WorkStartedAt, o.Outcome)
	}
	times := []time.Time{o.StartedAt, o.WorkStartedAt, o.EndedAt}
	if ranNothing {
		times = []time.Time{o.StartedAt, o.EndedAt}
	}
	if o.StartedAt.IsZero() || !slices.IsSortedFunc(times, time.Time.Compare) {
		t.Errorf("the times of %+v are not in order", o)
	}
}

func TestObserverSeesAPanicOfTheWork(t *testing.T) {
	t.Parallel()
	var got client.Outcome
	observed, _ := clienttest.New(t)
	client.WithObserver(func(_ context.Context, o client.Observation) { got = o.Outcome })(observed)
	defer func() {
		if failure := recover(); failure != "crash" || got != client.OutcomeInDoubt {
			t.Errorf("got the panic %v and the outcome %q, want crash and in_doubt", failure, got)
		}
	}()
	client.Once(t.Context(), observed, "s", "k", func(context.Context, *client.Lock) (int, error) { panic("crash") })
}

func TestPanicOfTheObserverChangesNothing(t *testing.T) {
	t.Parallel()
	observed, _ := clienttest.New(t)
	client.WithObserver(func(context.Context, client.Observation) { panic("broken") })(observed)
	for _, value := range []int{1, 2} {
		got, err := client.Once(t.Context(), observed, "s", "k", func(context.Context, *client.Lock) (int, error) { return value, nil })
		if got != 1 || err != nil {
			t.Errorf("got %d, %v; want the first value", got, err)
		}
	}
}
