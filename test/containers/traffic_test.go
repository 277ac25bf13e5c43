//go:build containers

package containers

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	callers = 4
	// jobPause leaves CPU time to Kubernetes.
	jobPause = 40 * time.Millisecond
	// maxShownFailures bounds the report of a test that fails.
	maxShownFailures = 10
)

var apiKeyPattern = regexp.MustCompile(`ck_[\w-]{20,}`)

// endpoint says how clients reach a cluster.
type endpoint struct {
	servers string
	// ip is what the servers' host name resolves to.
	ip     string
	caFile string
	apiKey string
}

// client returns a client with connections of its own.
func (l *lab) client(e endpoint, options ...client.Option) *client.Client {
	l.t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(contentOf(l.t, e.caFile)))
	transport := &http.Transport{
		MaxIdleConnsPerHost: callers,
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, port, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			return l.dial(ctx, net.JoinHostPort(e.ip, port))
		},
	}
	l.t.Cleanup(transport.CloseIdleConnections)
	options = append(options, client.WithServers(e.servers), client.WithAPIKey(e.apiKey))
	options = append(options, client.WithHTTPClient(&http.Client{Transport: transport}))
	c, err := client.New(options...)
	assert.Must(l.t, err)
	return c
}

// traffic runs jobs, each with a key of its own, and remembers how they ended.
type traffic struct {
	lab      *lab
	endpoint endpoint
	cancel   context.CancelFunc
	callers  sync.WaitGroup

	mu       sync.Mutex
	saved    []string // the keys of the jobs that succeeded
	failures []error
}

// startTraffic returns when each caller has run its first job.
func (l *lab) startTraffic(e endpoint, options ...client.Option) *traffic {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.t.Context())
	tr := &traffic{lab: l, endpoint: e, cancel: cancel}
	l.t.Cleanup(tr.callers.Wait)
	for range callers {
		c := l.client(e, options...)
		tr.runJob(c)
		tr.callers.Go(func() {
			for ctx.Err() == nil {
				tr.runJob(c)
				time.Sleep(jobPause)
			}
		})
	}
	return tr
}

// runJob saves the job's key as its result. A job that has begun is never canceled, so each failure is the cluster's.
func (tr *traffic) runJob(c *client.Client) {
	key := rand.Text()
	_, err := client.Once(context.Background(), c, "orders", key, func(context.Context, *client.Lock) (string, error) { return key, nil })
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if err != nil {
		tr.failures = append(tr.failures, fmt.Errorf("at %s: %w", time.Now().Format(time.TimeOnly), err))
		return
	}
	tr.saved = append(tr.saved, key)
}

// stop fails the test if a job has failed.
func (tr *traffic) stop() {
	t := tr.lab.t
	t.Helper()
	tr.cancel()
	tr.callers.Wait()
	t.Logf("%d jobs succeeded", len(tr.saved))
	if failed := len(tr.failures); failed > 0 {
		first := tr.failures[:min(failed, maxShownFailures)]
		t.Errorf("%d jobs failed, want none:\n%v\n…\n%v", failed, errors.Join(first...), tr.failures[failed-1])
	}
}

// checkResults retries each job that has succeeded, and fails the test unless the retry gets the job's result. Call stop first.
func (tr *traffic) checkResults() {
	t := tr.lab.t
	t.Helper()
	c := tr.lab.client(tr.endpoint, client.WithTimeout(time.Minute))
	retries, ctx := errgroup.WithContext(t.Context())
	retries.SetLimit(callers)
	for _, key := range tr.saved {
		retries.Go(func() error {
			got, err := client.Once(ctx, c, "orders", key, func(context.Context, *client.Lock) (string, error) { return "ran again", nil })
			if err != nil {
				return fmt.Errorf("the retry of %s: %w", key, err)
			}
			if got != key {
				return fmt.Errorf("the retry of %s got %q, want the first result", key, got)
			}
			return nil
		})
	}
	assert.Must(tr.lab.t, retries.Wait())
}
