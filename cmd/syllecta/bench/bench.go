// Package bench puts load on a cluster and measures its responses. `syllecta bench` is its command line.
//
// A run has many connections, each with one request at a time. The type script chooses the requests of a connection, the type pace
// says when they are due, and the type stats counts the responses. The requests go to the leader. bench has a minimal HTTP client
// of its own, so that generating the load does not take CPU time away from nodes on the same machine.
package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

const (
	scenarioClaim    = "claim"
	scenarioComplete = "complete"
	scenarioReplay   = "replay"
	scenarioContend  = "contend"
	scenarioMixed    = "mixed"
	scenarioBatch    = "batch"
)

// Scenarios are the kinds of load.
var Scenarios = []string{
	scenarioClaim, scenarioComplete, scenarioReplay, scenarioContend, scenarioMixed, scenarioBatch,
}

const (
	// defaultRetention is how long the records outlive a run by default. They must outlive it by at least minRetention,
	// because keys that were completed before the measurement must still exist at its end.
	defaultRetention = 5 * time.Minute
	minRetention     = time.Minute

	defaultKeptKeys = 10_000
	defaultHotKeys  = 16

	maxConnections = 10_000
	maxRate        = 1_000_000
	maxDuration    = 24 * time.Hour
	maxKeys        = 10_000_000
	maxBatchSize   = 256
	maxTimeout     = 5 * time.Minute
	minBodyBytes   = 2 // the quotes of an empty JSON string
)

// Options describe the load. Each is a flag of `syllecta bench`.
type Options struct {
	Scenario    string // one of Scenarios
	Connections int
	Rate        float64 // requests per second; with 0, a connection sends again as soon as it has a response
	Duration    time.Duration
	WarmUp      time.Duration
	Timeout     time.Duration // of one request
	KeyBytes    int
	BodyBytes   int
	Keys        int // how many keys the scenario replays or contends for; 0 for its default
	BatchSize   int
	TTLSeconds  int64 // 0 for the duration of the run plus defaultRetention
	Scope       string
}

// Check refuses invalid options, and fills in the defaults that depend on other options.
func (o *Options) Check() error {
	if !slices.Contains(Scenarios, o.Scenario) {
		return fmt.Errorf("unknown scenario %q; use one of %s", o.Scenario, strings.Join(Scenarios, ", "))
	}

	o.Keys = cmp.Or(o.Keys, o.defaultKeys())
	run := int64(math.Ceil((o.WarmUp + o.Duration).Seconds()))
	o.TTLSeconds = cmp.Or(o.TTLSeconds, run+int64(defaultRetention/time.Second))

	return cmp.Or(
		within("--connections", o.Connections, 1, maxConnections),
		within("--rate", o.Rate, 0, maxRate),
		within("--duration", o.Duration, 100*time.Millisecond, maxDuration),
		within("--warm-up", o.WarmUp, 0, maxDuration),
		within("--timeout", o.Timeout, time.Second, maxTimeout),
		within("--key-bytes", o.KeyBytes, minKeyBytes, fsm.MaxKeyBytes),
		within("--body-bytes", o.BodyBytes, minBodyBytes, fsm.MaxBodyBytes),
		within("--keys", o.Keys, 1, maxKeys),
		within("--batch-size", o.BatchSize, 1, maxBatchSize),
		within("--ttl-seconds", o.TTLSeconds, run+int64(minRetention/time.Second), fsm.MaxTTLMs/1000),
		within("length of --scope", len(o.Scope), 1, fsm.MaxScopeBytes),
	)
}

func (o *Options) defaultKeys() int {
	if o.Scenario == scenarioContend {
		return defaultHotKeys
	}
	return defaultKeptKeys
}

func within[T cmp.Ordered](name string, v, least, most T) error {
	if v >= least && v <= most { // This is false for NaN.
		return nil
	}
	return fmt.Errorf("%s: invalid value %v; it must be from %v to %v", name, v, least, most)
}

// Cluster describes the cluster that receives the load.
type Cluster struct {
	// Servers are the URLs of members. The API key is sent only to these, and to the members that Admin lists.
	Servers []*url.URL
	// APIKey may be empty if there is an Admin. Run then creates a key, and revokes it at the end.
	APIKey string
	// Admin is a client with the admin token, or nil.
	Admin *client.Client
	TLS   *tls.Config
}

// Progress is called when a phase of a run begins. total is the duration of the phase, or 0 if that is unknown. The function
// `counts` returns the numbers of requests so far. At the end of the phase, [Run] calls the returned function `finish`.
type Progress func(phase string, total time.Duration, counts func() (answered, failed int64)) (finish func())

// Run puts the load on a cluster and measures it. The options must have passed Check. If ctx ends during the measurement,
// the result covers the time until then. Run returns both a result and an error if it could not revoke the API key that it
// created.
func Run(ctx context.Context, c Cluster, o Options, progress Progress) (*Result, error) {
	if c.APIKey != "" {
		return measure(ctx, c, o, progress)
	}
	tenant, key, err := createKey(ctx, c.Admin)
	if err != nil {
		return nil, fmt.Errorf("creating an API key: %w", err)
	}
	c.APIKey = key.Secret
	result, err := measure(ctx, c, o, progress)
	return result, errors.Join(err, revokeKey(ctx, c.Admin.ForTenant(tenant), key.ID))
}

const (
	benchTenant = "bench"
	// maxTenants is how many tenants createKey tries, to find one that has not reached its limit of API keys. Earlier runs
	// use up that limit, because revoked keys count towards it.
	maxTenants = 100
	// revokeTimeout limits the request that revokes the key. That request is sent even after an interruption.
	revokeTimeout = 10 * time.Second
)

// createKey creates an API key for the tenant "bench". If that tenant has reached its limit of keys, it tries bench-2, and
// so on.
func createKey(ctx context.Context, c *client.Client) (tenant string, key *types.Key, err error) {
	// The client moves on to the next server if one fails, but it repeats only requests that cannot take effect twice. So
	// send a read first, which lets it find a server that responds before it sends the writes below.
	if _, err = c.Cluster(ctx); err != nil {
		return "", nil, err
	}
	for i := 1; i <= maxTenants; i++ {
		tenant = benchTenant
		if i > 1 {
			tenant = fmt.Sprintf("%s-%d", benchTenant, i)
		}
		_, err = c.CreateTenant(ctx, types.NewTenant{Slug: tenant, Name: "syllecta bench"})
		if err != nil && client.CodeOf(err) != "conflict" {
			return tenant, nil, err
		}
		key, err = c.ForTenant(tenant).CreateKey(ctx, types.NewKey{Name: "syllecta bench"})
		if client.CodeOf(err) != "limit_reached" {
			return tenant, key, err
		}
	}
	return tenant, key, err
}

func revokeKey(ctx context.Context, tenant *client.Client, id string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revokeTimeout)
	defer cancel()
	if _, err := tenant.RevokeKey(ctx, id); err != nil {
		return fmt.Errorf("revoking the API key %s, which bench created: %w", id, err)
	}
	return nil
}

// run is one measurement of a cluster. Its connections stay open from the preparation of the keys to the end of the
// measurement.
type run struct {
	workload    *workload
	leadership  *leadership
	connections []*connection
	nodes       []*endpoint // the nodes whose metrics show the cost of the load
	progress    Progress
}

// measure finds the leader, prepares the keys, warms up and measures.
func measure(ctx context.Context, c Cluster, o Options, progress Progress) (*Result, error) {
	w, err := newWorkload(o)
	if err != nil {
		return nil, err
	}
	r := &run{workload: w, leadership: newLeadership(c, o.Scope), progress: progress}
	if r.nodes, err = r.leadership.addMembers(ctx, c.Admin); err != nil {
		return nil, err
	}
	if err := r.leadership.start(ctx); err != nil {
		return nil, err
	}

	for i := range o.Connections {
		r.connections = append(r.connections, &connection{
			leadership: r.leadership, tls: c.TLS, key: c.APIKey, timeout: o.Timeout, script: w.script(i),
		})
	}
	defer func() {
		for _, c := range r.connections {
			c.hangUp()
		}
	}()

	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	if o.WarmUp > 0 {
		if _, err := r.phase(ctx, "warming up", o.WarmUp); err != nil {
			return nil, err
		}
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("before the measurement: %w", context.Cause(ctx))
	}
	return r.measurePhase(ctx, o)
}

// measurePhase runs the measured phase, and records the CPU time and memory that it costs.
func (r *run) measurePhase(ctx context.Context, o Options) (*Result, error) {
	l := r.leadership
	changes := l.changes.Load()
	before := l.usage(ctx, r.nodes)
	own := ownCPU()

	m, err := r.phase(ctx, "measuring", o.Duration)
	if err != nil {
		return nil, err
	}

	m.generatorCPU = ownCPU() - own
	m.servers = before.until(l.usage(context.WithoutCancel(ctx), r.nodes))
	m.servers.asked = len(r.nodes)
	m.leader = l.leader.Load().String()
	m.leaderChanges = l.changes.Load() - changes
	return m.result(o), nil
}

// phase opens all connections, and then puts the load on the cluster for the duration d.
func (r *run) phase(ctx context.Context, name string, d time.Duration) (*measurement, error) {
	timer, err := newExactTimer(ctx)
	if err != nil {
		return nil, err
	}
	defer timer.close()

	counts := &shardedStats{}
	start := make(chan struct{})
	var p pace
	var connected, done sync.WaitGroup
	connected.Add(len(r.connections))
	for i, c := range r.connections {
		done.Go(func() {
			// Ignore the error: the first request connects again, and is counted as failed if it cannot connect either.
			_ = c.connect(ctx, time.Now())
			connected.Done()
			<-start
			c.work(ctx, p, counts.of(i))
		})
	}
	connected.Wait()

	began := time.Now()
	p = r.pace(ctx, began, d, timer)
	finish := r.progress(name, d, counts.progress)
	close(start)
	done.Wait()
	elapsed := time.Since(began)
	finish()

	if ctx.Err() == nil {
		// At a fixed rate, the last request may be due before the end of the phase, so the connections may finish early.
		elapsed = max(elapsed, d)
	}
	unsent, err := p.end()
	return &measurement{stats: counts.total(), elapsed: elapsed, unsent: unsent}, err
}

func (r *run) pace(ctx context.Context, start time.Time, d time.Duration, timer *exactTimer) pace {
	if rate := r.workload.options.Rate; rate > 0 {
		p := newOpenLoop(ctx, start, d, rate)
		p.wait = timer.wait
		return p
	}
	return &closedLoop{ctx: ctx, until: start.Add(d)}
}

// prepare creates the completed keys and the locked keys that the scenario needs before it starts.
func (r *run) prepare(ctx context.Context) error {
	w := r.workload
	if s := w.options.Scenario; s != scenarioReplay && s != scenarioMixed {
		return nil
	}
	put := func() *requestBody { return w.putBody(keptKey, "") }
	if err := r.each(ctx, w.options.Keys, callPut, put); err != nil {
		return fmt.Errorf("preparing completed keys: %w", err)
	}
	if w.options.Scenario != scenarioMixed {
		return nil
	}
	claim := func() *requestBody { return w.claimBody(heldKey, w.options.heldFields()) }
	if err := r.each(ctx, heldKeys, callClaim, claim); err != nil {
		return fmt.Errorf("preparing locked keys: %w", err)
	}
	return nil
}

// each sends one request for each key number from 0 to keys-1. The connections share the work.
func (r *run) each(ctx context.Context, keys int, call callKind, newBody func() *requestBody) error {
	var next, stored atomic.Int64
	finish := r.progress("preparing", 0, func() (int64, int64) { return stored.Load(), 0 })
	defer finish()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var done sync.WaitGroup
	for _, c := range r.connections[:min(len(r.connections), keys)] {
		done.Go(func() {
			b := newBody()
			for {
				n := next.Add(1) - 1
				if n >= int64(keys) || ctx.Err() != nil {
					return
				}
				b.setKey(0, uint64(n))
				if err := c.retry(ctx, call, b.text); err != nil {
					cancel(err)
					return
				}
				stored.Add(1)
			}
		})
	}
	done.Wait()
	return context.Cause(ctx)
}

// ownCPU returns the CPU time that this process has used.
func ownCPU() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0 // Getrusage does not fail with valid arguments.
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
