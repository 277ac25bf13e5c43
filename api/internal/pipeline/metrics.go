package pipeline

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/internal/failures"
)

// requestBuckets are the histogram buckets for the latency of requests, in seconds. They range from one commit on a fast
// disk to the longest wait for a lock.
var requestBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

// metrics are the API's Prometheus metrics.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	inFlight prometheus.Gauge
	limited  *prometheus.CounterVec
}

func newMetrics(r prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "syllecta_http_requests_total",
			Help: "Requests served. The code label is the outcome, such as granted, or the error code. It is not the HTTP status.",
		}, []string{"route", "method", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "syllecta_http_request_seconds",
			Help:    "Request latency, from receiving the request headers to the end of the response, including any time spent waiting.",
			Buckets: requestBuckets,
		}, []string{"route"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_http_in_flight",
			Help: "Requests that the node is currently serving.",
		}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "syllecta_http_rate_limited_total",
			Help: "Requests rejected by a rate limit. The reason label is key, address, failed_auth, replays, listings, searches or changes.",
		}, []string{"reason"}),
	}
	for _, c := range []prometheus.Collector{m.requests, m.seconds, m.inFlight, m.limited} {
		if err := r.Register(c); err != nil {
			return nil, fmt.Errorf("registering the API's metrics: %w", err)
		}
	}
	for _, reason := range limitReasons {
		m.limited.WithLabelValues(string(reason)) // shown from the start, as 0
	}
	return m, nil
}

// Meter has the metrics of a route. It caches the counters, because a look-up by labels for each request would be slow.
//
// A Meter is safe for concurrent use. The map in byCode is immutable, so readers take no lock. A writer holds the mutex
// `grow` while it replaces the map with a larger copy.
type Meter struct {
	seconds  prometheus.Observer
	requests *prometheus.CounterVec // all labels except "code" are already set
	results  *failures.Route        // see CountResult

	grow   sync.Mutex
	byCode atomic.Pointer[map[string]prometheus.Counter]
}

// InFlight returns the gauge of the requests that are being served.
func (s *Server) InFlight() prometheus.Gauge { return s.metrics.inFlight }

// Meter returns the metrics of a route. Packages with handlers also call it in order to count other work, such as the
// operations of a batch, in the same metrics as HTTP requests.
func (s *Server) Meter(method, label string) *Meter {
	m := s.metrics
	return &Meter{
		seconds:  m.seconds.WithLabelValues(label),
		requests: m.requests.MustCurryWith(prometheus.Labels{"route": label, "method": method}),
		results:  s.failures.Route(method + " " + label),
	}
}

// Observe notes how long a request took.
func (m *Meter) Observe(seconds float64) { m.seconds.Observe(seconds) }

// Counter returns the counter of an outcome. The set of outcomes is fixed, so the map stops growing.
func (m *Meter) Counter(code string) prometheus.Counter {
	if known := m.byCode.Load(); known != nil {
		if c, ok := (*known)[code]; ok {
			return c
		}
	}
	m.grow.Lock()
	defer m.grow.Unlock()
	grown := make(map[string]prometheus.Counter)
	if known := m.byCode.Load(); known != nil {
		maps.Copy(grown, *known)
	}
	c := m.requests.WithLabelValues(code)
	grown[code] = c
	m.byCode.Store(&grown)
	return c
}
