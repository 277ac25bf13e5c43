package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	pollInterval = 20 * time.Millisecond
	probeTimeout = 400 * time.Millisecond // limits one request for readiness or status
	stopGrace    = 2500 * time.Millisecond
	// warningDelay is how long `syllecta dev` holds back a node's warning. When a node is killed, the other nodes may warn
	// about that before dev has reported it. The delay gives dev the time to notice the exit and to drop those warnings,
	// which tell the user nothing new.
	warningDelay = 100 * time.Millisecond
)

// cluster is the cluster that dev runs.
type cluster struct {
	options    Options
	binary     string
	dir        string
	adminToken string
	planned    []*node // includes the removed nodes, so that a node's arguments never change
	nodes      []*node // omits the nodes that were removed before dev became ready
	report     Report
	quiet      atomic.Bool // hides the nodes' warnings while dev itself causes them
}

// node is one node of the cluster. Its name and addresses are fixed before it starts. The fields `process` and `ready`
// change with each restart, and are atomic because other goroutines read them.
type node struct {
	name               string
	http, raft, gossip int                   // ports
	bind               string                // IP address for HTTP; raft and gossip use loopback
	redis              int                   // port of the Redis-compatible endpoint, at the address bind
	process            atomic.Pointer[child] // the latest process; nil before the first start
	ready              atomic.Bool           // the latest process has become ready
}

func (n *node) address(port int) string { return net.JoinHostPort(n.bind, strconv.Itoa(port)) }

func (n *node) url() string { return "http://" + n.reachedAt(n.http) }

// reachedAt is the address at which clients on this machine reach a port.
func (n *node) reachedAt(port int) string {
	if net.ParseIP(n.bind).IsUnspecified() {
		return loopbackAddress(port)
	}
	return n.address(port)
}

func (d *cluster) logFile(n *node) string { return filepath.Join(d.dir, n.name+".log") }

// launch starts a node's process.
func (d *cluster) launch(n *node) error {
	notices := &notices{quiet: d.expectsWarnings, delay: warningDelay, show: func(w warning) {
		d.report.Event(Event{Event: "warning", Node: n.name, Level: w.level, Message: w.message})
	}}
	n.ready.Store(false)
	c, err := startChild(d.binary, d.serverArgs(n), d.logFile(n), notices)
	if err != nil {
		return fmt.Errorf("starting %s: %w", n.name, err)
	}
	n.process.Store(c)
	return nil
}

// expectsWarnings reports whether to hide the nodes' warnings. While a node is down, the other nodes warn only about its
// absence, which dev has already reported.
func (d *cluster) expectsWarnings() bool {
	return d.quiet.Load() || slices.ContainsFunc(d.nodes, func(n *node) bool {
		if d.isRemoved(n) {
			return !n.process.Load().hasExited() // dev reports the removal when the process has ended
		}
		return !n.ready.Load() || n.process.Load().hasExited()
	})
}

// serverArgs returns the command line of a node. It names all addresses, so that none comes from the environment.
func (d *cluster) serverArgs(n *node) []string {
	gossip := ""
	join := []string{}
	if len(d.planned) > 1 {
		gossip = loopbackAddress(n.gossip)
		for _, other := range d.planned {
			if other != n {
				join = append(join, loopbackAddress(other.raft))
			}
		}
	}
	args := []string{
		"server", "--exit-with-stdin",
		"--node-id=" + n.name,
		"--cluster-name=" + clusterName,
		"--data-dir=" + filepath.Join(d.dir, n.name),
		"--http-addr=" + n.address(n.http), "--http-advertise=" + n.url(),
		"--redis-addr=" + n.address(n.redis),
		"--raft-addr=" + loopbackAddress(n.raft), "--raft-advertise=" + loopbackAddress(n.raft),
		"--gossip-addr=" + gossip, "--gossip-advertise=" + gossip,
		"--bootstrap-expect=" + strconv.Itoa(len(d.planned)),
		"--join=" + strings.Join(join, ","),
		"--admin-token-file=" + d.tokenFile(),
		"--kek-file=" + d.kekFile(),
		"--callback-allow-cidr=127.0.0.0/8,::1/128",
		"--callback-allow-listeners",
		"--keep-loopback-answers",
		"--raft-multiplier=" + strconv.Itoa(d.options.RaftMultiplier),
		"--log-format=json",
	}
	if d.options.Bind != "" {
		// The flag --bind is meant for running dev in a container, which may publish the port of only one node. A client
		// outside the container could not follow a redirect to another node. So followers forward requests to the leader
		// instead of redirecting them.
		args = append(args, "--allow-public-plaintext", "--followers=forward")
	}
	return args
}

// awaitAll waits until each node is ready or removed. A node that was removed while it was down learns of that only now.
func (d *cluster) awaitAll(ctx context.Context, nodes []*node) error {
	all, ctx := errgroup.WithContext(ctx)
	for _, n := range nodes {
		all.Go(func() error {
			err := d.awaitReady(ctx, n)
			if d.isRemoved(n) {
				return nil
			}
			return err
		})
	}
	return all.Wait()
}

// awaitReady waits until a node is ready. It fails when the process ends.
func (d *cluster) awaitReady(ctx context.Context, n *node) error {
	c := n.process.Load()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for !isReady(ctx, n.url()) {
		select {
		case <-c.exited:
			return fmt.Errorf("%s %s: %s", n.name, c.ending(), c.notices.last())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w", n.name, ctx.Err())
		case <-tick.C:
		}
	}
	n.ready.Store(true)
	return nil
}

func isReady(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func (d *cluster) adminOf(n *node) *client.Client {
	return connectTo(client.WithAdminToken(d.adminToken), n)
}

// connectTo returns a client that sends its requests to the given nodes.
func connectTo(credentials client.Option, nodes ...*node) *client.Client {
	urls := make([]string, len(nodes))
	for i, n := range nodes {
		urls[i] = n.url()
	}
	c, err := client.New(credentials, client.WithServers(urls...), client.WithHTTPClient(http.DefaultClient), client.WithFailFast())
	if err != nil {
		panic("the URL of a node is always good: " + err.Error())
	}
	return c
}

// statuses returns the status of each node that responds. It asks all of them at the same time.
func (d *cluster) statuses(ctx context.Context) map[string]*types.Cluster {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	answers := map[string]*types.Cluster{}
	for _, n := range d.nodes {
		asking.Go(func() {
			status, err := d.adminOf(n).Cluster(ctx)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[n.name] = status
		})
	}
	asking.Wait()
	return answers
}

// leaderOf returns the node that calls itself the leader, and its term. If several nodes do, it returns the one with the
// highest term. If none does, it returns nil.
func (d *cluster) leaderOf(statuses map[string]*types.Cluster) (*node, uint64) {
	var leader *node
	var term uint64
	for _, n := range d.nodes {
		if s := statuses[n.name]; s != nil && s.Role == "leader" && s.Term > term {
			leader = n
			term = s.Term
		}
	}
	return leader, term
}

// awaitLeader waits until one of the nodes leads.
func (d *cluster) awaitLeader(ctx context.Context) (*node, error) {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if leader, _ := d.leaderOf(d.statuses(ctx)); leader != nil {
			return leader, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("no leader was elected: %w", ctx.Err())
		case <-tick.C:
		}
	}
}

// makeFirstLead transfers the leadership to the first node. dev prints that node's address first, so users are likely to
// send their requests there. That node should lead, because a client that does not follow redirects can claim keys only at
// the leader.
func (d *cluster) makeFirstLead(ctx context.Context) error {
	first := d.nodes[0]
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	transferred := false
	for {
		leader, err := d.awaitLeader(ctx)
		if err != nil {
			return err
		}
		if leader == first {
			if transferred {
				d.checked("transferred leadership to %s", first.name)
			}
			return nil
		}
		// The leader refuses the transfer until it knows that a restarted node is healthy.
		_, err = d.adminOf(leader).TransferLeadership(ctx, types.LeaderTransfer{NodeID: first.name})
		transferred = transferred || err == nil
		select {
		case <-ctx.Done():
			return fmt.Errorf("transferring leadership to %s: %w", first.name, errors.Join(ctx.Err(), err))
		case <-tick.C:
		}
	}
}

// running counts the members whose process is running.
func (d *cluster) running() int {
	count := 0
	for _, n := range d.members() {
		if c := n.process.Load(); c != nil && !c.hasExited() {
			count++
		}
	}
	return count
}

// stop shuts all nodes down. It kills the processes that are left after stopGrace.
func (d *cluster) stop() {
	d.quiet.Store(true)
	for _, n := range d.planned {
		if c := n.process.Load(); c != nil {
			c.terminate()
		}
	}
	grace, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()
	for _, n := range d.planned {
		if c := n.process.Load(); c != nil {
			c.awaitExit(grace)
		}
	}
}

const (
	leaderPoll = 500 * time.Millisecond
	// When a node's process has exited, dev waits for restartDelay and then restarts it. After each restart in which the
	// node does not become ready, the delay doubles, up to maxRestartDelay.
	restartDelay    = time.Second
	maxRestartDelay = 16 * time.Second
)

// watch keeps the nodes running and reports what happens, until ctx ends.
func (d *cluster) watch(ctx context.Context) {
	var watchers sync.WaitGroup
	for _, n := range d.nodes {
		watchers.Go(func() { d.supervise(ctx, n) })
	}
	watchers.Go(func() { d.followLeader(ctx) })
	watchers.Wait()
}

// supervise restarts a node whenever its process has ended, unless the node was removed.
func (d *cluster) supervise(ctx context.Context, n *node) {
	delay := restartDelay
	for {
		c := n.process.Load()
		select {
		case <-ctx.Done():
			return
		case <-c.exited:
		}
		d.reportExit(n, c)
		if d.isRemoved(n) || !ctxtime.Sleep(ctx, delay) {
			return
		}
		if d.restart(ctx, n) {
			delay = restartDelay
		} else {
			delay = min(2*delay, maxRestartDelay)
		}
	}
}

func (d *cluster) reportExit(n *node, c *child) {
	running := d.running()
	all := len(d.members())
	ending := c.ending()
	if d.isRemoved(n) {
		ending = "was removed from the cluster, and stays stopped"
	}
	consequence := "the cluster continues with %d of %d nodes"
	if 2*running <= all {
		consequence = "quorum is lost with %d of %d nodes running, so writes are blocked"
	}
	message := fmt.Sprintf("%s (pid %d) %s; "+consequence, n.name, c.pid(), ending, running, all)
	d.report.Event(Event{Event: "exited", Node: n.name, PID: c.pid(), Running: &running, Message: message})
}

// restart starts a node's process, and returns whether it became ready.
func (d *cluster) restart(ctx context.Context, n *node) bool {
	if err := d.launch(n); err != nil {
		d.report.Event(Event{Event: "failed", Node: n.name, Message: err.Error()})
		return false
	}
	pid := n.process.Load().pid()
	d.report.Event(Event{Event: "started", Node: n.name, PID: pid,
		Message: fmt.Sprintf("restarted %s (pid %d)", n.name, pid)})
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	if err := d.awaitReady(ctx, n); err != nil {
		if ctx.Err() == nil && !d.isRemoved(n) {
			d.report.Event(Event{Event: "failed", Node: n.name, Message: err.Error()})
		}
		return false
	}
	running := d.running()
	d.report.Event(Event{Event: "ready", Node: n.name, PID: pid, Running: &running,
		Message: fmt.Sprintf("%s is ready again; %d of %d nodes are running", n.name, running, len(d.members()))})
	return true
}

// followLeader reports each new leader.
func (d *cluster) followLeader(ctx context.Context) {
	tick := time.NewTicker(leaderPoll)
	defer tick.Stop()
	known, knownTerm := d.leaderOf(d.statuses(ctx))
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		leader, term := d.leaderOf(d.statuses(ctx))
		unchanged := leader == known && term == knownTerm
		if leader == nil || unchanged {
			continue
		}
		known = leader
		knownTerm = term
		d.report.Event(Event{Event: "leader", Node: leader.name, Term: term,
			Message: fmt.Sprintf("%s is the new leader (term %d)", leader.name, term)})
	}
}

const (
	// The ports of Raft, gossip and the Redis-compatible endpoint are the HTTP port plus these offsets.
	raftPortOffset   = 100
	gossipPortOffset = 200
	redisPortOffset  = 300
	// redisPorts is the size of the range from which the Redis-compatible endpoints get their ports.
	redisPorts = 100

	loopback = "127.0.0.1"
)

// planNodes chooses the names and ports of the nodes.
func planNodes(count, port int, bind string) []*node {
	nodes := make([]*node, count)
	for i := range nodes {
		nodes[i] = &node{
			name:   fmt.Sprintf("node%d", i+1),
			bind:   bind,
			http:   port + i,
			raft:   port + raftPortOffset + i,
			gossip: port + gossipPortOffset + i,
		}
	}
	return nodes
}

func loopbackAddress(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }

// chooseRedisPorts gives the Redis-compatible endpoints the first free ports of their range. Most users do not need these
// endpoints, so a port that is in use is skipped and causes no error.
func chooseRedisPorts(nodes []*node) error {
	first := nodes[0].http + redisPortOffset
	for port := first; port < first+redisPorts; port++ {
		if settings.TryPort("tcp", nodes[0].address(port)) != nil {
			continue
		}
		nodes[0].redis = port
		nodes = nodes[1:]
		if len(nodes) == 0 {
			return nil
		}
	}
	return fmt.Errorf("ports %d to %d are in use (Redis-compatible endpoints); choose another base port with --port", first, first+redisPorts-1)
}

var errPortInUse = errors.New("already in use")

// checkPorts returns an error if a port that the nodes need is in use.
func checkPorts(nodes []*node) error {
	for _, n := range nodes {
		for _, use := range []struct {
			host    string
			port    int
			what    string
			network string
		}{
			{n.bind, n.http, "HTTP", "tcp"},
			{loopback, n.raft, "raft", "tcp"},
			{loopback, n.gossip, "gossip", "tcp"},
			{loopback, n.gossip, "gossip", "udp"},
		} {
			err := settings.TryPort(use.network, net.JoinHostPort(use.host, strconv.Itoa(use.port)))
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("port %d is %w (%s %s); choose another base port with --port", use.port, errPortInUse, n.name, use.what)
			}
			if err != nil {
				return fmt.Errorf("port %d cannot be used (%s %s): %w", use.port, n.name, use.what, err)
			}
		}
	}
	return nil
}
