package backoffice_test

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
)

const stripeAPI = apitest.SourcesPath + "/src_stripe_default"

var suspendDemo = fsm.UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true}

func TestDeliveringNeedsADelivery(t *testing.T) {
	t.Parallel()
	g, b := signedInGateway(t)
	sendWebhook(t, g, "evt_1")
	for _, path := range []string{apitest.SourcePages, stripePage} {
		wantText(b, path, "Ready", "!Delivering", "!Failing")
	}

	g.Node.Report(g.Events()[0], fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
	for _, path := range []string{apitest.SourcePages, stripePage} {
		wantText(b, path, "Delivering")
	}
}

// The gateway's leader has made no attempt, as after an election.
func TestWorkingDestinationDoesNotHideAFailingOne(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t, "billing")
	sendWebhook(t, g, "evt_1")
	g.Node.Report(g.Events()[0], fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
	g.Node.Report(g.Events()[1], fsm.Attempt{StatusCode: 500}, fsm.DeliveryFailed)

	wantText(b, apitest.SourcePages, "Failing", "billing: nothing delivered in 24 hours", "!Delivering")
	wantText(b, stripePage, "Deliveries to billing are failing.")
	wantText(b, stripePage+"/destinations/default", "State Delivering")
}

func TestOnlyRawDeliveriesAreShownAsResigned(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t)
	const resigned = "re-signed for each attempt"
	apitest.Ask[types.Source](t, g, "PATCH", stripeAPI, `{"raw":true,"resignSecret":"whsec_a"}`)
	wantText(b, stripePage, resigned)

	apitest.Ask[types.Source](t, g, "PATCH", stripeAPI, `{"raw":false}`)
	const why = "attempts are not re-signed while the source delivers normalized JSON"
	wantText(b, stripePage, why, "!"+resigned, "!Check your service")
	wantText(b, stripePage+"/remove-resign", "!original signature")
	addBilling(t, g)
	wantText(b, stripePage+"/destinations/default", why, "!"+resigned)

	apitest.Ask[types.Source](t, g, "PATCH", stripeAPI, `{"raw":true}`)
	wantText(b, stripePage+"/destinations/default", resigned, "!not re-signed")
}

// withPausedDestination returns a gateway that has one dead letter, and one event that waits for the end of a pause.
func withPausedDestination(t *testing.T) *apitest.Gateway {
	g := apitest.NewGateway(t, nil)
	sendWebhook(t, g, "evt_1")
	sendWebhook(t, g, "evt_2")
	failure := fsm.Attempt{StartedAtMs: g.Node.NowMs, StatusCode: 500}
	g.Node.Report(g.Events()[0], failure, fsm.DeliveryFailed)
	failOnce(g, g.Events()[1])
	state := delivery.DestinationState{
		Breaker: "open", PausedUntilMs: g.Node.NowMs + 3_600_000, PausedBy: "failures", FailingSinceMs: g.Node.NowMs, LastFailure: failure,
	}
	g.Server.Gateway.Destination = func(*fsm.Source) delivery.DestinationState { return state }
	g.Node.Advance(time.Minute)
	return g
}

func TestPagesAgreeOnHeldEvents(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hold  fsm.Command
		state string
	}{
		"suspended tenant": {suspendDemo, "Suspended"},
		"restored cluster": {fsm.HoldDeliveries{Held: true}, "Held"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := withPausedDestination(t)
			wantText(apitest.SignedIn(t, g.Server, g.Key), stripePage, "Failing since 12:00:00", "Queued 1 event", "Retry now", "Retries paused")

			g.Node.Apply(c.hold)
			for _, credential := range []string{g.Key, fakenode.AdminToken} {
				b := apitest.SignedIn(t, g.Server, credential)
				wantText(b, apitest.SourcePages, c.state, "1 (held)")
				wantText(b, stripePage, "State "+c.state+" Last attempt", "Held 1 event", "!Queued 1 event", "!Retry now", "!Retries paused")
				wantText(b, eventsPage+"?status=held", "Queued 0 Held 1", "Ignore all", "!Replay all")
				wantText(b, apitest.DemoPage, "1 event is on hold", "!queued")
			}
		})
	}
}

func TestSuspensionHidesNoReasonAndBorrowsNoTime(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t)
	sendWebhook(t, g, "evt_1")
	g.Node.Report(g.Events()[0], fsm.Attempt{StatusCode: 410}, fsm.DeliveryDisable)
	wantText(b, stripePage, "State Disabled since 12:00:00 the destination answered 410 Gone")

	g.Node.Apply(suspendDemo)
	wantText(b, stripePage, "State Suspended also disabled, because the destination answered 410 Gone")
}

func TestReplayForASuspendedTenantPromisesNoDelivery(t *testing.T) {
	t.Parallel()
	g := withPausedDestination(t)
	b := apitest.SignedIn(t, g.Server, g.Key)
	const replay = apitest.DemoPage + "/replays?status=delivery_failed"
	const held = "held until the tenant is resumed"
	wantText(b, replay, "!"+held)

	g.Node.Apply(suspendDemo)
	wantText(b, eventsPage+"?status=delivery_failed", "Replay all 1")
	wantText(b, replay, held)
	b.Submit(replay, "", 200, "1 event is held until deliveries resume.")
	wantText(b, eventsPage, "Queued 0 Held 2 Failed 0")
}

func TestEventsOfOneDisabledDestinationCountAsHeld(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t, "billing")
	sendWebhook(t, g, "evt_1")
	b.Submit(stripePage+"/destinations/billing/off", "", 200)

	wantText(b, apitest.SourcePages, "2 (1 held)")
	wantText(b, eventsPage+"?status=held&destination=billing", "Held 1", "!Replay all")
	for _, filter := range []string{"", "&provider=stripe", "&source=default", "&provider=stripe&source=default"} {
		wantText(b, eventsPage+"?status=held"+filter, "Replay all") // the other destination could have events over the plan's limit
	}
}
