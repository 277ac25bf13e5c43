package main

import (
	"context"
	"slices"
	"strings"
	"time"
)

// peer is one of the systems that the benchmark compares, such as Syllecta, etcd or Redis. Each of them grants locks.
type peer interface {
	// name identifies the peer in -only, in tables and in results.
	name() string
	// settings describes in one line how the peer is configured.
	settings() string
	// prepare finds the peer's programs or builds them in dir, and returns their version. An error means that the machine
	// lacks them.
	prepare(ctx context.Context, dir string) (version string, err error)
	// start starts the peer, and returns once it can serve. The peer keeps its data in dir, which exists and is empty.
	start(ctx context.Context, dir string) (*system, error)
	// work lists the scenarios that the peer supports.
	work() []string
}

// system is a running peer.
type system struct {
	servers []*server
	connect connect
}

// connect prepares the workers of a task, and returns the function that measures them. The returned function hangUp closes
// the workers' connections.
type connect func(ctx context.Context, t task) (run turn, hangUp func(), err error)

// A turn is one measurement of one system: the function warms the system up, and then measures it once. If any request
// fails, the whole turn fails.
type turn func(ctx context.Context, m *meter) (measurement, error)

// task is a load under which the systems are compared.
type task struct {
	Scenario    string
	Connections int
	warmUp      time.Duration
	duration    time.Duration
	// orders generates the results that are saved in the scenario "job".
	orders  orders
	preload int // how many preloaded keys each of our clusters has
}

// These are the scenarios. A measured operation is one claim. In the scenarios "job" and "complete", the operation also
// includes the request that saves the result.
const (
	jobWork      = "job"      // claim a new key, and save an order (JSON) as its result
	claimWork    = "claim"    // claim a new key each time
	replayWork   = "replay"   // claim keys whose result is already saved
	coldWork     = "cold"     // claim preloaded keys at random, so hardly any was read recently
	completeWork = "complete" // claim a key, and save its result
	batchWork    = "batch"    // send claims in batches of a hundred
)

var scenarios = []string{jobWork, claimWork, replayWork, coldWork, completeWork, batchWork}

// maxBatchConnections is how many batches may be in flight. A node queues at most 8192 claims of one tenant, and refuses
// further ones as busy. So with more connections, the benchmark would measure refusals.
const maxBatchConnections = 64

// In the scenario "replay", each worker first saves savedKeys results of bodyBytes each. The workers that use plain HTTP
// repeat this preparation before every measurement, so savedKeys is small.
const (
	savedKeys = 16
	bodyBytes = 200
)

// tasks combines the scenarios with the numbers of connections.
func tasks(o options) []task {
	var all []task
	results := newOrders(o.resultBytes)
	for _, scenario := range o.work {
		for _, n := range o.connections {
			if scenario != batchWork || n <= maxBatchConnections {
				all = append(all, task{
					Scenario: scenario, Connections: n, warmUp: o.warmUp, duration: o.duration, orders: results, preload: o.preload,
				})
			}
		}
	}
	return all
}

// peerNames are the values that -only accepts.
var peerNames = slices.Concat(ourNames, []string{
	"etcd", "nats", "postgres", "redis", "redis-wait", tsPrefix + redisRow, pythonPrefix + redisRow,
})

// ourNames are the names of the peers that are Syllecta itself. They differ in how the nodes are called.
var ourNames = slices.Concat(
	[]string{ourName, goClientName, redisEndpointName}, tlsNames, []string{tsPrefix + clientRow, pythonPrefix + clientRow},
)

// tlsNames are the peers that use TLS. They are measured only if -only names them, because no other product is measured with TLS.
var tlsNames = []string{followerName, balancerName, goBalancerName}

// directNames maps each peer with TLS to the peer whose workers call the leader directly, without TLS.
var directNames = map[string]string{followerName: ourName, balancerName: ourName, goBalancerName: goClientName}

const (
	ourName           = "syllecta"               // our nodes, called over plain HTTP
	goClientName      = "go-client"              // our nodes, called through api/client
	redisEndpointName = "lock-listener"          // our nodes, called by a Redis client
	followerName      = "tls-follower"           // our nodes, called by HTTPS through a follower
	balancerName      = "tls-balancer"           // our nodes, called by HTTPS through HAProxy
	goBalancerName    = "go-client-tls-balancer" // our nodes, called by api/client through HAProxy
	// baselineSuffix is appended to the name of a peer that uses the binary of -baseline or the clients of
	// -baseline-clients.
	baselineSuffix = "-baseline"
)

// Each peer has a row in the table of results. If the peer's client is not written in Go, the row's name consists of the
// language and the system, such as ts-client and ts-redis.
const (
	tsPrefix, pythonPrefix = "ts-", "python-"
	clientRow, redisRow    = "client", "redis"
)

// languageOf returns the language prefix of a peer's name, such as "ts-". The prefix is empty for Go.
func languageOf(name string) string {
	for _, prefix := range []string{tsPrefix, pythonPrefix} {
		if strings.HasPrefix(name, prefix) {
			return prefix
		}
	}
	return ""
}

// newPeers returns the peers to measure. Each baseline directly follows the new build that it is compared with, so that the
// two are measured close together in time.
func newPeers(o options) []peer {
	results := newOrders(o.resultBytes)
	all := tasks(o)
	ours := &syllecta{given: o.syllecta != "", binary: o.syllecta, preload: o.preload, orders: results}
	before := &syllecta{suffix: baselineSuffix, given: true, binary: o.baseline, preload: o.preload, orders: results}
	if o.baseline == "" { // only the clients differ
		before.given = ours.given
		before.binary = ours.binary
	}
	ts := &language{prefix: tsPrefix, install: installTypeScript, redisLibrary: "ioredis, one connection for all workers"}
	python := &language{
		prefix: pythonPrefix, install: installPython, redisLibrary: "redis-py with asyncio, a connection for each worker",
	}
	peers := []peer{
		ours, before,
		goClient{ours}, goClient{before},
		redisEndpoint{ours}, redisEndpoint{before},
		tlsFollower{ours}, tlsFollower{before},
		tlsBalancer{ours}, tlsBalancer{before},
		goClientBalancer{tlsBalancer{ours}}, goClientBalancer{tlsBalancer{before}},
		&etcd{}, &nats{}, &postgres{maxConnections: o.mostConnections()}, &redis{}, &redis{replicas: 2},
		languageClient{ours, ts}, languageClient{before, ts.from(o.clients)}, languageRedis{&redis{}, ts},
		languageClient{ours, python}, languageClient{before, python.from(o.clients)}, languageRedis{&redis{}, python},
	}
	return slices.DeleteFunc(peers, func(p peer) bool {
		hasWork := slices.ContainsFunc(all, func(t task) bool { return slices.Contains(p.work(), t.Scenario) })
		return !hasWork || !o.wants(p.name())
	})
}
