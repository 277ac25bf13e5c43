package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

// TestAGoroutineOfTheWorkAsksForItsKey has work of a minute, which does not wait for that goroutine.
func TestAGoroutineOfTheWorkAsksForItsKey(t *testing.T) {
	t.Parallel()
	once := func(wait time.Duration) func(context.Context, *client.Client) (int, error) {
		return func(ctx context.Context, c *client.Client) (int, error) {
			return client.Once(ctx, c, "s", "k", neverRuns[int], client.Wait(wait))
		}
	}
	for name, test := range map[string]struct {
		call  func(context.Context, *client.Client) (int, error)
		after time.Duration
		want  error
	}{
		"it gets the result": {once(time.Hour), time.Minute, nil},
		"from other work": {func(ctx context.Context, c *client.Client) (int, error) {
			return client.Once(context.Background(), c, "other", "k", func(context.Context, *client.Lock) (int, error) { return once(time.Hour)(ctx, c) })
		}, time.Minute, nil},
		"its wait ends": {once(5 * time.Second), 5 * time.Second, client.ErrReentrant},
		"its context ends": {func(ctx context.Context, c *client.Client) (int, error) {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			_, err := once(time.Hour)(ctx, c)
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the context's error, too", err)
			}
			return 0, err
		}, 5 * time.Second, client.ErrReentrant},
		"Lock does not wait for ever": {func(ctx context.Context, c *client.Client) (int, error) {
			_, err := c.Lock(ctx, "s", "k")
			return 0, err
		}, client.DefaultWait, client.ErrReentrant},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := clienttest.New(t)
			done, began := make(chan struct{}), time.Now()
			client.Once(t.Context(), c, "s", "k", func(ctx context.Context, _ *client.Lock) (int, error) {
				go func() {
					defer close(done)
					got, err := test.call(context.WithoutCancel(ctx), c)
					if took := time.Since(began).Round(time.Second); took != test.after {
						t.Errorf("%s: the call took %s, want %s", name, took, test.after)
					}
					if !errors.Is(err, test.want) {
						t.Errorf("%s: error = %v, want %v", name, err, test.want)
					}
					if err == nil && got != 7 {
						t.Errorf("%s: value = %d, want 7", name, got)
					}
				}()
				time.Sleep(time.Minute)
				return 7, nil
			})
			<-done
			time.Sleep(time.Minute) // a claim goes on for a while after its caller has left
		})
	}
}

func TestTheWorkItselfIsRefusedAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := clienttest.New(t)
		began := time.Now()
		_, err := client.Once(t.Context(), c, "s", "k", func(ctx context.Context, _ *client.Lock) (int, error) {
			return client.Once(ctx, c, "inner", "k", func(ctx context.Context, _ *client.Lock) (int, error) {
				return client.Once(ctx, c, "s", "k", neverRuns[int])
			})
		})
		if !errors.Is(err, client.ErrReentrant) || time.Since(began) != 0 {
			t.Errorf("got %v after %s, want ErrReentrant at once", err, time.Since(began))
		}
	})
}

func TestLockInTheContextOfKeepAlive(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		options     []client.ClaimOption
		held, after time.Duration
		want        error
	}{
		"it gets its turn":          {nil, 5 * time.Second, 5 * time.Second, nil},
		"it does not wait for ever": {nil, time.Minute, client.DefaultWait, client.ErrReentrant},
		"it may ask to wait longer": {[]client.ClaimOption{client.Wait(time.Hour)}, time.Minute, time.Minute, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := clienttest.New(t)
			first, err := c.Claim(t.Context(), "s", "k")
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := first.Lock.KeepAlive(t.Context())
			defer stop()
			defer time.AfterFunc(test.held, func() { first.Lock.Release(t.Context()) }).Stop()
			began := time.Now()
			second, err := c.Lock(context.WithoutCancel(ctx), "s", "k", test.options...)
			if took := time.Since(began).Round(time.Second); !errors.Is(err, test.want) || took != test.after {
				t.Errorf("%s: got %v after %s, want %v after %s", name, err, took, test.want, test.after)
			}
			if err == nil {
				second.Release(t.Context())
			}
		})
	}
}
