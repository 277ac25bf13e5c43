package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

func TestAWaitForAnIdleHolderEndsEarly(t *testing.T) {
	t.Parallel()
	var cases sync.WaitGroup
	defer cases.Wait()
	for name, hold := range map[string]func(context.Context, *client.Client){
		"claim": func(ctx context.Context, c *client.Client) { _, _ = c.Claim(ctx, "pay", "1") },
		"claim of another goroutine": func(ctx context.Context, c *client.Client) {
			var other sync.WaitGroup
			other.Go(func() { _, _ = c.Claim(ctx, "pay", "1") })
			other.Wait()
		},
		"work that waits for the test": func(ctx context.Context, c *client.Client) {
			began := make(chan struct{})
			work := func(context.Context, *client.Lock) (int, error) { close(began); <-ctx.Done(); return 0, nil }
			cases.Go(func() { _, _ = client.Once(ctx, c, "pay", "1", work) })
			<-began
		},
		"lock": func(ctx context.Context, c *client.Client) { _, _ = c.Lock(ctx, "pay", "1") },
		"ambiguous failure": func(ctx context.Context, c *client.Client) {
			_, _ = client.Once(ctx, c, "pay", "1", func(context.Context, *client.Lock) (int, error) { return 0, io.EOF }, client.AtMostOnce())
		},
	} {
		plain, _ := clienttest.New(t)
		for _, c := range []*client.Client{plain, clienttest.NewCluster(t).Client} {
			cases.Go(func() {
				ctx, cancel := context.WithCancel(t.Context())
				defer time.AfterFunc(20*time.Second, cancel).Stop()
				defer cancel()
				hold(ctx, c)
				if _, err := client.Once(ctx, c, "pay", "1", new(shop).charge); !errors.Is(err, client.ErrInProgress) {
					t.Errorf("%s: error of Once = %v, want ErrInProgress", name, err)
				}
			})
		}
	}
}

func TestASlowHolderIsWaitedFor(t *testing.T) {
	t.Parallel()
	c, _ := clienttest.New(t)
	var callers sync.WaitGroup
	for range 2 {
		callers.Go(func() {
			slow := func(_ context.Context, _ *client.Lock) (int, error) {
				time.Sleep(2500 * time.Millisecond)
				return 7, nil
			}
			if got, err := client.Once(t.Context(), c, "pay", "1", slow); got != 7 {
				t.Errorf("Once = %d, %v; want 7", got, err)
			}
		})
	}
	callers.Wait()
}

// loggingTest keeps what the fake writes to the test's log.
type loggingTest struct {
	testing.TB
	log string
}

func (t *loggingTest) Logf(format string, args ...any) { t.log += fmt.Sprintf(format, args...) }

// waitForWorkerPool calls Once while the holder waits for another goroutine, for longer than the fake's grace.
func waitForWorkerPool(ctx context.Context, c *client.Client) (int, error) {
	began, receipt := make(chan struct{}), make(chan int)
	var holder sync.WaitGroup
	defer holder.Wait()
	holder.Go(func() {
		_, _ = client.Once(ctx, c, "pay", "1", func(context.Context, *client.Lock) (int, error) { close(began); return <-receipt, nil })
	})
	<-began
	time.AfterFunc(3*time.Second, func() { receipt <- 7 })
	return client.Once(ctx, c, "pay", "1", new(shop).charge)
}

func TestRealWaitsOutlastAHolderThatSeemsIdle(t *testing.T) {
	t.Parallel()
	fake := clienttest.NewCluster(t)
	fake.UseRealWaits()
	if got, err := waitForWorkerPool(t.Context(), fake.Client); got != 7 {
		t.Errorf("result of the waiting caller = %d, %v; want 7", got, err)
	}
}

func TestAnEarlyEndOfAWaitNamesRealWaits(t *testing.T) {
	t.Parallel()
	logging := &loggingTest{TB: t}
	c, _ := clienttest.New(logging)
	_, _ = c.Claim(t.Context(), "pay", "1")
	if _, err := client.Once(t.Context(), c, "pay", "1", new(shop).charge); err != client.ErrInProgress {
		t.Errorf("error of Once = %v, want exactly ErrInProgress", err)
	}
	if !strings.Contains(logging.log, "call UseRealWaits") {
		t.Errorf("log = %q, want the advice to call UseRealWaits", logging.log)
	}
}

func TestAResultIsKeptFor90Days(t *testing.T) {
	t.Parallel()
	s := &shop{Cluster: clienttest.NewCluster(t)}
	for _, want := range []int{1, 1, 2} {
		if got, err := client.Once(t.Context(), s.Client, "pay", "1", s.charge, client.TTL(90*24*time.Hour)); got != want {
			t.Errorf("got %d, %v, want %d", got, err, want)
		}
		s.Advance(89 * 24 * time.Hour)
	}
}
