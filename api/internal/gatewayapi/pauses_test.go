package gatewayapi_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestReplayEndsAPause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		path, body string
		resumes    bool
	}{
		"a due event":        {"/v1/events/%s/replay", "", true},
		"the queued events":  {"/v1/replays", `{"status":"queued"}`, true},
		"to the destination": {"/v1/replays", `{"toDestination":"default"}`, true},
		"a dry run":          {"/v1/replays", `{"status":"queued","dryRun":true}`, false},
		"no event":           {"/v1/replays", `{"status":"delivery_failed"}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			g := apitest.NewGateway(t, nil)
			g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "charge.succeeded"))
			e, untilMs := g.Events()[0], g.Node.NowMs+86_400_000
			g.Server.Gateway.Destination = func(*fsm.Source) delivery.DestinationState {
				return delivery.DestinationState{Breaker: "closed", PausedUntilMs: untilMs, PausedBy: "retry_after"}
			}
			var resumed []fsm.SourceID
			g.Server.Gateway.Resume = func(id fsm.SourceID) { resumed = append(resumed, id) }

			listed := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events", "").Events[0]
			if listed.PausedBy != "retry_after" || listed.NextAttemptAt.UnixMilli() != untilMs {
				t.Errorf("the event is paused by %q until %v, want retry_after for a day", listed.PausedBy, listed.NextAttemptAt)
			}
			path := c.path
			if c.body == "" {
				path = fmt.Sprintf(path, e.ID)
			}
			done := apitest.Ask[struct{ Changed, Replayed int64 }](t, g, "POST", path, c.body)
			if got := slices.Equal(resumed, []fsm.SourceID{e.Source}); got != c.resumes {
				t.Errorf("the pauses of %v have ended; want that of the event's destination: %t", resumed, c.resumes)
			}
			if c.resumes && name != "to the destination" {
				assert.Equal(t, "changed and replayed events in the response", done.Changed+done.Replayed, 1)
			}
		})
	}
}

func TestReplayDuringAPauseSendsThatEvent(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state      delivery.DestinationState
		path, body string
	}{
		"during a pause":       {delivery.DestinationState{PausedUntilMs: 1 << 50, PausedBy: "failures"}, "/v1/events/%s/replay", ""},
		"beside a probe":       {delivery.DestinationState{HoldsRetries: true}, "/v1/events/%s/replay", ""},
		"with all that failed": {delivery.DestinationState{HoldsRetries: true}, "/v1/replays%.0s", `{"status":"queued"}`},
	} {
		t.Run(name, func(t *testing.T) {
			g := apitest.NewGateway(t, nil)
			g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_failed", "charge.succeeded"))
			g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_new", "charge.succeeded"))
			failed := g.Events()[0].ID
			g.Node.Apply(fsm.ReportAttempt{Tenant: 1, Event: failed, Number: 1, Result: fsm.DeliveryRetry})
			g.Server.Gateway.Destination = func(*fsm.Source) delivery.DestinationState { return c.state }
			var sent []fsm.EventID
			g.Server.Gateway.SendAgain = func(_ fsm.SourceID, events []fsm.EventID) { sent = append(sent, events...) }

			apitest.Ask[struct{}](t, g, "POST", fmt.Sprintf(c.path, failed), c.body)
			if !slices.Equal(sent, []fsm.EventID{failed}) {
				t.Errorf("the events %v go first, want %v", sent, failed)
			}
		})
	}
}

func TestPauseAfterFailuresDelaysOnlyRetries(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_failed", "charge.succeeded"))
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_new", "charge.succeeded"))
	g.Node.Apply(fsm.ReportAttempt{Tenant: 1, Event: g.Events()[0].ID, Number: 1, Result: fsm.DeliveryRetry})
	untilMs := g.Node.NowMs + 30_000
	g.Server.Gateway.Destination = func(*fsm.Source) delivery.DestinationState {
		return delivery.DestinationState{Breaker: "open", PausedUntilMs: untilMs, PausedBy: "failures", HoldsRetries: true}
	}

	listed := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events", "").Events
	found := apitest.Ask[types.FoundEvents](t, g, "GET", "/v1/event-search?payloadContains=charge", "").Events
	for _, events := range [][]types.Event{listed, found} {
		assert.Equal(t, "next attempt of the new event", events[0].NextAttemptAt.UnixMilli(), g.Node.NowMs)
		assert.Equal(t, "next attempt of the failed event", events[1].NextAttemptAt.UnixMilli(), untilMs)
	}
}
