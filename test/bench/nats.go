package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/syllecta/syllecta/test/testcluster"
)

// nats is three nodes of NATS with JetStream, and a key-value bucket on all three.
type nats struct{ binary string }

func (n *nats) name() string { return "nats" }

func (n *nats) settings() string {
	return "three nodes, JetStream with `sync_interval: always`, KV bucket of 3 replicas; kv.Create, and for a result " +
		"kv.Update, by nats.go to the bucket's leader, a connection for 16 workers; an Update is repeated after 1 ms if " +
		"NATS refuses it with error 10164, because NATS still counts the acknowledged claim as in flight"
}

func (n *nats) work() []string { return []string{jobWork, claimWork} }

func (n *nats) prepare(ctx context.Context, dir string) (string, error) {
	n.binary = filepath.Join(dir, "nats-server")
	if err := goBuild(ctx, "github.com/nats-io/nats-server/v2", n.binary); err != nil {
		return "", err
	}
	return versionOf(ctx, n.binary, "--version")
}

// natsBucket is the name of the key-value bucket. natsStream is the name of the stream in which JetStream stores that
// bucket.
const (
	natsBucket = "locks"
	natsStream = "KV_" + natsBucket
)

const natsConfiguration = `server_name: %s
listen: %q
jetstream { store_dir: %q, sync_interval: always }
cluster { name: bench, listen: %q, routes: [%s] }
`

func (n *nats) start(ctx context.Context, dir string) (*system, error) {
	const nodes = 3
	addresses, err := testcluster.FreeAddresses(2 * nodes)
	if err != nil {
		return nil, err
	}
	var routes []string
	for _, address := range addresses[nodes:] {
		routes = append(routes, fmt.Sprintf("%q", "nats://"+address))
	}
	cluster := natsCluster{urls: make(map[string]string)}
	var plans []plan
	for i := range nodes {
		name := fmt.Sprintf("nats%d", i+1)
		data := filepath.Join(dir, name)
		config := filepath.Join(dir, name+".conf")
		text := fmt.Sprintf(natsConfiguration, name, addresses[i], data, addresses[nodes+i], strings.Join(routes, ", "))
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		cluster.urls[name] = "nats://" + addresses[i]
		plans = append(plans, plan{name: name, dir: data, path: n.binary, args: []string{"-c", config}})
	}
	servers, err := startServers(plans)
	if err != nil {
		return nil, err
	}
	if err := awaitServing(ctx, servers, cluster.createBucket); err != nil {
		stopAll(servers)
		return nil, err
	}
	return &system{servers: servers, connect: cluster.connect}, nil
}

// natsCluster has the URL of each node, by the node's name.
type natsCluster struct{ urls map[string]string }

// anyURL returns the URLs of all nodes, separated by commas.
func (c natsCluster) anyURL() string {
	var all []string
	for _, url := range c.urls {
		all = append(all, url)
	}
	return strings.Join(all, ",")
}

// createBucket creates the bucket. It fails until the bucket's stream has a leader.
func (c natsCluster) createBucket(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	conn, err := natsgo.Connect(c.anyURL())
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	_, err = js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{
		Bucket: natsBucket, Replicas: len(c.urls), Storage: jetstream.FileStorage,
		TTL: claimTTLSeconds * time.Second,
	})
	if err != nil {
		return fmt.Errorf("creating the bucket: %w", err)
	}
	_, err = c.leader(ctx)
	return err
}

// leader returns the URL of the node that leads the bucket's stream, once both others are up to date with it.
func (c natsCluster) leader(ctx context.Context) (string, error) {
	conn, err := natsgo.Connect(c.anyURL())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return "", err
	}
	stream, err := js.Stream(ctx, natsStream)
	if err != nil {
		return "", err
	}
	cluster := stream.CachedInfo().Cluster
	if cluster == nil || cluster.Leader == "" {
		return "", fmt.Errorf("stream %s has no leader", natsStream)
	}
	for _, replica := range cluster.Replicas {
		if !replica.Current {
			return "", fmt.Errorf("replica %s is behind", replica.Name)
		}
	}
	url, known := c.urls[cluster.Leader]
	if !known || len(cluster.Replicas) != len(c.urls)-1 {
		return "", fmt.Errorf("stream %s is led by %q with %d replicas", natsStream, cluster.Leader, len(cluster.Replicas))
	}
	return url, nil
}

// connect connects the benchmark's workers to NATS. Each measurement also reports how many saves of a result had to be
// retried (see jobNATS).
func (c natsCluster) connect(ctx context.Context, t task) (turn, func(), error) {
	var repeated atomic.Int64
	run, hangUp, err := claiming(func(ctx context.Context, t task) ([]claim, func(), error) {
		return c.dial(ctx, t, &repeated)
	})(ctx, t)
	return func(ctx context.Context, m *meter) (measurement, error) {
		measured, err := run(ctx, m)
		measured.RepeatedSaves = repeated.Swap(0)
		return measured, err
	}, hangUp, err
}

func (c natsCluster) dial(ctx context.Context, t task, repeated *atomic.Int64) ([]claim, func(), error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return nil, nil, err
	}
	var open []*natsgo.Conn
	hangUp := func() {
		for _, conn := range open {
			conn.Close()
		}
	}
	var buckets []jetstream.KeyValue
	for range clients(t.Connections) {
		conn, err := natsgo.Connect(leader, natsgo.DontRandomize(), natsgo.IgnoreDiscoveredServers())
		if err != nil {
			hangUp()
			return nil, nil, err
		}
		open = append(open, conn)
		bucket, err := natsBucketOf(ctx, conn)
		if err != nil {
			hangUp()
			return nil, nil, err
		}
		buckets = append(buckets, bucket)
	}
	var claims []claim
	for i := range t.Connections {
		bucket := buckets[i%len(buckets)]
		if t.Scenario == jobWork {
			claims = append(claims, jobNATS(bucket, t.orders, repeated))
		} else {
			claims = append(claims, claimNATS(bucket))
		}
	}
	return claims, hangUp, nil
}

func natsBucketOf(ctx context.Context, conn *natsgo.Conn) (jetstream.KeyValue, error) {
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	return js.KeyValue(ctx, natsBucket)
}

// claimNATS returns a function that claims a key by creating it. That works as a lock because Create fails if the key
// exists.
func claimNATS(bucket jetstream.KeyValue) claim {
	return func(ctx context.Context, key string) error {
		_, err := bucket.Create(ctx, key, []byte(claimValue))
		return err
	}
}

// If NATS refuses to save a result because another write to the key is in flight, the save is retried after natsRepeatPause,
// at most natsMaxRepeats times.
const (
	natsRepeatPause = time.Millisecond
	natsMaxRepeats  = 1000
)

// jobNATS returns a function that claims a key and then saves a result. The save succeeds only if the key still has the
// revision that the claim created. The counter `repeated` counts the saves that had to be retried.
//
// Retries are needed because of how the leader of a replicated stream works. It acknowledges a write before it takes the key
// off its list of writes in flight (applyStreamMsgOp in nats-server 2.15). While a key is on that list, the leader refuses a
// conditional write to it without comparing revisions. So a client that saves right after its claim can collide with its own
// claim. The retry names the same revision, and therefore still fails if anybody else has written the key.
func jobNATS(bucket jetstream.KeyValue, o orders, repeated *atomic.Int64) claim {
	return func(ctx context.Context, key string) error {
		revision, err := bucket.Create(ctx, key, []byte(claimValue))
		if err != nil {
			return fmt.Errorf("claiming %s: %w", key, err)
		}
		result := o.encoded(key)
		for repeats := 0; ; repeats++ {
			if _, err = bucket.Update(ctx, key, result, revision); err == nil {
				return nil
			}
			if !natsWriteInFlight(err) || repeats == natsMaxRepeats {
				return fmt.Errorf("saving %s at revision %d: %w", key, revision, err)
			}
			if repeats == 0 {
				repeated.Add(1)
			}
			time.Sleep(natsRepeatPause)
		}
	}
}

// natsWriteInFlight reports whether err is error 10164, which means that a write is in flight. Error 10071 has the same
// text, "wrong last sequence", but means that the key has another revision.
func natsWriteInFlight(err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && refusal.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequenceConstant
}
