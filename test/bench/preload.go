package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

const (
	// preloadRun is the prefix of the keys that the flag -preload creates. Each cluster gets the same keys, and therefore
	// the same saved results.
	preloadRun     = "preloaded-"
	preloadWorkers = 512
)

// preload creates n records, each with a generated order as its saved result. Its client may retry, because nothing is
// measured yet.
func (c *ourCluster) preload(ctx context.Context, n int, o orders) error {
	shared, err := c.clientWith(client.WithAPIKey(c.apiKey))
	if err != nil {
		return err
	}
	if err := forPreloadedKeys(ctx, n, saveOrder(shared, o)); err != nil {
		return fmt.Errorf("-preload: %w", err)
	}
	return nil
}

// saveOrder returns a function that locks a key and saves the key's order as the result. That takes less CPU time than
// [client.Once], which also decodes the result.
func saveOrder(c *client.Client, o orders) claim {
	return func(ctx context.Context, key string) error {
		lock, err := c.Lock(ctx, ourScope, key)
		if err != nil {
			return err
		}
		return lock.Complete(ctx, types.Result{Body: o.encoded(key)})
	}
}

func forPreloadedKeys(ctx context.Context, n int, do claim) error {
	group, ctx := errgroup.WithContext(ctx)
	for worker := range preloadWorkers {
		group.Go(func() error {
			for i := worker; i < n; i += preloadWorkers {
				if err := do(ctx, preloadedKey(i)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

// preloadedKey returns the key with the number i. The keys are scattered like random ones, because ascending keys would
// favour a store that sorts its keys.
func preloadedKey(i int) string {
	const odd = 0x9e3779b97f4a7c15 // an odd factor gives each number a different product
	return fmt.Sprintf("%s%016x%014x", preloadRun, uint64(i)*odd, uint64(i)*odd*odd>>8)
}

// cold returns a function that ignores the key that it is given. Instead it picks one of the n preloaded keys at random, and
// calls replay with that key.
func cold(n int, replay claim) claim {
	return func(ctx context.Context, _ string) error { return replay(ctx, preloadedKey(rand.IntN(n))) }
}
