package clienttest_test

import (
	"context"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
)

func TestResultsExpireByTheClock(t *testing.T) {
	t.Parallel()
	c, clock := clienttest.New(t)
	began, runs := clock.Now(), 0
	for _, step := range []struct {
		advance time.Duration
		want    int
	}{{0, 1}, {24*time.Hour - time.Millisecond, 1}, {time.Millisecond, 2}} {
		clock.Advance(step.advance)
		got, err := client.Once(t.Context(), c, "orders", "1", func(context.Context, *client.Lock) (int, error) {
			runs++
			return runs, nil
		})
		if got != step.want || err != nil {
			t.Errorf("after %s: got %d, %v, want %d", clock.Now().Sub(began), got, err, step.want)
		}
	}
}

func TestOtherRequestsAreRefused(t *testing.T) {
	t.Parallel()
	c, _ := clienttest.New(t)
	if _, err := c.Plans(t.Context()); client.CodeOf(err) != "not_found" {
		t.Errorf("error of Plans = %v, want the code not_found", err)
	}
}
