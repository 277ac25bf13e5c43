package bench

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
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
	// leaderSearch limits how long bench searches for a leader before the load starts. leaderProbe limits one attempt in a
	// search, in which bench asks all members at once.
	leaderSearch = 10 * time.Second
	leaderProbe  = time.Second
	// leaderBackoff is the time between two searches for a leader.
	leaderBackoff = 50 * time.Millisecond
	maxRedirects  = 3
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

// failure returns the error for a request that got no valid response.
func (e *endpoint) failure(err error) *client.Error {
	return &client.Error{Problem: types.Problem{Title: e.url.Host}, Err: err}
}

// problem returns the error that an error response describes.
func (e *endpoint) problem(status int, body []byte) *client.Error {
	err := new(client.Error)
	decoded := json.Unmarshal(body, &err.Problem) == nil
	hasText := err.Title != "" || err.Detail != ""
	if !decoded || !hasText {
		err.Title = fmt.Sprintf("%s responded with status %d", e.url.Host, status)
	}
	err.Status = status
	return err
}

// leadership tracks the members of the cluster, and which of them is the leader. Requests carry the API key, so they go only
// to members.
//
// The field `members` does not change after addMembers. All connections read and replace the field `leader` concurrently, and
// the field `changes` counts the replacements. The mutex `search` allows one search for a leader at a time, and guards
// nextSearch.
type leadership struct {
	members []*endpoint
	http    *http.Client
	key     string
	scope   string

	leader     atomic.Pointer[endpoint]
	changes    atomic.Int64
	search     sync.Mutex
	nextSearch time.Time // no new search starts before this time
}

// ErrUnknownLeader means that the leader is not among the members that bench knows through [Cluster]. Bench must not send
// the API key to such a leader.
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

// addMembers adds the members that the cluster lists, unless admin is nil. It returns the nodes whose metrics bench should
// read.
func (l *leadership) addMembers(ctx context.Context, admin *client.Client) (nodes []*endpoint, err error) {
	if admin == nil {
		return slices.Clone(l.members), nil
	}
	view, err := admin.Cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("listing the cluster members: %w", err)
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
	return nil, fmt.Errorf("%w: %s://%s; add it to --server, or provide an admin token",
		ErrUnknownLeader, at.Scheme, at.Host)
}

// target returns the member to which a redirect leads.
func (l *leadership) target(from *endpoint, location string) (*endpoint, error) {
	to, err := from.url.Parse(location)
	if err != nil {
		return nil, fmt.Errorf("%s redirects to an invalid address", from)
	}
	return l.member(to)
}

// redirected records the target of a redirect as the leader. It returns an error if the target is not a member.
func (l *leadership) redirected(from *endpoint, location string) error {
	m, err := l.target(from, location)
	if err != nil {
		return err
	}
	l.moved(from, m)
	return nil
}

// moved records that leadership has passed from one node to another. It does nothing if another connection has already
// replaced the old leader.
func (l *leadership) moved(from, to *endpoint) {
	if from != to && l.leader.CompareAndSwap(from, to) {
		l.changes.Add(1)
	}
}

// lost searches for a new leader. The parameter last is the previous leader, which has stopped responding or leading.
// Concurrent callers share one search.
func (l *leadership) lost(ctx context.Context, last *endpoint) {
	l.search.Lock()
	defer l.search.Unlock()
	if l.leader.Load() != last || time.Now().Before(l.nextSearch) {
		return
	}
	if found, err := l.find(ctx); err == nil {
		l.moved(last, found)
	}
	l.nextSearch = time.Now().Add(leaderBackoff)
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
	for range l.members { // Wait for every probe, even after a leader is found.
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
	deadline := time.Now().Add(leaderSearch)
	for {
		found, err := l.find(ctx)
		if err == nil {
			l.leader.Store(found)
			return nil
		}
		if isPermanent(err) || time.Now().After(deadline) || !ctxtime.Sleep(ctx, leaderBackoff) {
			return fmt.Errorf("looking for the leader: %w", err)
		}
	}
}

// isPermanent reports whether another search would fail, too. That is so if a node rejects the API key, if its certificate
// is not trusted, or if the leader is not a known member.
func isPermanent(err error) bool {
	var refused *client.Error
	if errors.As(err, &refused) && (refused.Status == http.StatusUnauthorized || refused.Status == http.StatusForbidden) {
		return true
	}
	var untrusted *tls.CertificateVerificationError
	return errors.Is(err, ErrUnknownLeader) || errors.As(err, &untrusted)
}

// probe asks a node who the leader is. It sends a read of a record, which the leader serves and a follower redirects.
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

// get sends a GET request that is not part of the measured load.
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
	started    float64 // the Unix time of the process's start, which reveals a restart
	cpuSeconds float64
	rssBytes   float64
}

// serverUsage holds the CPU and memory usage of each node that responded.
type serverUsage map[*endpoint]processUsage

// usage reads the metrics of all nodes concurrently.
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
				return // Leave this node out. The result says how many nodes it covers.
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

// parseUsage reads the three process metrics from a page of Prometheus metrics. These metrics have no labels.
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
		return u, fmt.Errorf("missing metrics: %s", strings.Join(slices.Sorted(maps.Keys(wanted)), ", "))
	}
	return u, lines.Err()
}

// serverCost is the cost of a load on the nodes. It covers only nodes that did not restart during the load.
type serverCost struct {
	asked       int           // nodes that were asked
	nodes       int           // nodes that are covered
	cpu         time.Duration // the sum over those nodes
	maxRSSBytes int64         // the maximum over those nodes
}

// until returns the cost that arose between two readings of the nodes' usage.
func (before serverUsage) until(after serverUsage) (cost serverCost) {
	for node, b := range before {
		a, responded := after[node]
		if !responded || a.started != b.started {
			continue // The second reading is missing, or a restart has reset the node's CPU counter.
		}
		cost.nodes++
		cost.cpu += time.Duration((a.cpuSeconds - b.cpuSeconds) * float64(time.Second))
		cost.maxRSSBytes = max(cost.maxRSSBytes, int64(b.rssBytes), int64(a.rssBytes))
	}
	return cost
}
