//go:build linux

package failures

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/test/internal/harness"
)

const (
	trafficScope = "traffic"
	// knownKey is the record that the reads ask for.
	knownKey = "known"
	// trafficEvery is how often a write, a read and a webhook start. The nodes take turns.
	trafficEvery = 200 * time.Millisecond
	// attemptTimeout is when a client gives up a request.
	attemptTimeout = 5 * time.Second
	// The pause before a client repeats a request doubles, so that the retries do not overload a busy machine.
	firstRetryPause = 250 * time.Millisecond
	maxRetryPause   = 2 * time.Second
	// maxOpenJobs limits the jobs in progress for each node. At the limit, that node's turns are skipped.
	maxOpenJobs = 30
)

type jobKind string

const (
	writeJob    jobKind = "write"
	readJob     jobKind = "read"
	webhookJob  jobKind = "webhook"
	deliveryJob jobKind = "delivery" // from the acceptance of a webhook until it arrives at the destination
)

var jobKinds = []jobKind{writeJob, readJob, webhookJob, deliveryJob}

// job is something that a client wants from one node. The client repeats its request there until it succeeds.
type job struct {
	kind       jobKind
	key        string
	node       *harness.Node
	start, end time.Time // end is zero until the job has succeeded
	failures   []string  // of the attempts
}

func (j job) done() bool { return !j.end.IsZero() }

// traffic starts jobs at a steady rate. No job waits for an earlier one, so a request that hangs hides nothing.
type traffic struct {
	s       *service
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex // guards jobs, their fields, and open
	jobs []*job
	open map[*harness.Node]int
}

func startTraffic(s *service) *traffic {
	ctx, cancel := context.WithCancel(s.t.Context())
	tr := &traffic{s: s, cancel: cancel, open: map[*harness.Node]int{}}
	tr.running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			tr.startJobs(ctx, s.c.Nodes[i%len(s.c.Nodes)], fmt.Sprint("job-", i))
			ctxtime.Sleep(ctx, trafficEvery)
		}
	})
	s.t.Cleanup(tr.stop)
	return tr
}

func (tr *traffic) stop() {
	tr.cancel()
	tr.running.Wait()
}

func (tr *traffic) startJobs(ctx context.Context, n *harness.Node, key string) {
	tr.mu.Lock()
	full := tr.open[n] >= maxOpenJobs
	tr.mu.Unlock()
	if full {
		return
	}
	tr.running.Go(func() {
		tr.repeat(ctx, tr.begin(writeJob, n, key), func() harness.Answer { return tr.s.write(n, key) })
	})
	tr.running.Go(func() {
		tr.repeat(ctx, tr.begin(readJob, n, key), func() harness.Answer { return tr.s.read(n, knownKey) })
	})
	tr.running.Go(func() {
		if tr.repeat(ctx, tr.begin(webhookJob, n, key), func() harness.Answer { return tr.s.sendWebhook(n, key) }) {
			tr.awaitDelivery(ctx, tr.begin(deliveryJob, n, key))
		}
	})
}

func (tr *traffic) begin(kind jobKind, n *harness.Node, key string) *job {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	j := &job{kind: kind, key: key, node: n, start: time.Now()}
	tr.jobs = append(tr.jobs, j)
	tr.open[n]++
	return j
}

func (tr *traffic) finish(j *job) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	j.end = time.Now()
	tr.open[j.node]--
}

// repeat makes attempts until one succeeds or ctx ends, and reports whether one succeeded.
func (tr *traffic) repeat(ctx context.Context, j *job, attempt func() harness.Answer) bool {
	for pause := firstRetryPause; ctx.Err() == nil; pause = min(2*pause, maxRetryPause) {
		a := attempt()
		if a.Outcome == harness.OK {
			tr.finish(j)
			return true
		}
		tr.mu.Lock()
		j.failures = append(j.failures, failureOf(a))
		tr.mu.Unlock()
		ctxtime.Sleep(ctx, pause)
	}
	return false
}

func failureOf(a harness.Answer) string {
	switch {
	case a.Status != 0:
		return fmt.Sprint(a.Status, " ", a.Code)
	case errors.Is(a.Err, context.DeadlineExceeded):
		return "timeout"
	case a.Outcome == harness.Refused:
		return "not sent" // no connection, or too many redirects
	}
	return "connection lost"
}

func (tr *traffic) awaitDelivery(ctx context.Context, j *job) {
	for ctx.Err() == nil {
		if tr.s.receiver.Has(j.key) {
			tr.finish(j)
			return
		}
		// The pause grows with the wait, so that a backlog costs little CPU time.
		ctxtime.Sleep(ctx, time.Millisecond+time.Since(j.start)/20)
	}
}

// through returns copies of the jobs of these nodes, oldest first.
func (tr *traffic) through(nodes []*harness.Node) (jobs jobList) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, j := range tr.jobs {
		if slices.Contains(nodes, j.node) {
			jobs = append(jobs, *j)
		}
	}
	return jobs
}

type jobList []job

func (l jobList) where(keep func(job) bool) jobList {
	return slices.DeleteFunc(slices.Clone(l), func(j job) bool { return !keep(j) })
}

func (l jobList) ofKind(kind jobKind) jobList {
	return l.where(func(j job) bool { return j.kind == kind })
}

func (l jobList) startedIn(from, to time.Time) jobList {
	return l.where(func(j job) bool { return !j.start.Before(from) && j.start.Before(to) })
}

func (l jobList) unfinished() jobList { return l.where(func(j job) bool { return !j.done() }) }

// latencies describes how long the jobs took, including their repeated attempts.
func (l jobList) latencies() string {
	var took []time.Duration
	for _, j := range l.where(job.done) {
		took = append(took, j.end.Sub(j.start).Round(time.Millisecond))
	}
	if len(took) == 0 {
		return "none"
	}
	slices.Sort(took)
	return fmt.Sprintf("%v (max %v)", took[len(took)/2], took[len(took)-1])
}

// longestGap returns the longest time between from and to in which no job succeeded.
func (l jobList) longestGap(from, to time.Time) (gap time.Duration) {
	moments := []time.Time{from, to}
	for _, j := range l {
		if j.end.After(from) && j.end.Before(to) {
			moments = append(moments, j.end)
		}
	}
	slices.SortFunc(moments, time.Time.Compare)
	for i := 1; i < len(moments); i++ {
		gap = max(gap, moments[i].Sub(moments[i-1]))
	}
	return gap.Round(10 * time.Millisecond)
}

// failures counts the failed attempts by their kind of failure.
func (l jobList) failures() map[string]int {
	counts := map[string]int{}
	for _, j := range l {
		for _, failure := range j.failures {
			counts[failure]++
		}
	}
	return counts
}

// client returns a client of that node, which follows redirects to the leader.
func (s *service) client(n *harness.Node) *harness.Client {
	c := harness.NewClient(n.URL(), s.apiKey).Following()
	c.Timeout = attemptTimeout
	c.Bulk = true
	return c
}

func (s *service) write(n *harness.Node, key string) harness.Answer {
	return putRecord(s.client(n), key)
}

func putRecord(c *harness.Client, key string) harness.Answer {
	return c.Put(harness.PutRequest{Scope: trafficScope, Key: key, Body: harness.Encode(key)})
}

// read reads a record whose write was acknowledged, and fails the test if a node responds with anything else.
func (s *service) read(n *harness.Node, key string) harness.Answer {
	v := s.client(n).Get(trafficScope, key)
	if v.Outcome == harness.OK && !slices.Equal(v.Record.Body, harness.Encode(key)) {
		s.t.Errorf("a read of %s through %s: got %v, want the saved result", key, n.Name, v.Answer)
	}
	return v.Answer
}

// sendWebhook sends an event as a provider does, which follows no redirect.
func (s *service) sendWebhook(n *harness.Node, id string) harness.Answer {
	c := harness.NewClient(n.URL(), "")
	c.Timeout = attemptTimeout
	c.Bulk = true
	return postWebhook(c, id)
}

func postWebhook(c *harness.Client, id string) harness.Answer {
	body := fmt.Appendf(nil, `{"id":%q,"type":"order.paid"}`, id)
	return c.Call(http.MethodPost, "/v1/t/acme/webhooks/generic", body,
		"X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
}
