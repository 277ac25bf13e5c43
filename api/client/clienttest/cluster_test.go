package clienttest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

type shop struct {
	*clienttest.Cluster
	charges int
}

func (s *shop) charge(context.Context, *client.Lock) (int, error) {
	s.charges++
	return s.charges, nil
}

func (s *shop) reconcile() client.ClaimOption {
	return client.Reconcile(func(context.Context, *client.Lock) (int, bool, error) { return s.charges, s.charges > 0, nil })
}

// withoutSleeping runs a test in a bubble, whose time shows whether a caller has slept for a lease or a wait.
func withoutSleeping(t *testing.T, test func(*testing.T, *shop)) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		test(t, &shop{Cluster: clienttest.NewCluster(t)})
		if slept := time.Since(began); slept > 500*time.Millisecond {
			t.Errorf("the test slept for %s, want at most 500ms", slept)
		}
	})
}

func TestCrash(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		point                  clienttest.CrashPoint
		reconciles, atMostOnce bool
		charges                int
		want                   error
	}{
		"before the work":               {point: clienttest.BeforeWork, charges: 1},
		"before the save":               {point: clienttest.BeforeSave, charges: 2},
		"before the work, reconciled":   {point: clienttest.BeforeWork, reconciles: true, charges: 1},
		"before the save, reconciled":   {point: clienttest.BeforeSave, reconciles: true, charges: 1},
		"before the work, at most once": {point: clienttest.BeforeWork, atMostOnce: true, want: client.ErrOutcomeUnknown},
		"before the save, at most once": {point: clienttest.BeforeSave, atMostOnce: true, charges: 1, want: client.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			withoutSleeping(t, func(t *testing.T, s *shop) {
				var options []client.ClaimOption
				if c.reconciles {
					options = append(options, s.reconcile())
				}
				if c.atMostOnce {
					options = append(options, client.AtMostOnce())
				}
				pay := func() error {
					_, err := client.Once(t.Context(), s.Client, "pay", "1", s.charge, options...)
					return err
				}
				s.Crash(c.point, func() { _ = pay() })
				if err := pay(); !errors.Is(err, client.ErrInProgress) {
					t.Errorf("error during the lease = %v, want ErrInProgress", err)
				}
				s.Advance(time.Minute)
				if err := pay(); !errors.Is(err, c.want) || s.charges != c.charges {
					t.Errorf("got %v after %d charges, want %v after %d", err, s.charges, c.want, c.charges)
				}
			})
		})
	}
}

func TestARetryAfterAnErrorSkipsTheLease(t *testing.T) {
	t.Parallel()
	withoutSleeping(t, func(t *testing.T, s *shop) {
		for _, want := range []int{0, 1} {
			got, err := client.Once(t.Context(), s.Client, "pay", "1", func(context.Context, *client.Lock) (int, error) {
				s.charges++
				return 0, errors.New("lost")
			}, s.reconcile(), client.Lease(20*time.Second))
			if got != want || s.charges != 1 {
				t.Errorf("got %d, %v after %d charges, want %d", got, err, s.charges, want)
			}
		}
	})
}

func TestTheClockEndsAWait(t *testing.T) {
	t.Parallel()
	withoutSleeping(t, func(t *testing.T, s *shop) {
		if _, err := s.Client.Claim(t.Context(), "pay", "1"); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() {
			_, err := client.Once(t.Context(), s.Client, "pay", "1", s.charge)
			ended <- err
		}()
		for _, d := range []time.Duration{29 * time.Second, time.Second} {
			if synctest.Wait(); len(ended) > 0 {
				t.Fatal("the wait has ended early")
			}
			s.Advance(d)
		}
		if err := <-ended; !errors.Is(err, client.ErrInProgress) {
			t.Errorf("error at the end of the wait = %v, want ErrInProgress", err)
		}
	})
}
