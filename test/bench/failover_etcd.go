package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// etcd's client, clientv3, sets no timeout, and does not retry a write that may have arrived. So the benchmark does both,
// with this timeout and this pause between attempts.
//
// A request that a follower has forwarded to a dead leader waits for the whole timeout before it is retried. So the shorter
// the timeout, the better etcd's failover time looks.
const (
	failoverEtcdTimeout = 500 * time.Millisecond
	failoverEtcdPause   = 25 * time.Millisecond
)

func (e *etcd) startForFailover(ctx context.Context, dir string, o orders) (*failoverCluster, error) {
	s, err := e.start(ctx, dir)
	if err != nil {
		return nil, err
	}
	var c etcdCluster
	for _, server := range s.servers {
		for _, arg := range server.args {
			if endpoint, ok := strings.CutPrefix(arg, "--advertise-client-urls="); ok {
				c.endpoints = append(c.endpoints, endpoint)
			}
		}
	}
	return &failoverCluster{
		settings: fmt.Sprintf("three nodes, defaults; clientv3 with all endpoints; a Txn for the claim and one for the result, "+
			"each with a timeout of %s and repeated %s after a failure", failoverEtcdTimeout, failoverEtcdPause),
		servers: s.servers,
		leader: func(ctx context.Context) (int, error) {
			endpoint, err := c.leader(ctx)
			return slices.Index(c.endpoints, endpoint), err
		},
		dial: func(ctx context.Context) (failoverClient, error) { return dialFailoverEtcd(ctx, c.endpoints, o) },
	}, nil
}

// failoverEtcd does jobs with requests that are safe to repeat.
type failoverEtcd struct {
	kv     clientv3.KV
	lease  clientv3.LeaseID
	orders orders
}

func dialFailoverEtcd(ctx context.Context, endpoints []string, o orders) (failoverClient, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: dialPatience, Logger: zap.NewNop()})
	if err != nil {
		return failoverClient{}, err
	}
	hangUp := func() { _ = client.Close() } // nothing is in flight any more
	ctx, cancel := context.WithTimeout(ctx, dialPatience)
	defer cancel()
	lease, err := repeatFailoverEtcd(ctx, func(ctx context.Context) (*clientv3.LeaseGrantResponse, error) {
		return client.Grant(ctx, claimTTLSeconds)
	})
	if err != nil {
		hangUp()
		return failoverClient{}, fmt.Errorf("granting the lease: %w", err)
	}
	e := failoverEtcd{kv: client, lease: lease.ID, orders: o}
	return failoverClient{job: e.job, has: e.has, hangUp: hangUp}, nil
}

func (e failoverEtcd) job(ctx context.Context, key string) error {
	token := rand.Text()
	if err := e.putIf(ctx, clientv3.Compare(clientv3.CreateRevision(key), "=", 0), key, token, errNotGranted); err != nil {
		return err
	}
	return e.putIf(ctx, clientv3.Compare(clientv3.Value(key), "=", token), key, string(e.orders.encoded(key)), errNotSaved)
}

// putIf writes the value if the condition holds, and otherwise returns the error `refused`. It also succeeds if the key has
// the value already, because then an earlier attempt has arrived and its response was lost.
func (e failoverEtcd) putIf(ctx context.Context, condition clientv3.Cmp, key, value string, refused error) error {
	response, err := repeatFailoverEtcd(ctx, func(ctx context.Context) (*clientv3.TxnResponse, error) {
		return e.kv.Txn(ctx).
			If(condition).
			Then(clientv3.OpPut(key, value, clientv3.WithLease(e.lease))).
			Else(clientv3.OpGet(key)).
			Commit()
	})
	if err != nil || response.Succeeded {
		return err
	}
	if found := response.Responses[0].GetResponseRange().Kvs; len(found) == 0 || string(found[0].Value) != value {
		return refused
	}
	return nil
}

func (e failoverEtcd) has(ctx context.Context, key string) (bool, error) {
	response, err := repeatFailoverEtcd(ctx, func(ctx context.Context) (*clientv3.GetResponse, error) {
		return e.kv.Get(ctx, key)
	})
	if err != nil {
		return false, err
	}
	return len(response.Kvs) == 1 && slices.Equal(response.Kvs[0].Value, e.orders.encoded(key)), nil
}

// repeatFailoverEtcd sends a request until it gets a response or ctx ends. clientv3 sends each attempt to the next endpoint.
func repeatFailoverEtcd[T any](ctx context.Context, send func(context.Context) (T, error)) (T, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, failoverEtcdTimeout)
		response, err := send(attempt)
		cancel()
		if err == nil {
			return response, nil
		}
		select {
		case <-ctx.Done():
			return response, errors.Join(context.Cause(ctx), err)
		case <-time.After(failoverEtcdPause):
		}
	}
}
