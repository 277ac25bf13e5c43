//go:build linux

package failures

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/test/internal/balancer"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// callerTimeout is how long GitHub waits for the response to a webhook.
const callerTimeout = 10 * time.Second

// entrance is one of the manual's load balancers, with callers that never repeat a request.
type entrance struct {
	*balancer.Balancer // nil until open is called
	s                  *service
	program            string
	config             balancer.Config
	stop               func() // waits for the requests in progress

	mu   sync.Mutex
	jobs jobList // that have succeeded or failed; read them only under mu, or after stop
}

// planBalancers gives the nodes certificates and the manual's settings.
func (s *service) planBalancers() {
	config := balancer.Config{}
	ip := harness.Loopback
	if s.net != nil {
		ip = s.net.OwnIP().String()
		config.Within = s.net.Do
	}
	dir := filepath.Join(s.t.TempDir(), "tls")
	args := []string{"tls", "init", "--dir=" + dir, "proxy=" + ip}
	for _, n := range s.c.Nodes {
		host, _, _ := net.SplitHostPort(n.Ports.HTTP)
		args = append(args, n.Name+"="+host)
		config.Nodes = append(config.Nodes, n.Ports.HTTP)
	}
	harness.RunBinary(s.t, args...)
	s.caFile = filepath.Join(dir, "ca.pem")
	config.NodeCAFile = s.caFile
	config.CertFile = filepath.Join(dir, "proxy-http.pem")
	config.KeyFile = filepath.Join(dir, "proxy-http.key")

	plan := func(program string) *entrance {
		_, port, _ := net.SplitHostPort(testcluster.FreeAddress(s.t))
		config.Address = net.JoinHostPort(ip, port)
		harness.Trust(s.t, config.Address, harness.ReadFile(s.t, s.caFile))
		return &entrance{s: s, program: program, config: config}
	}
	s.haproxy = plan(balancer.HAProxy)
	s.nginx = plan(balancer.Nginx)
	settings := balancer.WriteSettings(s.t, s.haproxy.url(), ip)
	for _, n := range s.c.Nodes {
		n.SecureWith(s.t, dir)
		n.Args = append(n.Args, "--config="+settings)
	}
}

func (e *entrance) url() string { return "https://" + e.config.Address }

// open starts the load balancer, and steady writes and webhooks through it.
func (e *entrance) open() {
	e.Balancer = balancer.Start(e.s.t, e.program, e.config)
	ctx, cancel := context.WithCancel(e.s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			key := fmt.Sprint(e.program, "-", i)
			running.Go(func() { e.call(writeJob, e.s.apiKey, key, putRecord) })
			running.Go(func() { e.call(webhookJob, "", key, postWebhook) })
			ctxtime.Sleep(ctx, trafficEvery)
		}
	})
	e.stop = func() {
		cancel()
		running.Wait()
	}
	e.s.t.Cleanup(e.stop)
}

// call sends one request, and follows no redirect.
func (e *entrance) call(kind jobKind, apiKey, key string, send func(*harness.Client, string) harness.Answer) {
	c := harness.NewClient(e.url(), apiKey)
	c.Timeout = callerTimeout
	c.Bulk = true
	j := job{kind: kind, key: key, start: time.Now()}
	if a := send(c, key); a.Outcome == harness.OK {
		j.end = time.Now()
	} else {
		j.failures = []string{failureOf(a)}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.jobs = append(e.jobs, j)
}

func (e *entrance) since(from time.Time, kind jobKind) jobList {
	return e.jobs.ofKind(kind).startedIn(from, time.Now())
}

// wantNoFailures requires that all requests of a kind succeeded, from that moment on.
func (e *entrance) wantNoFailures(from time.Time, kind jobKind) {
	e.s.t.Helper()
	e.wantFailuresAtMost(0, from, kind)
}

func (e *entrance) wantFailuresAtMost(percent int, from time.Time, kind jobKind) {
	e.s.t.Helper()
	jobs := e.since(from, kind)
	if len(jobs) == 0 {
		e.s.t.Errorf("no %s was sent through %s", kind, e.program)
	}
	if failed := jobs.unfinished(); 100*len(failed) > percent*len(jobs) {
		e.s.t.Errorf("%d of %d %ss failed through %s, want at most %d%%: %v",
			len(failed), len(jobs), kind, e.program, percent, failed.failures())
	}
}

// report logs what the callers saw since the fault began, and since the load balancer had to have adapted.
func (e *entrance) report(adapted time.Time) {
	for _, kind := range []jobKind{writeJob, webhookJob} {
		failed := e.since(e.s.brokenAt, kind).unfinished()
		var last time.Duration
		for _, j := range failed {
			last = max(last, j.start.Sub(e.s.brokenAt).Round(100*time.Millisecond))
		}
		later := e.since(adapted, kind)
		e.s.t.Logf("%-7s %-7s failures until %v: %v; later %d of %d failed, latency %s",
			e.program, kind, last, failed.failures(), len(later.unfinished()), len(later), later.latencies())
	}
}

// awaitDeliveries waits until each accepted webhook has reached the destination.
func (e *entrance) awaitDeliveries() {
	deadline := time.Now().Add(testcluster.Patience)
	for _, j := range e.jobs.ofKind(webhookJob).where(job.done) {
		e.s.await("the event "+j.key+" is delivered", deadline, func() bool { return e.s.receiver.Has(j.key) })
	}
}
