package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// newLateGateway is newFannedGateway at level 6 with a third destination, late, which takes *.paid and was added after the webhooks.
func newLateGateway(t *testing.T, eventTypes ...string) *gateway {
	g := newFannedGateway(t)
	g.n.apply(fsm.RaiseFeatureLevel{Level: fsm.Level6, Version: "0.6.0"})
	ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["*"]}`)
	for i, eventType := range eventTypes {
		g.post(t, stripeRoute, stripeEvent(fmt.Sprint("evt_", i), eventType))
	}
	ask[types.Destination](t, g, "POST", fannedSource+"/destinations", `{"name":"late","callbackUrl":"https://l.example","eventTypes":["*.paid"]}`)
	return g
}

// deliver delivers an event, and removes its payload.
func (g *gateway) deliver(e *fsm.Event) {
	g.n.apply(fsm.ReportAttempt{Tenant: 1, Event: e.ID, Number: e.Attempts + 1, Result: fsm.DeliverySucceeded, SetPayload: true,
		Attempt: fsm.Attempt{StatusCode: 200, Replay: e.Replay}})
}

func TestReplayToDestination(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "invoice.paid", "invoice.paid", "order.paid", "order.paid", "order.made")
	for _, e := range g.events() {
		if e.ProviderID == "evt_1" && e.Destination == "billing" || e.ProviderID == "evt_2" {
			g.deliver(e)
		}
	}
	want := types.ReplayedEvents{OK: true, Matched: 3, DryRun: true, PassedOver: 2, WithoutPayload: 1, Filtered: 1}
	if got := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late","dryRun":true}`); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	first := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late","limit":2}`)
	rest := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late","cursor":"`+first.NextCursor+`"}`)
	again := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late"}`)
	if first.Replayed != 2 || !first.More || rest.Replayed != 1 || rest.More || again.Matched != 3 || again.Replayed != 0 {
		t.Errorf("%+v, then %+v, and again %+v", first, rest, again)
	}
	late := ask[types.EventPage](t, g, "GET", "/v1/events?destination=late", "").Events
	if len(late) != 3 {
		t.Fatalf("%+v", late)
	}
	if e := ask[types.Event](t, g, "GET", "/v1/events/"+late[0].EventID, ""); e.Status != "queued" || !strings.Contains(string(e.Payload), "evt_0") {
		t.Errorf("%+v", e)
	}
	wantBody(t, g.post(t, stripeRoute, stripeEvent("evt_0", "invoice.paid")), 200, `{"ok":true,"cached":true}`)
}

func TestReplayToDestinationAsksItsFilter(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "invoice.paid", "order.paid")
	ask[types.Destination](t, g, "PATCH", fannedSource+"/destinations/late", `{"filter":{"/id":["evt_1"]}}`)
	r := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late"}`)
	if late := ask[types.EventPage](t, g, "GET", "/v1/events?destination=late", "").Events; r.Filtered != 1 || len(late) != 1 || late[0].ID != "evt_1" {
		t.Errorf("%+v gave the destination %+v", r, late)
	}
}

func TestReplayToDestinationStopsAtItsQuota(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "order.paid", "order.paid", "order.paid")
	g.n.apply(fsm.PutPlan{Plan: fsm.Plan{Name: "tight", MaxEvents: 6}})
	g.n.apply(fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "tight"})
	first := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late"}`)
	if first.Replayed != 2 || !first.QuotaFull || !strings.Contains(first.Note, "quota") {
		t.Fatalf("%+v", first)
	}
	for _, e := range g.events() {
		if e.Destination == "late" {
			g.deliver(e)
		}
	}
	rest := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"toDestination":"late","cursor":"`+first.NextCursor+`"}`)
	if rest.Replayed != 1 || rest.QuotaFull || rest.More {
		t.Errorf("%+v", rest)
	}
}

func TestLargePayloadsAreCopiedInCommandsOfTheirOwn(t *testing.T) {
	t.Parallel()
	s := selection{events: make([]selectedEvent, 203)}
	s.events[0], s.events[1] = selectedEvent{destination: 1, payloadBytes: 1 << 20}, selectedEvent{destination: 1, payloadBytes: 1 << 20}
	var sizes []int
	for _, cmd := range s.replaysTo() {
		sizes = append(sizes, len(cmd.(fsm.ReplayTo).Events))
	}
	if fmt.Sprint(sizes) != "[200 1 1 1]" {
		t.Error(sizes)
	}
}

func TestIgnoreEvents(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "invoice.paid", "invoice.paid", "invoice.paid", "invoice.sent")
	const filter = `{"destination":"billing","type":"*.paid"`
	dry := ask[types.IgnoredEvents](t, g, "POST", "/v1/ignores", filter+`,"dryRun":true}`)
	first := ask[types.IgnoredEvents](t, g, "POST", "/v1/ignores", filter+`,"limit":2}`)
	rest := ask[types.IgnoredEvents](t, g, "POST", "/v1/ignores", filter+`,"cursor":"`+first.NextCursor+`"}`)
	again := ask[types.IgnoredEvents](t, g, "POST", "/v1/ignores", filter+`}`)
	if dry.Matched != 3 || dry.Ignored != 0 || first.Ignored != 2 || !first.More || rest.Ignored != 1 || rest.More || again.Matched != 0 {
		t.Errorf("%+v, %+v, %+v, %+v", dry, first, rest, again)
	}
	if n := ask[types.EventPage](t, g, "GET", "/v1/events", "").Counts["stripe"]; n.Ignored != 3 || n.Queued != 5 {
		t.Errorf("%+v", n)
	}
}

func TestSelectionsExplainThemselves(t *testing.T) {
	t.Parallel()
	const names = `no destination has the name \"lat\"; the destinations are: billing, default, late`
	for _, c := range []struct {
		method, target, body string
		status               int
		words                string
	}{
		{"GET", "/v1/events?type=charge.refunded", "", 200, `"type":"payment.refunded"`},
		{"GET", "/v1/events?type=charge", "", 200, `has a type like \"charge\"`},
		{"GET", "/v1/events?destination=lat", "", 200, names},
		{"POST", "/v1/replays", `{"type":"ch*.refunded","status":"queued","dryRun":true}`, 200, `"matched":1`},
		{"POST", "/v1/replays", `{"destination":"lat"}`, 200, names},
		{"POST", "/v1/replays", `{"toDestination":"lat"}`, 404, names},
		{"POST", "/v1/replays", `{"toDestination":"late","provider":"paddle"}`, 404, "no source of paddle"},
		{"POST", "/v1/replays", `{"cursor":"evt_1"}`, 400, "nextCursor"},
		{"POST", "/v1/ignores", `{"destination":"lat"}`, 200, names},
		{"POST", "/v1/ignores", `{}`, 400, "missing_field"},
		{"POST", "/v1/ignores", `{"limit":5,"dryRun":false}`, 400, "missing_field"},
		{"POST", "/v1/ignores", `{"provider":"stripe","destinaton":"late"}`, 400, "unknown_field"},
		{"POST", "/v1/ignores", `{"provider":"stripe","destination":""}`, 400, "destination"},
		{"POST", "/v1/ignores", `{"status":"processed"}`, 400, "status"},
	} {
		g := newLateGateway(t, "charge.refunded")
		if w := call(t, g.s, c.method, c.target, c.body, asTenant(g.key)); w.Code != c.status || !strings.Contains(w.Body.String(), c.words) {
			t.Errorf("%s %s: %d %s", c.target, c.body, w.Code, w.Body)
		}
	}
	old := newFannedGateway(t)
	wantProblem(t, call(t, old.s, "POST", "/v1/replays", `{"toDestination":"billing"}`, asTenant(old.key)), problem.UpgradePending)
}

// newUnmatchedGateway is at level 6, and has that many unmatched events.
func newUnmatchedGateway(t *testing.T, events int) *gateway {
	g := newFannedGateway(t)
	g.n.apply(fsm.RaiseFeatureLevel{Level: fsm.Level6, Version: "0.6.0"})
	for i := range events {
		wantBody(t, g.post(t, stripeRoute, stripeEvent(fmt.Sprint("evt_", i), "other")), 200, acceptedReceipt)
	}
	return g
}

func TestReplayOfUnmatchedEventsIsCutByItsCopies(t *testing.T) {
	t.Parallel()
	g := newUnmatchedGateway(t, 0)
	for i := range 3 {
		g.n.apply(fsm.AcceptEvent{Tenant: 1, Source: 1, Nonce: 1, ProviderID: fmt.Sprint(i), Type: "other", Payload: make([]byte, 1<<20)})
	}
	ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["*"]}`)
	ask[types.Destination](t, g, "PATCH", fannedSource+"/destinations/billing", `{"eventTypes":["*"]}`)
	before := len(g.n.proposed())
	r := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched"}`)
	if commands := len(g.n.proposed()) - before; r.Replayed != 3 || commands != 3 {
		t.Errorf("%+v in %d commands", r, commands)
	}
}

func TestReplayEndsItsPageAfterManyRefusedEvents(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	g := newUnmatchedGateway(t, maxDecrypted+1)
	ask[types.Source](t, g, "PATCH", fannedSource, `{"eventTypes":["*"],"filter":{"/id":["evt_0"]}}`)
	first := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched"}`)
	if first.PassedOver != maxDecrypted || !first.More {
		t.Fatalf("%+v", first)
	}
	if rest := ask[types.ReplayedEvents](t, g, "POST", "/v1/replays", `{"status":"unmatched","cursor":"`+first.NextCursor+`"}`); rest.Replayed != 1 || rest.More {
		t.Errorf("%+v", rest)
	}
}

// A leader of an earlier release would ignore these fields, and report success.
func TestFollowerForwardsNoFieldBeyondTheLevel(t *testing.T) {
	t.Parallel()
	p := newWebhookPair(t, FollowersForward)
	p.leader.apply(fsm.RaiseFeatureLevel{Level: fsm.Level6, Version: "0.6.0"}) // so that only the follower can refuse
	for _, c := range [][3]string{
		{"PATCH", fannedSource, `{"dedupe":"off"}`},
		{"PATCH", fannedSource, `{"orderBy":"/id"}`},
		{"PATCH", fannedSource + "/destinations/default", `{"filter":{"/id":["1"]}}`},
		{"POST", fannedSource + "/destinations", `{"name":"b","callbackUrl":"https://b.example","filter":{"/id":["1"]}}`},
		{"POST", "/v1/sources", `{"provider":"stripe","name":"b","dedupe":"id"}`},
		{"POST", "/v1/replays", `{"toDestination":"default"}`},
	} {
		wantProblem(t, call(t, p.followerAPI, c[0], c[1], c[2], asTenant(p.key)), problem.UpgradePending)
	}
	wantProblem(t, call(t, p.followerAPI, "POST", "/v1/admin/tenants", `{"slug":"b","payloadPolicy":"metadata_only"}`, asAdmin), problem.UpgradePending)
}
