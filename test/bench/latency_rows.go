package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	maxRaftMultiplier = 10
	// etcdBatchInterval is how often etcd flushes its database by default. Its writes wait meanwhile.
	etcdBatchInterval = 100 * time.Millisecond
)

// latencyCluster is a cluster of three nodes behind the relays that simulate network latency. All rows of the report that
// measure the same server binary share one cluster, because they store little data.
type latencyCluster struct {
	servers []*server
	apiKey  string
	leader  func(context.Context) (url string, err error)
}

// latencyRow produces one row of the benchmark's report. It holds the clients of one peer (a system under test), which are
// connected to the leader of that peer's cluster.
type latencyRow struct {
	peer    peer
	cluster *latencyCluster
	leader  string
	meter   meter
	run     func(context.Context, []latencyArrival) ([]latencySample, error)
	hangUp  func()
}

// latencyRig starts the clusters and clients of a run.
type latencyRig struct {
	latencyRun
	dir      string
	orders   orders
	network  *latencyNetwork
	clusters map[string]*latencyCluster
}

func (g *latencyRig) stop() {
	for _, c := range g.clusters {
		stopAll(c.servers)
	}
}

// connect starts the clients of a peer. It also starts the peer's cluster, unless that is running already.
func (g *latencyRig) connect(ctx context.Context, p peer) (row *latencyRow, err error) {
	row = &latencyRow{peer: p, hangUp: func() {}}
	var connect func(context.Context, *latencyRow) error
	switch p := p.(type) {
	case *syllecta:
		connect = g.connectHTTP
		row.cluster, err = g.ours(ctx, *p)
	case goClient:
		connect = g.connectGo
		row.cluster, err = g.ours(ctx, *p.syllecta)
	case languageClient:
		connect = func(_ context.Context, row *latencyRow) error { return g.connectWorker(row, p.language.program) }
		row.cluster, err = g.ours(ctx, *p.syllecta)
	case *etcd:
		connect = g.connectEtcd
		row.cluster, err = g.etcd(ctx, *p)
	default:
		err = errors.ErrUnsupported
	}
	if err != nil {
		return nil, fmt.Errorf("starting: %w", err)
	}
	row.meter = meter{servers: pids(row.cluster.servers)}
	if row.leader, err = row.cluster.leader(ctx); err == nil {
		err = connect(ctx, row)
	}
	if err != nil {
		row.hangUp()
		return nil, fmt.Errorf("connecting: %w", err)
	}
	return row, nil
}

func (g *latencyRig) ours(ctx context.Context, s syllecta) (*latencyCluster, error) {
	if c := g.clusters[s.name()]; c != nil {
		return c, nil
	}
	dir := filepath.Join(g.dir, s.name())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s.network = g.network
	c, err := s.startNodes(ctx, dir, 3, false, fmt.Sprint("--raft-multiplier=", min(g.stretch, maxRaftMultiplier)))
	if err != nil {
		return nil, err
	}
	g.clusters[s.name()] = &latencyCluster{c.servers, c.apiKey, func(ctx context.Context) (string, error) {
		i, err := c.leader(ctx)
		return c.urls[i], err
	}}
	return g.clusters[s.name()], nil
}

// etcd starts a cluster of etcd. The benchmark multiplies most times by the value of the flag -latency-stretch, and this
// method does so for etcdBatchInterval. It leaves etcd's heartbeat interval and one-second election timeout as they are,
// because no job waits for them.
func (g *latencyRig) etcd(ctx context.Context, e etcd) (*latencyCluster, error) {
	e.network = g.network
	batchInterval := fmt.Sprint("--backend-batch-interval=", g.stretched(etcdBatchInterval))
	servers, c, err := e.startMembers(ctx, filepath.Join(g.dir, e.name()), batchInterval)
	if err != nil {
		return nil, err
	}
	g.clusters[e.name()] = &latencyCluster{servers: servers, leader: c.leader}
	return g.clusters[e.name()], nil
}

// inProcess runs the row's jobs in this process.
func (row *latencyRow) inProcess(clients []workingJob) {
	row.run = func(ctx context.Context, arrivals []latencyArrival) ([]latencySample, error) {
		return openLoop(ctx, clients, arrivals)
	}
}

func (g *latencyRig) connectGo(_ context.Context, row *latencyRow) error {
	clients := make([]workingJob, g.clients)
	for i := range clients {
		c, err := (&ourCluster{urls: []string{row.leader}, apiKey: row.cluster.apiKey}).client()
		if err != nil {
			return err
		}
		clients[i] = workingOnce(c, g.orders)
	}
	row.inProcess(clients)
	return nil
}

// connectHTTP gives each job in flight a connection of its own, so it does not matter which client a job belongs to. Each
// call of row.run opens new connections, because a node closes connections that stay idle between two calls.
func (g *latencyRig) connectHTTP(_ context.Context, row *latencyRow) error {
	row.run = func(ctx context.Context, arrivals []latencyArrival) ([]latencySample, error) {
		idle := make(chan *plainHTTP, len(arrivals))
		defer func() {
			for len(idle) > 0 {
				_ = (<-idle).conn.Close() // nothing is in flight any more
			}
		}()
		job := func(ctx context.Context, key string, work func()) error {
			var h *plainHTTP
			select {
			case h = <-idle:
			default:
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", strings.TrimPrefix(row.leader, "http://"))
				if err != nil {
					return err
				}
				h = newPlainHTTP(conn, row.cluster.apiKey)
			}
			defer func() { idle <- h }()
			return h.working(g.orders)(ctx, key, work)
		}
		return openLoop(ctx, slices.Repeat([]workingJob{job}, g.clients), arrivals)
	}
	return nil
}

func (g *latencyRig) connectEtcd(ctx context.Context, row *latencyRow) error {
	var open []*clientv3.Client
	row.hangUp = func() {
		for _, c := range open {
			_ = c.Close() // nothing is in flight any more
		}
	}
	for range g.clients {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{row.leader}, DialTimeout: dialPatience, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		open = append(open, c)
	}
	ctx, cancel := context.WithTimeout(ctx, dialPatience)
	defer cancel()
	lease, err := open[0].Grant(ctx, claimTTLSeconds)
	if err != nil {
		return fmt.Errorf("granting the lease: %w", err)
	}
	var clients []workingJob
	for _, c := range open {
		clients = append(clients, workingEtcd(c, lease.ID, g.orders))
	}
	row.inProcess(clients)
	return nil
}

func (g *latencyRig) connectWorker(row *latencyRow, program workerProgram) error {
	dir := filepath.Join(g.dir, row.peer.name())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	w, err := program.start(dir, g.orders, []string{
		"SYLLECTA_SERVER=" + row.leader, "SYLLECTA_API_KEY=" + row.cluster.apiKey, "BENCH_STRETCH=" + strconv.Itoa(g.stretch),
	})
	if err != nil {
		return err
	}
	row.hangUp = w.stop
	row.meter.workers = []int{w.cmd.Process.Pid}
	row.run = func(ctx context.Context, arrivals []latencyArrival) (samples []latencySample, err error) {
		defer context.AfterFunc(ctx, w.kill)()
		err = w.ask(ctx, workerRequest{Run: newRunName(), Arrivals: arrivals}, &samples)
		return samples, err
	}
	return nil
}

// take runs the jobs of a schedule, and returns the samples of those that arrived within the measured time. The CPU time per
// job is an average over the whole schedule.
func (row *latencyRow) take(ctx context.Context, s latencySchedule) ([]latencySample, measurement, error) {
	ctx, cancel := context.WithTimeout(ctx, s.arrivals[len(s.arrivals)-1].At+dialPatience+requestPatience)
	defer cancel()
	stop := row.meter.start()
	samples, runErr := row.run(ctx, s.arrivals)
	elapsed, used, err := stop()
	if err := errors.Join(runErr, err); err != nil {
		return nil, measurement{}, err
	}
	if len(samples) != len(s.arrivals) {
		return nil, measurement{}, fmt.Errorf("%d of %d jobs have ended", len(samples), len(s.arrivals))
	}
	leader, err := row.cluster.leader(ctx)
	if err != nil {
		return nil, measurement{}, err
	}
	if leader != row.leader {
		return nil, measurement{}, errors.New("another node leads now, so the jobs took a longer way")
	}
	if s.first == s.end {
		return nil, measurement{}, errors.New("no job arrived within the measured time: raise -latency-turn or -latency-rate")
	}
	counted := samples[s.first:s.end]
	m := measurement{
		Operations: int64(len(counted)), OperationsPerSecond: float64(len(samples)) / elapsed.Seconds(),
		P50Ms: milliseconds(addedPercentile(counted, 50)), P99Ms: milliseconds(addedPercentile(counted, 99)),
	}
	m.charge(used)
	return counted, m, nil
}
