package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// In virtual time, one tenant pages through 50 endless searches at once.
func TestSearchesTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const partTakes, lasts = 10 * time.Millisecond, time.Minute
		var turns searchTurns
		var busy sync.WaitGroup
		parts, start := 0, time.Now()
		for range 50 {
			busy.Go(func() {
				for time.Since(start) < lasts {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					err := turns.run(ctx, 1, func() bool {
						parts++
						time.Sleep(partTakes)
						return true
					})
					if err != nil || ctx.Err() != nil {
						t.Errorf("a page is refused or late: %v, %v", err, ctx.Err())
					}
					cancel()
				}
			})
		}
		time.Sleep(lasts / 2)
		var seen []int
		err := turns.run(t.Context(), 2, func() bool {
			seen = append(seen, parts)
			return len(seen) < 5
		})
		if err != nil || len(seen) != 5 || seen[4]-seen[0] > 4 {
			t.Errorf("another tenant has its turns after the parts %v: %v", seen, err)
		}
		busy.Wait()
		if ran, all := time.Duration(parts)*partTakes, time.Since(start); ran > all/2+searchBurst || ran < all/3 {
			t.Errorf("searches ran for %s of %s", ran, all)
		}
	})
}

// Each listing waits for its turn, and no claim waits for a listing.
func TestListingsWaitForTheirTurn(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{BootstrapExpect: 1}))
	tenant := newTenant(t, n)
	listings := map[string]func(context.Context) error{
		"records": func(ctx context.Context) error {
			_, _, err := n.ListRecords(ctx, fsm.RecordQuery{Tenant: tenant, Limit: 1}, "")
			return err
		},
		"scopes": func(ctx context.Context) error {
			_, _, err := n.ListScopes(ctx, tenant, 1, "")
			return err
		},
		"locks": func(ctx context.Context) error {
			_, _, err := n.ListLocks(ctx, fsm.LockQuery{Tenant: tenant, Limit: 1}, "")
			return err
		},
		"a large payload": func(ctx context.Context) error { return n.InSearchTurn(ctx, tenant, func() {}) },
		"one key": func(ctx context.Context) error {
			_, _, err := n.ListLocks(ctx, fsm.LockQuery{Tenant: tenant, KeyFilter: fsm.KeyFilter{Key: "k"}, Limit: 1}, "")
			return err
		},
	}
	n.searches.take(t.Context(), tenant+1, func() {
		saveRandom(t, n, tenant, "", 1)
		for name, list := range listings {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if err := list(ctx); !errors.Is(err, ErrUnavailable) {
				t.Errorf("%s without a turn: %v", name, err)
			}
			cancel()
		}
	})
	for name, list := range listings {
		if err := list(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
