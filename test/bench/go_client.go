package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

// goClient is our cluster as a Go program uses it: all workers share one client, which batches their requests.
type goClient struct{ *syllecta }

func (g goClient) name() string { return goClientName + g.suffix }

func (goClient) settings() string {
	return "three nodes of Syllecta, defaults; Once or Claim of api/client, one client for all workers, which batches by itself"
}

func (goClient) work() []string { return []string{jobWork, claimWork, replayWork, coldWork} }

// start starts a separate cluster for the Go client. The benchmark also measures Syllecta over plain HTTP, but the two must
// not share a cluster. The Go client creates many records, which make snapshots expensive, and those snapshots would slow
// down the measurement of plain HTTP.
func (g goClient) start(ctx context.Context, dir string) (*system, error) {
	c, err := g.startCluster(ctx, dir, false)
	if err != nil {
		return nil, err
	}
	return &system{servers: c.servers, connect: func(ctx context.Context, t task) (turn, func(), error) {
		if t.Scenario == replayWork {
			return claiming(c.dialReplays)(ctx, t)
		}
		return claiming(c.dial)(ctx, t)
	}}, nil
}

// client returns a client without retries, so that a failed request makes the measurement invalid.
func (c *ourCluster) client() (*client.Client, error) {
	return c.clientWith(client.WithAPIKey(c.apiKey), client.WithoutRetries())
}

func (c *ourCluster) dial(_ context.Context, t task) ([]claim, func(), error) {
	shared, err := c.client()
	if err != nil {
		return nil, nil, err
	}
	do := claimNew(shared)
	switch t.Scenario {
	case jobWork:
		do = jobOnce(shared, t.orders)
	case coldWork:
		do = cold(t.preload, claimSaved(shared))
	}
	return slices.Repeat([]claim{do}, t.Connections), func() {}, nil
}

func claimNew(shared *client.Client) claim {
	return func(ctx context.Context, key string) error {
		got, err := shared.Claim(ctx, ourScope, key, client.TTL(claimTTLSeconds*time.Second))
		if err == nil && got.Lock == nil {
			return errNotGranted
		}
		return err
	}
}

func claimSaved(shared *client.Client) claim {
	return func(ctx context.Context, key string) error {
		got, err := shared.Claim(ctx, ourScope, key)
		if err == nil && got.Record == nil {
			return errNotReplayed
		}
		return err
	}
}

func jobOnce(shared *client.Client, o orders) claim { return workingOnce(shared, o).withoutWork() }

func workingOnce(shared *client.Client, o orders) workingJob {
	return func(ctx context.Context, key string, work func()) error {
		granted := false
		_, err := client.Once(ctx, shared, ourScope, key, func(context.Context, *client.Lock) (orderResult, error) {
			granted = true
			work()
			return o.of(key), nil
		})
		if err == nil && !granted {
			return errNotGranted
		}
		return err
	}
}

// dialReplays completes some records for each worker in advance. The worker then claims the keys of those records instead of
// new keys.
func (c *ourCluster) dialReplays(ctx context.Context, t task) ([]claim, func(), error) {
	shared, err := c.client()
	if err != nil {
		return nil, nil, err
	}
	claims := make([]claim, t.Connections)
	run := newRunName()
	group, ctx := errgroup.WithContext(ctx)
	for i := range claims {
		group.Go(func() (err error) {
			claims[i], err = replaying(ctx, shared, newKeys(run, i, t.Connections))
			return err
		})
	}
	return claims, func() {}, group.Wait()
}

// replaying completes savedKeys records for one worker. It returns a function that claims those records one after the other,
// so that each call gets a saved result.
func replaying(ctx context.Context, shared *client.Client, keys *keys) (claim, error) {
	result := types.Result{Body: []byte(`"` + strings.Repeat("x", bodyBytes-2) + `"`)}
	var saved [savedKeys]string
	for i := range saved {
		saved[i] = keys.take()
		lock, err := shared.Lock(ctx, ourScope, saved[i])
		if err != nil {
			return nil, err
		}
		if err := lock.Complete(ctx, result); err != nil {
			return nil, err
		}
	}
	next := 0
	replay := claimSaved(shared)
	return func(ctx context.Context, _ string) error {
		next++
		return replay(ctx, saved[next%savedKeys])
	}, nil
}
