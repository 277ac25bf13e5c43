package recordapi

import (
	"testing"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/fsm"
)

func TestLimitsUnderAPlan(t *testing.T) {
	t.Parallel()
	node := limits{maxBodyBytes: 1000, maxTTLSeconds: 3600, defaultTTLMs: 60_000, defaultLeaseMs: 30_000}
	for _, c := range []struct {
		plan fsm.Plan
		want limits
	}{
		{fsm.Plan{}, node},
		{fsm.Plan{MonthlyClaims: 1, RequestsPerSecond: 1}, node},
		{fsm.Plan{MaxTTLMs: fsm.MaxTTLMs, MaxBodyBytes: fsm.MaxBodyBytes}, node},
		{fsm.Plan{MaxTTLMs: 3_600_000, MaxBodyBytes: 1000}, node},
		{fsm.Plan{MaxTTLMs: 60_000, MaxBodyBytes: 999}, limits{999, 60, 60_000, 30_000}},
		{fsm.Plan{MaxTTLMs: 59_000}, limits{1000, 59, 59_000, 30_000}},
		{fsm.Plan{MaxTTLMs: 1_000, MaxBodyBytes: 1}, limits{1, 1, 1_000, 30_000}},
		{fsm.Plan{MaxTTLMs: 1}, limits{1000, 1, 1_000, 30_000}},
	} {
		if got := node.under(&c.plan); got != c.want {
			t.Errorf("limits under the plan %+v = %+v, want %+v", c.plan, got, c.want)
		}
	}
}

func TestLimitsDoNotAllocate(t *testing.T) {
	n, key := fakenode.New(t, "n1")
	n.SetPlan(fsm.Plan{Name: "gold", MaxTTLMs: 1_800_000})
	req, _ := decoded(t, n, key, post("", "", ""), func(*request) {})
	var l limits
	if got := testing.AllocsPerRun(100, func() { l = req.limits() }); got != 0 || l.maxTTLSeconds != 1800 {
		t.Errorf("%g allocations for %+v", got, l)
	}
}
