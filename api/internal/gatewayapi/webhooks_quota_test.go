package gatewayapi_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/tenantapi"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// newSmallGateway returns a gateway whose tenant may store 200,000 bytes.
func newSmallGateway(t *testing.T) *apitest.Gateway {
	g := apitest.NewGateway(t, nil)
	g.Node.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "small", MaxStoredBytes: 200_000}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "small"})
	return g
}

func TestEventBeforeItsDestinationIsDeliveredWhenSentAgain(t *testing.T) {
	t.Parallel()
	g := newSmallGateway(t)
	setDestination := func(url string) {
		s := *g.Node.Directory().SourceByID(1)
		s.CallbackURL = url
		g.Node.Apply(fsm.PutSource{Source: s, IfRevision: s.Revision})
	}
	body := apitest.StripeEvent("evt_1", "x")
	setDestination("")
	g.Post(t, apitest.StripeRoute, body)
	setDestination("https://callback.example/")
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, apitest.AcceptedReceipt)
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, body), 200, apitest.CachedReceipt)
	events := g.Events()
	assert.MustEqual(t, "events", len(events), 2)
	assert.Equal(t, "the second event's status", events[1].Status, fsm.EventQueued)
	assert.Equal(t, "the second event's payload", string(g.Stored(t, events[1]).Payload), body)
}

func TestDeliveredEventsDoNotFillThePlan(t *testing.T) {
	t.Parallel()
	g := newSmallGateway(t)
	for i := range 400 {
		apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent(fmt.Sprint("evt_", i), "x")), 200, apitest.AcceptedReceipt)
		g.Node.Report(g.Node.Machine.DueEvents(g.Node.NowMs, func(fsm.SourceID) int { return 1 })[0], fsm.Attempt{StatusCode: 200}, fsm.DeliverySucceeded)
	}
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_0", "x")), 200, apitest.CachedReceipt)
	auth := "Authorization: Bearer " + g.Key
	for method, body := range map[string]string{
		"POST": `{"scope":"s","key":"claim"}`, "PUT": `{"scope":"s","key":"put","status":200,"body":1}`,
	} {
		if w := apitest.Call(t, g.Server, method, "/v1/record", body, auth); w.Code/100 != 2 {
			t.Errorf("%s: %d %s", method, w.Code, w.Body)
		}
	}
	if m := tenantapi.MonthOf(g.Node, 1); m.StoredBytes > 200_000 || m.ReclaimableBytes < 150_000 {
		t.Errorf("%+v", m)
	}
	if w := apitest.Call(t, g.Server, "GET", "/v1/warnings", "", auth); w.Code != 200 || strings.Contains(w.Body.String(), "storage") {
		t.Errorf("warnings: %d %s", w.Code, w.Body)
	}
}

func TestFullSourceLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	g := newSmallGateway(t)
	g.AddSource(t, fsm.Source{Provider: "stripe", Name: "eu"}, apitest.Secret)
	var w *httptest.ResponseRecorder
	for i := 0; w == nil || w.Code == 200; i++ {
		w = g.Post(t, apitest.StripeRoute+"?source=eu", apitest.StripeEvent(fmt.Sprint("evt_", i), "x"))
	}
	want := fmt.Sprintf(`the backlog of the source stripe/eu is full: its undelivered events (%d) have reached its quota of the plan's 200000 stored bytes`,
		len(g.Events()))
	if doc := apitest.WantProblem(t, w, problem.EventsFull); !strings.Contains(doc, want) {
		t.Error(doc)
	}
	apitest.WantBody(t, g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "x")), 200, apitest.AcceptedReceipt)
}
