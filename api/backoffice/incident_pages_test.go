package backoffice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/webhook/delivery"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func emptyHistory(t *testing.T) *history {
	g, b := withDestinations(t)
	return &history{Gateway: g, b: b}
}

// reportStuck makes the leader report one stuck event at each destination that has queued events.
func (h *history) reportStuck() *delivery.DestinationState {
	e := h.Events()[0]
	stuck := delivery.StuckEvents{Count: 1, SinceMs: e.ReceivedAtMs, NewestMs: e.ReceivedAtMs, Event: e.ID}
	state := &delivery.DestinationState{Breaker: "closed", Stuck: stuck}
	h.Server.Gateway.Destination = func(*fsm.Source) delivery.DestinationState { return *state }
	return state
}

func TestChartsTellUndeliveredEventsFromDeadLetters(t *testing.T) {
	t.Parallel()
	h := emptyHistory(t)
	for _, result := range []fsm.DeliveryResult{fsm.DeliverySucceeded, fsm.DeliveryFailed, fsm.DeliveryRetry, fsm.DeliveryRetry} {
		h.add("order.paid", result)
	}
	check := func() {
		t.Helper()
		for _, path := range []string{eventsPage, eventsPage + "?status=queued", apitest.SourcePages, stripePage} {
			page := h.get(path)
			for _, class := range []string{"fail", "pending", "bar"} {
				assert.Equal(t, path+": bars of the class "+class, strings.Count(page, `<rect class="`+class+`"`), 1)
			}
			wantText(h.b, path, "1 failed, 2 not delivered yet, 1 delivered")
		}
	}
	check()

	t.Log("an outage does not make queued events look like dead letters")
	h.reportStuck().FailingSinceMs = h.Node.NowMs
	check()

	t.Log("held events are not delivered yet either")
	h.b.Submit(stripePage+"/off", "", 200)
	check()
	h.b.Want(h.b.Send("GET", apitest.SourcePages, nil), 200, `"Queued">2 (held)<`)
}

func TestHeadlineAndBadgesFollowTheWarnings(t *testing.T) {
	t.Parallel()
	g, b := withDestinations(t, "billing")
	h := &history{Gateway: g, b: b}
	sendWebhook(t, g, "evt_1")
	wantText(b, apitest.DemoPage, "Overview No duplicates", "Records Events Sources Keys")

	g.Node.Advance(2 * time.Minute)
	wantText(b, apitest.DemoPage, "Overview 2 destinations are behind.", "Events 2 queued")

	for _, e := range g.Events() {
		failOnce(g, e)
	}
	state := h.reportStuck()
	state.FailingSinceMs = g.Node.NowMs - time.Hour.Milliseconds()
	wantText(b, apitest.DemoPage, "Overview 2 destinations are failing.", "Events 2 queued Sources 1 failing")

	state.FailingSinceMs = 0
	wantText(b, apitest.DemoPage, "Overview 2 events are retrying. No duplicates", "Events 2 retrying Sources 1 retrying")
	h.wantRows(h.link(apitest.DemoPage, "Events 2 retrying"), "2")

	t.Log("a dead letter does not hide the incident")
	h.add("order.paid", fsm.DeliveryFailed)
	wantText(b, apitest.DemoPage, "Overview 2 events are retrying. 1 event failed.", "Events 1 failed Sources 1 retrying")
}

func TestWarningNamesTheNextAttemptOfItsOwnEvents(t *testing.T) {
	t.Parallel()
	h := emptyHistory(t)
	h.add("order.paid", fsm.DeliveryRetry)
	h.accept("due.now")
	state := h.reportStuck()
	for _, c := range []struct {
		due, pause time.Duration
		want       string
	}{
		{0, 0, "due"},
		{25 * time.Minute, 0, "in about 25 min"},
		{119 * time.Minute, 0, "in about 2 h"},
		{time.Minute, 10 * time.Minute, "in about 10 min"},
	} {
		state.Stuck.DueMs = h.Node.NowMs + c.due.Milliseconds()
		state.PausedUntilMs = h.Node.NowMs + c.pause.Milliseconds()
		wantText(h.b, apitest.DemoPage, "has failed at least three times", "the next attempt is "+c.want)
	}
}

func TestRowsShowTheProvidersType(t *testing.T) {
	t.Parallel()
	h := emptyHistory(t)
	const own, normalized = "checkout.session.completed", "checkout.completed"
	h.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", own))
	for _, path := range []string{
		eventsPage + "?type=" + own, eventsPage + "?type=" + normalized, stripePage, apitest.DemoPage + "/search?q=evt_1",
	} {
		wantText(h.b, path, own+" evt_1", "!"+normalized)
	}
	wantText(h.b, eventsPage+"/"+h.Events()[0].ID.String(), "Provider’s type "+own, "Normalized type "+normalized)
}

func TestNewTenantIsOfferedBothFirstSteps(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	wantText(apitest.SignedIn(t, s, key), apitest.DemoPage, "1. Claim a key", "Add a source")
	reader := apitest.SignedIn(t, s, n.AddKey("key_r", fsm.ScopeUsageRead, 0))
	wantText(reader, apitest.DemoPage, "Receive webhooks", "requires the webhooks:write permission", "!Add a source")
}
