package adminapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/warnings"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// wantExported runs one round of a monitor, and compares the series above 0, each as "code node severity value".
func wantExported(t *testing.T, s *apitest.Server, want ...string) {
	t.Helper()
	monitor := warnings.NewMonitor(s.Admin.MonitorView)
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(monitor)
	monitor.Check(t.Context())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if value := m.GetGauge().GetValue(); value > 0 {
				var labels []string
				for _, label := range m.GetLabel() {
					labels = append(labels, label.GetValue())
				}
				got = append(got, fmt.Sprint(strings.Join(labels, " "), " ", value))
			}
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("exported %q, want %q", got, want)
	}
}

const (
	exportedLate    = "deliveries_late  warning 1"
	exportedFailed  = "events_failed  error 1"
	exportedFailing = "source_failing  error 1"
)

// changeSource edits a source of the first tenant directly in the state machine.
func changeSource(n *apitest.EventNode, provider, name string, change func(*fsm.Source)) {
	s := *n.Directory().SourceNamed(1, provider, name)
	change(&s)
	n.Apply(fsm.PutSource{Source: s, IfRevision: s.Revision})
}

func TestOnlyTheOperatorsWarningsAreExported(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	wantExported(t, n.Server, exportedLate, exportedFailed, exportedFailing)

	t.Log("a node exports its own warnings, and of its peers only that they are down")
	n.Server.Attach(apitest.ThreeNodes{Node: n.Node, Down: "n3", Change: func(nodes []cluster.NodeStatus) {
		nodes[0].SnapshotFailures = 3
		nodes[1].SnapshotFailures = 3
	}})
	wantExported(t, n.Server, exportedLate, exportedFailed, "no_failure_tolerance  warning 1", "node_down n3 error 1",
		"snapshots_failing n1 warning 1", exportedFailing)
}

func TestDisabledDestinations(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	wantExported(t, n.Server, exportedLate, exportedFailed, exportedFailing)

	changeSource(n, "stripe", "default", func(s *fsm.Source) { s.Disabled = true })
	changeSource(n, "github", "ci", func(s *fsm.Source) { s.Disabled = true })
	wantExported(t, n.Server, exportedLate) // of the other tenant

	changeSource(n, "stripe", "default", func(s *fsm.Source) { s.DisabledReason = "the destination answered 410 Gone" })
	wantExported(t, n.Server, exportedLate, exportedFailing)
	apitest.WantWarnings(t, n.Server, "/v1/warnings", apitest.AsTenant(n.AddKey("key_w", fsm.ScopeWebhooksRead, 0)),
		"error source_failing: stripe/default was disabled, because the destination answered 410 Gone", warnedUnmatched)
}

func TestNewLeaderKeepsWarningOfFailingDestination(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	earlier := fsm.Attempt{StartedAtMs: n.NowMs - (5 * time.Minute).Milliseconds(), StatusCode: 404}
	n.Server.Gateway.Destination = func(s *fsm.Source) delivery.DestinationState {
		if s.PublicID != "src_s" {
			return delivery.DestinationState{Breaker: "closed"}
		}
		justNow := fsm.Attempt{StartedAtMs: n.NowMs, StatusCode: 404}
		return delivery.DestinationState{Breaker: "closed", FailingSinceMs: n.NowMs, LastFailure: justNow, InheritedFailure: earlier}
	}
	wantExported(t, n.Server, exportedLate, exportedFailed, exportedFailing)
}

// A destination that accepts some events never fails for a whole minute, but its backlog must still raise an alert.
func TestUnsteadyDestinationIsLate(t *testing.T) {
	t.Parallel()
	for name, pause := range map[string]time.Duration{"occasional failures": 0, "Retry-After": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTroubledNode(t)
			state := delivery.DestinationState{
				Breaker: "closed", FailingSinceMs: n.NowMs, LastFailure: fsm.Attempt{StartedAtMs: n.NowMs, StatusCode: 429},
			}
			if pause > 0 {
				state.PausedBy = "retry_after"
				state.PausedUntilMs = n.NowMs + pause.Milliseconds()
			}
			n.Server.Gateway.Destination = func(*fsm.Source) delivery.DestinationState { return state }
			wantExported(t, n.Server, "deliveries_late  warning 2", exportedFailed) // one destination of each tenant
		})
	}
}

func TestStuckEventsAreExportedUnlessTheDestinationIsDown(t *testing.T) {
	t.Parallel()
	n := newTroubledNode(t)
	stateOf := n.Server.Gateway.Destination
	n.Server.Gateway.Destination = func(s *fsm.Source) delivery.DestinationState {
		state := stateOf(s)
		state.Stuck = delivery.StuckEvents{Count: 1, NewestMs: n.NowMs}
		return state
	}
	// Two destinations have queued events, and the first tenant's is down.
	wantExported(t, n.Server, exportedLate, exportedFailed, "events_stuck  warning 1", exportedFailing)

	changeSource(n, "stripe", "default", func(s *fsm.Source) { s.Disabled = true })
	wantExported(t, n.Server, exportedLate, exportedFailed, "events_stuck  warning 1")
}
