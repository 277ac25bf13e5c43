package apitest

import (
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// Counted sums the series of a counter that have all the given label values.
func Counted(t testing.TB, s *Server, name string, values ...string) (sum float64) {
	t.Helper()
	families, err := s.Gatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var has []string
			for _, label := range m.GetLabel() {
				has = append(has, label.GetValue())
			}
			if f.GetName() == name && !slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(has, v) }) {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// LimitedBy is how many requests a rate limit has refused.
func LimitedBy[Reason ~string](t testing.TB, s *Server, reason Reason) float64 {
	t.Helper()
	return Counted(t, s, "syllecta_http_rate_limited_total", string(reason))
}

// InFlight is how many requests are being answered.
func InFlight(s *Server) int { return int(testutil.ToFloat64(s.Pipeline.InFlight())) }
