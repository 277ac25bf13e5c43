package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/bench"
)

const (
	ourScope  = "bench"
	batchSize = 100
)

// ourCluster is a running Syllecta cluster.
type ourCluster struct {
	servers        []*server
	urls           []string
	apiKey         string
	redisAddresses []string // the addresses of the Redis-compatible endpoints, in the order of urls
	caFile         string   // empty without TLS
}

// clientWith returns a client of all nodes.
func (c *ourCluster) clientWith(more ...client.Option) (*client.Client, error) {
	options := append([]client.Option{client.WithServers(c.urls...)}, more...)
	if c.caFile != "" {
		options = append(options, client.WithCAFile(c.caFile))
	}
	return client.New(options...)
}

// leader returns the leader's index in urls.
func (c *ourCluster) leader(ctx context.Context) (int, error) {
	admin, err := c.clientWith(client.WithAdminToken(ourAdminToken))
	if err != nil {
		return 0, err
	}
	status, err := admin.Status(ctx)
	if err != nil {
		return 0, err
	}
	for i := range c.urls {
		if nodeName(i) == status.LeaderID {
			return i, nil
		}
	}
	return 0, errors.New("the cluster has no leader")
}

// overHTTP generates the load with the code of `syllecta bench`. It returns a turn, which is a function that warms the
// cluster up and measures it once. Each turn opens new connections before its warm-up.
func (c *ourCluster) overHTTP(_ context.Context, t task) (turn, func(), error) {
	cluster := bench.Cluster{APIKey: c.apiKey}
	for _, address := range c.urls {
		u, err := url.Parse(address)
		if err != nil {
			return nil, nil, err
		}
		cluster.Servers = append(cluster.Servers, u)
	}
	o := bench.Options{
		Scenario: t.Scenario, Connections: t.Connections, Duration: t.duration, WarmUp: t.warmUp, Timeout: requestPatience,
		KeyBytes: keyBytes, BodyBytes: bodyBytes, Keys: savedKeys * t.Connections, BatchSize: batchSize,
		TTLSeconds: claimTTLSeconds, Scope: ourScope,
	}
	return func(ctx context.Context, m *meter) (measurement, error) {
		var elapsed time.Duration // the length of the last phase, which is the measured one
		var used usage
		var meterErr error
		result, err := bench.Run(ctx, cluster, o, func(string, time.Duration, func() (int64, int64)) func() {
			stop := m.start()
			return func() { elapsed, used, meterErr = stop() }
		})
		if err := errors.Join(err, meterErr); err != nil {
			return measurement{}, err
		}
		// Compute the rate again from the meter's duration. The duration that package bench has measured is too long,
		// because it includes the call of m.start.
		result.OperationsPerSecond = float64(result.Operations) / elapsed.Seconds()
		return checked(result, t.Scenario, used)
	}, func() {}, o.Check()
}

// checked returns the measurement, or an error unless every request got the expected response.
func checked(r *bench.Result, scenario string, used usage) (measurement, error) {
	for kind, count := range r.Errors {
		if count > 0 {
			return measurement{}, fmt.Errorf("%d requests failed, and %d did not: %s", count, r.Requests, kind)
		}
	}
	right := "locked"
	if scenario == replayWork {
		right = "cached"
	}
	outcomes := map[string]int64{"locked": r.Outcomes.Locked, "cached": r.Outcomes.Cached, "inProgress": r.Outcomes.InProgress}
	for outcome, count := range outcomes {
		if count > 0 && outcome != right {
			return measurement{}, fmt.Errorf("%d of %d claims: %s", count, r.Operations, outcome)
		}
	}
	m := measurement{
		Operations: r.Operations, OperationsPerSecond: r.OperationsPerSecond,
		P50Ms: r.LatencyMs.P50, P99Ms: r.LatencyMs.P99,
	}
	if m.Operations == 0 || m.OperationsPerSecond <= 0 {
		return measurement{}, errors.New("nothing was answered within the measured time")
	}
	m.charge(used)
	return m, nil
}
