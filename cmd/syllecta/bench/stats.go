package bench

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// outcome is the outcome of a request in terms of the protocol.
type outcome int

const (
	outcomeFailed     outcome = iota // an error
	outcomeLocked                    // the claim was granted
	outcomeCached                    // the claim was answered with the saved result
	outcomeInProgress                // another client holds the lock
	outcomeSaved                     // by a PUT
	outcomeReleased
	outcomeBatch // one outcome for each claim; see countBatch
	outcomeKinds
)

// The prefixes by which responses are recognised. A node always writes the fields in this order.
var (
	lockedResponse     = []byte(`{"cached":false,"locked":true`)
	inProgressResponse = []byte(`{"cached":false,"locked":false`)
	cachedResponse     = []byte(`{"cached":true`)
	batchResponse      = []byte(`{"results":[`)
	okResponse         = []byte(`{"ok":true`)
)

// outcomeOf returns the outcome that a successful response reports.
func outcomeOf(call callKind, answer []byte) outcome {
	switch {
	case call == callPut && bytes.HasPrefix(answer, okResponse):
		return outcomeSaved
	case call == callRelease && bytes.HasPrefix(answer, okResponse):
		return outcomeReleased
	case call == callBatch && bytes.HasPrefix(answer, batchResponse):
		return outcomeBatch
	case call != callClaim:
		return outcomeFailed
	case bytes.HasPrefix(answer, lockedResponse):
		return outcomeLocked
	case bytes.HasPrefix(answer, cachedResponse):
		return outcomeCached
	case bytes.HasPrefix(answer, inProgressResponse):
		return outcomeInProgress
	default:
		return outcomeFailed
	}
}

const (
	// maxLatency is the largest latency that the histograms can record. latencyDigits is their precision in significant
	// digits.
	maxLatency    = time.Hour
	latencyDigits = 3
	// maxErrorKinds limits how many kinds of errors are counted separately. The limit is needed because the names of the
	// kinds come from the servers.
	maxErrorKinds = 64
	otherErrors   = "other"
)

// stats counts requests and measures their latencies. Several connections share one stats, and mu guards all of its fields.
// After the last request, the fields are read without mu.
type stats struct {
	mu        sync.Mutex
	latencies [callKinds]*hdrhistogram.Histogram // in microseconds, nil for calls that were not made
	outcomes  [outcomeKinds]int64
	answered  int64
	failed    int64 // whole requests; a refused claim within a batch counts only in errors
	errors    map[string]int64
}

// answer counts a request that has succeeded. The parameter answer is the body of its response.
func (s *stats) answer(call callKind, o outcome, answer []byte, latency time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answered++
	s.outcomes[o]++
	h := s.latencies[call]
	if h == nil {
		h = newLatencies()
		s.latencies[call] = h
	}
	micros := max(1, min(latency, maxLatency).Microseconds())
	_ = h.RecordValue(micros) // It fails only for a value outside the histogram's range.
	if o == outcomeBatch {
		s.countBatch(answer)
	}
}

func newLatencies() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, maxLatency.Microseconds(), latencyDigits)
}

// fail counts a request that failed, or had an error response.
func (s *stats) fail(kind string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failed++
	s.countError(kind, 1)
}

func (s *stats) countError(kind string, n int64) {
	if s.errors == nil {
		s.errors = map[string]int64{}
	}
	if _, known := s.errors[kind]; !known && len(s.errors) >= maxErrorKinds {
		kind = otherErrors
	}
	s.errors[kind] += n
}

var (
	lockedResult     = []byte(`"locked":true`)
	inProgressResult = []byte(`"locked":false`)
	cachedResult     = []byte(`"cached":true`)
	codeField        = []byte(`"code":"`)
)

// countBatch counts the outcome of each claim in a batch, by searching the response's text. A saved result in the response
// could contain text that looks like an outcome. But the benchmark's batches claim only new keys, so the response contains
// no saved result.
func (s *stats) countBatch(answer []byte) {
	s.outcomes[outcomeLocked] += int64(bytes.Count(answer, lockedResult))
	s.outcomes[outcomeInProgress] += int64(bytes.Count(answer, inProgressResult))
	s.outcomes[outcomeCached] += int64(bytes.Count(answer, cachedResult))
	for {
		_, rest, found := bytes.Cut(answer, codeField)
		if !found {
			return
		}
		kind, _, _ := bytes.Cut(rest, []byte(`"`))
		s.countError(string(kind), 1)
		answer = rest
	}
}

// progress returns how many requests have succeeded and failed so far.
func (s *stats) progress() (answered, failed int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answered, s.failed
}

// statsShards is the number of stats values that the connections of a run share. With this number, there are few histograms,
// and there is still little contention for their mutexes.
const statsShards = 8

// shardedStats are the counts of a run.
type shardedStats [statsShards]stats

func (s *shardedStats) of(connection int) *stats { return &s[connection%statsShards] }

func (s *shardedStats) progress() (answered, failed int64) {
	for i := range s {
		a, f := s[i].progress()
		answered += a
		failed += f
	}
	return answered, failed
}

// total adds up the shards. Call it after the last request.
func (s *shardedStats) total() *stats {
	all := &stats{errors: map[string]int64{}}
	for i := range s {
		one := &s[i]
		all.answered += one.answered
		all.failed += one.failed
		for o, n := range one.outcomes {
			all.outcomes[o] += n
		}
		for call, h := range one.latencies {
			if h == nil {
				continue
			}
			if all.latencies[call] == nil {
				all.latencies[call] = newLatencies()
			}
			all.latencies[call].Merge(h)
		}
		for _, kind := range slices.Sorted(maps.Keys(one.errors)) {
			all.countError(kind, one.errors[kind])
		}
	}
	return all
}

// operations returns the number of claims that got a response other than an error.
func (s *stats) operations() int64 {
	return s.outcomes[outcomeLocked] + s.outcomes[outcomeCached] + s.outcomes[outcomeInProgress]
}

// latency returns the latencies of all kinds of requests in one histogram.
func (s *stats) latency() *hdrhistogram.Histogram {
	all := newLatencies()
	for _, h := range s.latencies {
		if h != nil {
			all.Merge(h)
		}
	}
	return all
}

// measurement holds the raw numbers of one phase of a run.
type measurement struct {
	*stats
	elapsed       time.Duration
	unsent        int64
	generatorCPU  time.Duration
	servers       serverCost
	leader        string
	leaderChanges int64
}

// Result holds the figures of a run. `syllecta bench --json` prints it, so later versions may add fields, but must never
// change an existing field.
type Result struct {
	Scenario        string  `json:"scenario"`
	Connections     int     `json:"connections"`
	Rate            float64 `json:"rate"`            // the requested rate per second; 0 in a closed loop
	DurationSeconds float64 `json:"durationSeconds"` // from the first request to the last response
	Requests        int64   `json:"requests"`        // requests that succeeded
	Operations      int64   `json:"operations"`      // claims with a response
	Unsent          int64   `json:"unsent"`          // requests that were due and never sent

	// Errors counts failed requests, and refused claims within batches, by kind. If the response is a problem of the API,
	// the kind is the problem's code. For any other error response, it is "http_" and the HTTP status. The remaining kinds
	// are "connection", "timeout", "malformed", "unknown_leader" and "redirect_loop".
	Errors   map[string]int64 `json:"errors"`
	Outcomes Outcomes         `json:"outcomes"`

	RequestsPerSecond   float64            `json:"requestsPerSecond"`
	OperationsPerSecond float64            `json:"operationsPerSecond"`
	LatencyMs           Latency            `json:"latencyMs"`
	LatencyMsByCall     map[string]Latency `json:"latencyMsByCall"` // claim, put, release, batch

	// CPU time is divided by all requests, the failed ones included.
	GeneratorCPUMicrosPerRequest float64 `json:"generatorCpuMicrosPerRequest"`
	ServerCPUMicrosPerRequest    float64 `json:"serverCpuMicrosPerRequest"` // the sum over the nodes that ServerNodes counts
	ServerNodes                  int     `json:"serverNodes"`               // the nodes whose metrics could be read
	// ServerMaxRSSBytes is the largest resident set size of any node. The sizes are read before and after the load.
	ServerMaxRSSBytes int64 `json:"serverMaxRssBytes"`

	Leader        string `json:"leader"` // the leader's URL at the end of the run
	LeaderChanges int64  `json:"leaderChanges"`

	// NodesAsked is the number of nodes that were asked for their metrics.
	NodesAsked int `json:"-"`
}

// Outcomes counts claims and other requests by their outcome. Each claim of a batch counts.
type Outcomes struct {
	Locked     int64 `json:"locked"`
	Cached     int64 `json:"cached"`
	InProgress int64 `json:"inProgress"`
	Stored     int64 `json:"stored"`
	Released   int64 `json:"released"`
}

// Latency is a distribution in milliseconds.
type Latency struct {
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

func (m *measurement) result(o Options) *Result {
	r := &Result{
		Scenario:        o.Scenario,
		Connections:     o.Connections,
		Rate:            o.Rate,
		DurationSeconds: rounded(m.elapsed.Seconds()),
		Requests:        m.answered,
		Operations:      m.operations(),
		Unsent:          m.unsent,
		Errors:          m.errors,
		Outcomes: Outcomes{
			Locked:     m.outcomes[outcomeLocked],
			Cached:     m.outcomes[outcomeCached],
			InProgress: m.outcomes[outcomeInProgress],
			Stored:     m.outcomes[outcomeSaved],
			Released:   m.outcomes[outcomeReleased],
		},
		LatencyMs:         latencyOf(m.latency()),
		LatencyMsByCall:   map[string]Latency{},
		ServerNodes:       m.servers.nodes,
		ServerMaxRSSBytes: m.servers.maxRSSBytes,
		Leader:            m.leader,
		LeaderChanges:     m.leaderChanges,
		NodesAsked:        m.servers.asked,
	}
	for call, h := range m.latencies {
		if h != nil {
			r.LatencyMsByCall[callKind(call).String()] = latencyOf(h)
		}
	}
	if elapsed := m.elapsed.Seconds(); elapsed > 0 {
		r.RequestsPerSecond = rounded(float64(r.Requests) / elapsed)
		r.OperationsPerSecond = rounded(float64(r.Operations) / elapsed)
	}
	if all := float64(m.answered + m.failed); all > 0 {
		r.GeneratorCPUMicrosPerRequest = rounded(float64(m.generatorCPU.Microseconds()) / all)
		r.ServerCPUMicrosPerRequest = rounded(float64(m.servers.cpu.Microseconds()) / all)
	}
	return r
}

func latencyOf(h *hdrhistogram.Histogram) Latency {
	ms := func(micros float64) float64 { return rounded(micros / 1000) }
	at := func(quantile float64) float64 { return ms(float64(h.ValueAtQuantile(quantile))) }
	return Latency{
		Mean: ms(h.Mean()), P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: ms(float64(h.Max())),
	}
}

// rounded keeps three decimals.
func rounded(v float64) float64 { return math.Round(v*1000) / 1000 }
