package apitest

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// Counted returns the sum of a Prometheus counter. It includes only the series whose labels have all the given values.
func Counted(t testing.TB, s *Server, name string, values ...string) (sum float64) {
	t.Helper()
	families, err := s.Gatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			var labelValues []string
			for _, label := range m.GetLabel() {
				labelValues = append(labelValues, label.GetValue())
			}
			isMissing := func(v string) bool { return !slices.Contains(labelValues, v) }
			if !slices.ContainsFunc(values, isMissing) {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// LimitedBy returns how many requests were refused by one rate limit. The parameter reason is that limit's label in the
// metric.
func LimitedBy[Reason ~string](t testing.TB, s *Server, reason Reason) float64 {
	t.Helper()
	return Counted(t, s, "syllecta_http_rate_limited_total", string(reason))
}

// InFlight returns how many requests the server is handling.
func InFlight(s *Server) int { return int(testutil.ToFloat64(s.Pipeline.InFlight())) }
