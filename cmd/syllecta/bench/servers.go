package bench

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// leaderSearch bounds the search for a leader before the load; leaderProbe bounds the question to one node.
	leaderSearch = 10 * time.Second
	leaderProbe  = time.Second
	// leaderRest is the time between two searches for a leader.
	leaderRest   = 50 * time.Millisecond
	maxRedirects = 3
	// usageTimeout bounds the reading of the nodes' metrics.
	usageTimeout = 3 * time.Second
)

// endpoint is a node's address. There is one value for each node, so that endpoints are compared by identity.
type endpoint struct {
	url     *url.URL
	address string // for dialling
}

func (e *endpoint) String() string { return e.url.Scheme + "://" + e.url.Host }

func newEndpoint(u *url.URL) *endpoint {
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	return &endpoint{url: u, address: net.JoinHostPort(u.Hostname(), port)}
}

// failure is the error of a request without a valid response.
func (e *endpoint) failure(err error) *client.Error {
	return &client.Error{Problem: types.Problem{Title: e.url.Host}, Err: err}
}

// problem is the error that a response reports.
func (e *endpoint) problem(status int, body []byte) *client.Error {
	err := new(client.Error)
	if json.Unmarshal(body, &err.Problem) != nil || err.Title == "" && err.Detail == "" {
		err.Title = fmt.Sprintf("%s responded with status %d", e.url.Host, status)
	}
	err.Status = status
	return err
}

// leadership knows the members and which of them leads. Requests, and so the API key, go only to members.
type leadership struct {
	members []*endpoint
	http    *http.Client
	key     string
	scope   string

	leader  atomic.Pointer[endpoint]
	changes atomic.Int64
	search  sync.Mutex
	rested  time.Time // guarded by search: before it, looking again is of no use
}

// ErrUnknownLeader is the error for a leader that may not get the API key, because Cluster does not name it.
var ErrUnknownLeader = errors.New("the leader is not a known member")

var errRedirectLoop = fmt.Errorf("more than %d redirects", maxRedirects)

func newLeadership(c Cluster, scope string) *leadership {
	l := &leadership{key: c.APIKey, scope: scope, http: &http.Client{
		Transport:     &http.Transport{TLSClientConfig: c.TLS},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	for _, u := range c.Servers {
		l.members = append(l.members, newEndpoint(u))
	}
	return l
}

// addMembers adds the members that the cluster lists, if there is an admin to ask. It returns the nodes whose metrics to read.
func (l *leadership) addMembers(ctx context.Context, admin *client.Client) (nodes []*endpoint, err error) {
	if admin == nil {
		return slices.Clone(l.members), nil
	}
	view, err := admin.Cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("asking for the members: %w", err)
	}
	for _, n := range view.Nodes {
		if n.NodeReport == nil {
			continue
		}
		u, err := url.Parse(n.HTTPURL)
		if err != nil || u.Host == "" {
			continue
		}
		e := newEndpoint(u)
		nodes = append(nodes, e)
		if _, err := l.member(u); err != nil {
			l.members = append(l.members, e)
		}
	}
	if len(nodes) == 0 {
		nodes = slices.Clone(l.members)
	}
	return nodes, nil
}

// member returns the member at an address.
func (l *leadership) member(at *url.URL) (*endpoint, error) {
	for _, m := range l.members {
		if m.url.Scheme == at.Scheme && m.url.Host == at.Host {
			return m, nil
		}
	}
	return nil, fmt.Errorf("%w: %s://%s; name it with --server too, or give an admin token",
		ErrUnknownLeader, at.Scheme, at.Host)
}

// target returns the member to which a redirect leads.
func (l *leadership) target(from *endpoint, location string) (*endpoint, error) {
	to, err := from.url.Parse(location)
	if err != nil {
		return nil, fmt.Errorf("%s redirects to an address that is not valid", from)
	}
	return l.member(to)
}

// redirected makes the target of a redirect the leader. It must be a member.
func (l *leadership) redirected(from *endpoint, location string) error {
	m, err := l.target(from, location)
	if err != nil {
		return err
	}
	l.moved(from, m)
	return nil
}

// moved makes a member the leader, unless another connection has found a newer one.
func (l *leadership) moved(from, to *endpoint) {
	if from != to && l.leader.CompareAndSwap(from, to) {
		l.changes.Add(1)
	}
}

// lost searches for a leader after the last one stopped responding or leading. Concurrent callers share one search.
func (l *leadership) lost(ctx context.Context, last *endpoint) {
	l.search.Lock()
	defer l.search.Unlock()
	if l.leader.Load() != last || time.Now().Before(l.rested) {
		return
	}
	if found, err := l.find(ctx); err == nil {
		l.moved(last, found)
	}
	l.rested = time.Now().Add(leaderRest)
}

// find asks all members at the same time, and returns the first leader that one of them names.
func (l *leadership) find(ctx context.Context) (*endpoint, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderProbe)
	defer cancel()
	type answer struct {
		leader *endpoint
		err    error
	}
	answers := make(chan answer, len(l.members))
	for _, m := range l.members {
		go func() {
			leader, err := l.probe(ctx, m)
			answers <- answer{leader, err}
		}()
	}
	var found *endpoint
	var errs []error
	for range l.members { // all are waited for
		switch a := <-answers; {
		case a.err != nil:
			errs = append(errs, a.err)
		case found == nil:
			found = a.leader
			cancel()
		}
	}
	if found == nil {
		return nil, errors.Join(errs...)
	}
	return found, nil
}

// start finds the leader before the load.
func (l *leadership) start(ctx context.Context) error {
	for deadline := time.Now().Add(leaderSearch); ; {
		found, err := l.find(ctx)
		if err == nil {
			l.leader.Store(found)
			return nil
		}
		if isLasting(err) || time.Now().After(deadline) || !ctxtime.Sleep(ctx, leaderRest) {
			return fmt.Errorf("looking for the leader: %w", err)
		}
	}
}

// isLasting reports whether another search would fail, too: a node rejects the key, its certificate is not trusted, or the leader
// may not get the key.
func isLasting(err error) bool {
	var refused *client.Error
	if errors.As(err, &refused) && (refused.Status == http.StatusUnauthorized || refused.Status == http.StatusForbidden) {
		return true
	}
	var untrusted *tls.CertificateVerificationError
	return errors.Is(err, ErrUnknownLeader) || errors.As(err, &untrusted)
}

// probe asks a node who leads. It reads a record, which only a leader does.
func (l *leadership) probe(ctx context.Context, e *endpoint) (*endpoint, error) {
	query := url.Values{"scope": {l.scope}, "key": {"leader"}}.Encode()
	resp, err := l.get(ctx, e, "/v1/record?"+query)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		return e, nil
	case http.StatusTemporaryRedirect:
		return l.target(e, resp.Header.Get("Location"))
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxWireBody))
	if err != nil {
		return nil, e.failure(err)
	}
	return nil, e.problem(resp.StatusCode, body)
}

// get sends a request outside the load.
func (l *leadership) get(ctx context.Context, e *endpoint, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, e.String()+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+l.key)
	resp, err := l.http.Do(req)
	if err != nil {
		return nil, e.failure(errors.Unwrap(err))
	}
	return resp, nil
}

// processUsage is the usage of a node's process, from its metrics.
type processUsage struct {
	started    float64 // Unix time, which tells whether it is still the same process
	cpuSeconds float64
	rssBytes   float64
}

// serverUsage is the usage of the nodes that responded.
type serverUsage map[*endpoint]processUsage

// usage asks all nodes at the same time.
func (l *leadership) usage(ctx context.Context, nodes []*endpoint) serverUsage {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	all := serverUsage{}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, node := range nodes {
		asked.Go(func() {
			u, err := l.usageOf(ctx, node)
			if err != nil {
				return // the result says how many nodes it covers
			}
			mu.Lock()
			defer mu.Unlock()
			all[node] = u
		})
	}
	asked.Wait()
	return all
}

func (l *leadership) usageOf(ctx context.Context, node *endpoint) (processUsage, error) {
	resp, err := l.get(ctx, node, "/metrics")
	if err != nil {
		return processUsage{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return processUsage{}, fmt.Errorf("%s responded with %s", node, resp.Status)
	}
	return parseUsage(io.LimitReader(resp.Body, maxWireBody))
}

// parseUsage finds the three metrics of the process in a page of them; they have no labels.
func parseUsage(page io.Reader) (u processUsage, err error) {
	wanted := map[string]*float64{
		"process_start_time_seconds":    &u.started,
		"process_cpu_seconds_total":     &u.cpuSeconds,
		"process_resident_memory_bytes": &u.rssBytes,
	}
	lines := bufio.NewScanner(page)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		to := wanted[name]
		if to == nil {
			continue
		}
		if *to, err = strconv.ParseFloat(value, 64); err != nil {
			return u, fmt.Errorf("%s: %w", name, err)
		}
		delete(wanted, name)
	}
	if len(wanted) > 0 {
		return u, fmt.Errorf("it has no %d of the metrics of a process", len(wanted))
	}
	return u, lines.Err()
}

// serverCost is the cost of a load on the nodes whose process ran from its beginning to its end.
type serverCost struct {
	asked       int           // nodes that were asked
	nodes       int           // nodes that responded
	cpu         time.Duration // of all of them together
	maxRSSBytes int64         // of the largest
}

func (before serverUsage) until(after serverUsage) (cost serverCost) {
	for node, b := range before {
		a, there := after[node]
		if !there || a.started != b.started {
			continue // it was started again, and its count with it
		}
		cost.nodes++
		cost.cpu += time.Duration((a.cpuSeconds - b.cpuSeconds) * float64(time.Second))
		cost.maxRSSBytes = max(cost.maxRSSBytes, int64(b.rssBytes), int64(a.rssBytes))
	}
	return cost
}
