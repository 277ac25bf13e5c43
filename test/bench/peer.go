package main

import (
	"context"
	"slices"
	"strings"
	"time"
)

// peer is a system that grants locks.
type peer interface {
	// name is the peer's word in -only, in tables and in results.
	name() string
	// settings says in a line what is started.
	settings() string
	// prepare finds or builds the peer's programs, in dir, and returns their version. An error means that the machine
	// lacks them.
	prepare(ctx context.Context, dir string) (version string, err error)
	// start brings the peer up, with its data in dir, which exists and is empty, and returns once it can serve.
	start(ctx context.Context, dir string) (*system, error)
	// work lists the scenarios that the peer knows.
	work() []string
}

// system is a peer that runs.
type system struct {
	servers []*server
	connect connect
}

// connect prepares the workers of a task. hangUp closes their connections.
type connect func(ctx context.Context, t task) (run turn, hangUp func(), err error)

// turn warms a system up and measures it once. Any request that fails fails the turn.
type turn func(ctx context.Context, m *meter) (measurement, error)

// task is a load under which the systems are compared.
type task struct {
	Scenario    string
	Connections int
	warmUp      time.Duration
	duration    time.Duration
	orders      orders // the results of jobs
	preload     int    // how many preloaded keys each of our clusters has
}

// Scenarios. An operation is a claim and, in job and complete, also the call that stores its result.
const (
	jobWork      = "job"      // a claim of a new key, and saving its order
	claimWork    = "claim"    // a new key each time
	replayWork   = "replay"   // keys whose result is stored
	coldWork     = "cold"     // preloaded keys at random, so hardly any was read recently
	completeWork = "complete" // a claim, and storing its result
	batchWork    = "batch"    // claims by the hundred
)

var scenarios = []string{jobWork, claimWork, replayWork, coldWork, completeWork, batchWork}

// maxBatchConnections is how many batches may be in flight. A node queues 8192 claims and refuses more as busy, which
// would measure refusals.
const maxBatchConnections = 64

// Each worker of replay adds savedKeys results of bodyBytes. They are few, because over HTTP each turn saves its own.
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

// peerNames are the words of -only.
var peerNames = slices.Concat(ourNames, []string{"etcd", "nats", "postgres", "redis", "redis-wait", tsPrefix + redisRow, pythonPrefix + redisRow})

// ourNames are the ways to call our nodes.
var ourNames = []string{ourName, goClientName, listenerName, followerName, tsPrefix + clientRow, pythonPrefix + clientRow}

const (
	ourName      = "syllecta"      // our nodes, called over plain HTTP
	goClientName = "go-client"     // our nodes, called through api/client
	listenerName = "lock-listener" // our nodes, called by a Redis client
	followerName = "tls-follower"  // our nodes, called by HTTPS through a follower; measured only if -only names it
	// baselineSuffix follows these names for the binary of -baseline, and the clients of -baseline-clients.
	baselineSuffix = "-baseline"
)

// A row whose client is not in Go is named by its language and its system, such as ts-client and ts-redis.
const (
	tsPrefix, pythonPrefix = "ts-", "python-"
	clientRow, redisRow    = "client", "redis"
)

// languageOf returns the prefix of a row's name, which is empty for Go.
func languageOf(name string) string {
	for _, prefix := range []string{tsPrefix, pythonPrefix} {
		if strings.HasPrefix(name, prefix) {
			return prefix
		}
	}
	return ""
}

// newPeers returns the peers to measure. A baseline stands next to its new build, so that their turns are close in time.
func newPeers(o options) []peer {
	results, all := newOrders(o.resultBytes), tasks(o)
	ours := &syllecta{given: o.syllecta != "", binary: o.syllecta, preload: o.preload, orders: results}
	before := &syllecta{suffix: baselineSuffix, given: true, binary: o.baseline, preload: o.preload, orders: results}
	if o.baseline == "" { // only the clients differ
		before.given, before.binary = ours.given, ours.binary
	}
	ts := &language{prefix: tsPrefix, install: installTypeScript, redisLibrary: "ioredis, one connection for all workers"}
	python := &language{prefix: pythonPrefix, install: installPython, redisLibrary: "redis-py with asyncio, a connection for each worker"}
	return slices.DeleteFunc([]peer{
		ours, before, goClient{ours}, goClient{before}, lockListener{ours}, lockListener{before}, tlsFollower{ours}, tlsFollower{before},
		&etcd{}, &nats{}, &postgres{maxConnections: o.mostConnections()}, &redis{}, &redis{replicas: 2},
		languageClient{ours, ts}, languageClient{before, ts.from(o.clients)}, languageRedis{&redis{}, ts},
		languageClient{ours, python}, languageClient{before, python.from(o.clients)}, languageRedis{&redis{}, python},
	}, func(p peer) bool {
		hasWork := slices.ContainsFunc(all, func(t task) bool { return slices.Contains(p.work(), t.Scenario) })
		return !hasWork || !o.wants(p.name())
	})
}
