package main

import "context"

// lockListener is our cluster as a Redis client uses it. The load is that of the peer redis.
type lockListener struct{ *syllecta }

func (l lockListener) name() string { return listenerName + l.suffix }

func (lockListener) settings() string {
	return "three nodes of Syllecta, defaults and `--redis-addr`; SET NX EX by go-redis to the leader, a connection for each worker"
}

func (lockListener) work() []string { return []string{claimWork} }

func (l lockListener) start(ctx context.Context, dir string) (*system, error) {
	c, err := l.startCluster(ctx, dir, true)
	if err != nil {
		return nil, err
	}
	return &system{servers: c.servers, connect: claiming(c.dialListener)}, nil
}

// dialListener connects to the leader's lock listener.
func (c *ourCluster) dialListener(ctx context.Context, t task) ([]claim, func(), error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, nil, err
	}
	return redisTarget{primary: c.listeners[leader], password: c.apiKey}.dial(ctx, t)
}
