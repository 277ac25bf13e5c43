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
	// preloadRun begins the keys of -preload. Each cluster gets the same keys, and so the same results.
	preloadRun     = "preloaded-"
	preloadWorkers = 512
)

// preload saves the orders of n keys. Its client retries, because nothing is measured yet.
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

// saveOrder does a job with less CPU time than Once, which also decodes the result.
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

// preloadedKey scatters the keys as random ones are. A store that sorts its keys would find ascending ones easier.
func preloadedKey(i int) string {
	const odd = 0x9e3779b97f4a7c15 // so no two numbers have the same product
	return fmt.Sprintf("%s%016x%014x", preloadRun, uint64(i)*odd, uint64(i)*odd*odd>>8)
}

// cold gives replay one of n preloaded keys, at random, in place of each new key.
func cold(n int, replay claim) claim {
	return func(ctx context.Context, _ string) error { return replay(ctx, preloadedKey(rand.IntN(n))) }
}
