package main

import "context"

// redisEndpoint is a Syllecta cluster that the benchmark calls with a Redis client, through the Redis-compatible endpoint.
// It gets the same load as the real Redis.
type redisEndpoint struct{ *syllecta }

func (e redisEndpoint) name() string { return redisEndpointName + e.suffix }

func (redisEndpoint) settings() string {
	return "three nodes of Syllecta, defaults and `--redis-addr`; SET NX EX by go-redis to the leader, a connection for each worker"
}

func (redisEndpoint) work() []string { return []string{claimWork} }

func (e redisEndpoint) start(ctx context.Context, dir string) (*system, error) {
	c, err := e.startCluster(ctx, dir, true)
	if err != nil {
		return nil, err
	}
	return &system{servers: c.servers, connect: claiming(c.dialRedisEndpoint)}, nil
}

// dialRedisEndpoint connects to the leader's Redis-compatible endpoint.
func (c *ourCluster) dialRedisEndpoint(ctx context.Context, t task) ([]claim, func(), error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, nil, err
	}
	return redisTarget{primary: c.redisAddresses[leader], password: c.apiKey}.dial(ctx, t)
}
