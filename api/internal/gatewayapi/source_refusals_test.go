package gatewayapi_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

const stripeSource = "/v1/admin/tenants/demo/sources/src_stripe_default"

// wantRefusals compares a source's refusals, each as "count reason".
func wantRefusals(t *testing.T, s *apitest.Server, path string, want ...string) types.SourceIntake {
	t.Helper()
	var source types.Source
	w := apitest.Call(t, s, "GET", path, "", apitest.AsAdmin)
	if err := json.Unmarshal(w.Body.Bytes(), &source); err != nil || w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	var got []string
	for _, r := range source.Intake.Refusals {
		if got = append(got, fmt.Sprint(r.Count, " ", r.Reason)); r.Text != gatewayapi.RefusalTexts[r.Reason] || r.LastAt.IsZero() {
			t.Errorf("got %+v", r)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	return source.Intake
}

// missign sends webhooks that another secret has signed.
func missign(t *testing.T, s *apitest.Server, times int) {
	t.Helper()
	body := apitest.StripeEvent("evt_refused", "charge.succeeded")
	for range times {
		apitest.Call(t, s, "POST", apitest.StripeRoute, body, apitest.StripeHeader+webhook.SignStripe("whsec_another", []byte(body), s.Config.Now()))
	}
}

func TestSourceThatRefusesSaysSo(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	before := appliedIndex(g.Node)
	missign(t, g.Server, 31)
	if appliedIndex(g.Node) != before {
		t.Error("refusals have made log entries")
	}
	g.Node.Advance(time.Second)
	if w := apitest.Call(t, g.Server, "POST", stripeSource+"/test", "{}", apitest.AsAdmin); w.Code != 200 {
		t.Fatal(w.Body)
	}
	wantRefusals(t, g.Server, stripeSource, "31 wrong_signature")
	apitest.WantWarnings(t, g.Server, "/v1/warnings", apitest.AsTenant(g.Key),
		"error source_refusing: stripe/default has rejected 31 webhooks, and accepted none since: the signature matches no secret")
	b := apitest.SignedIn(t, g.Server, fakenode.AdminToken)
	page := b.Send("GET", apitest.SourcePages+"/src_stripe_default", nil)
	b.Want(page, 200, "31 webhooks rejected", "Rejecting", "the signature matches no secret", "Only a real webhook can confirm")
	if text := page.Body.String(); strings.Contains(text, "Delivering") || strings.Contains(text, "evt_refused") {
		t.Error(text)
	}
	b.Want(b.Send("GET", apitest.SourcePages, nil), 200, "The only source is failing.", "31 rejected")

	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "charge.succeeded"))
	apitest.WantWarnings(t, g.Server, "/v1/warnings", apitest.AsTenant(g.Key))
	g.Node.Advance(time.Second)
	missign(t, g.Server, 3)
	apitest.WantWarnings(t, g.Server, "/v1/warnings", apitest.AsTenant(g.Key)) // it has accepted one a moment ago
	g.Node.Advance(gatewayapi.MinSilence)
	if r := wantRefusals(t, g.Server, stripeSource, "34 wrong_signature").Refusing; r == nil || r.Count != 3 {
		t.Fatalf("got %+v", r)
	}
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "charge.succeeded"))
	g.Node.Advance(gatewayapi.MinSilence)
	if r := wantRefusals(t, g.Server, stripeSource, "34 wrong_signature").Refusing; r != nil {
		t.Fatalf("after a genuine duplicate: %+v", r)
	}
	g.Node.Advance(gatewayapi.RefusalsKept)
	wantRefusals(t, g.Server, stripeSource)
	if shared := g.Server.Facts().Refusals; len(shared)+g.Server.Gateway.SourcesWithRefusals() > 0 {
		t.Errorf("still kept: %+v", shared)
	}
}

func TestScannerRaisesNoWarning(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_1", "charge.succeeded"))
	g.Node.Advance(48 * time.Hour)
	for i := range 20 {
		apitest.Call(t, g.Server, "POST", apitest.StripeRoute, "{}")
		apitest.Call(t, g.Server, "GET", apitest.StripeRoute, "")
		apitest.Call(t, g.Server, "POST", fmt.Sprint(apitest.StripeRoute, "?source=guess", i), "{}")
	}
	if r := wantRefusals(t, g.Server, stripeSource, "40 no_signature").Refusing; r != nil || g.Server.Gateway.SourcesWithRefusals() != 1 {
		t.Errorf("got %+v of %d sources", r, g.Server.Gateway.SourcesWithRefusals())
	}
}

func TestReasonsOfRefusals(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	body := apitest.StripeEvent("evt_1", "charge.succeeded")
	var want []string
	refused := func(reason string) {
		t.Helper()
		want = slices.Insert(want, 0, "1 "+reason)
		wantRefusals(t, g.Server, stripeSource, want...)
		g.Node.Advance(time.Second)
	}
	apitest.Call(t, g.Server, "POST", apitest.StripeRoute, body, apitest.StripeHeader+webhook.SignStripe(apitest.Secret, []byte(body), g.Server.Config.Now().Add(-time.Hour)))
	refused("old_timestamp")
	apitest.Call(t, g.Server, "POST", apitest.StripeRoute, body, apitest.StripeHeader+webhook.SignStripe("whsec_another", []byte(body), g.Server.Config.Now().Add(-time.Hour)))
	refused("wrong_signature")
	g.Post(t, apitest.StripeRoute, "{")
	refused("unreadable")
	g.Post(t, apitest.StripeRoute, strings.Repeat(" ", webhook.MaxBodyBytes+1))
	refused("too_large")
	g.Node.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "one", MonthlyEvents: 1}})
	apitest.Call(t, g.Server, "PATCH", "/v1/admin/tenants/demo", `{"plan":"one"}`, apitest.AsAdmin)
	g.Post(t, apitest.StripeRoute, body)
	g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_2", "charge.succeeded"))
	refused("usage_limit")
	apitest.Call(t, g.Server, "DELETE", stripeSource+"/secrets/sec_0", "", apitest.AsAdmin)
	g.Post(t, apitest.StripeRoute, body)
	refused("no_secret")
}

// withPeer is a node that has the facts of another.
type withPeer struct {
	*fakenode.Node
	peer *apitest.Server
}

func (n withPeer) Status() cluster.Status {
	return cluster.Status{Nodes: []cluster.NodeStatus{{ID: "peer", Facts: cluster.Facts{APIFacts: n.peer.Facts()}}}}
}

func TestRefusalsOfAFollower(t *testing.T) {
	t.Parallel()
	p := apitest.NewWebhookPair(t, api.FollowersForward)
	p.LeaderAPI.Attach(withPeer{p.Leader, p.FollowerAPI})
	large := strings.Repeat(" ", webhook.MaxBodyBytes+1)
	p.Post(t, apitest.StripeRoute, large)
	apitest.Call(t, p.LeaderAPI, "POST", apitest.StripeRoute, large)
	missign(t, p.FollowerAPI, 1)
	if wantRefusals(t, p.FollowerAPI, stripeSource, "2 too_large", "1 wrong_signature").Refusing == nil {
		t.Error("three refusals at two nodes raise no warning")
	}
}

func TestDuplicateWithAnotherPayloadIsCounted(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	for _, e := range [][2]string{{"evt_same", "a"}, {"evt_same", "a"}, {"evt_other", "a"}, {"evt_other", "b"}, {"evt_other", "c"}, {"evt_other", "a"}} {
		g.Post(t, apitest.StripeRoute, apitest.StripeEvent(e[0], "kind."+e[1]))
	}
	if n := wantRefusals(t, g.Server, stripeSource).PayloadMismatches; n != 1 {
		t.Errorf("the source counts %d events", n)
	}
	if n := apitest.Counted(t, g.Server, "syllecta_webhook_payload_mismatches_total"); n != 2 {
		t.Errorf("the metric counts %v duplicates", n)
	}
	list := apitest.Call(t, g.Server, "GET", "/v1/events?status=payload_mismatch", "", apitest.AsTenant(g.Key)).Body.String()
	if !strings.Contains(list, "evt_other") || strings.Contains(list, "evt_same") {
		t.Error(list)
	}
	b := apitest.SignedIn(t, g.Server, fakenode.AdminToken)
	b.Want(b.Send("GET", apitest.SourcePages+"/src_stripe_default", nil), 200, "status=payload_mismatch", "1 event</a> arrived again")
	id := g.Events()[1].ID.String()
	b.Want(b.Send("GET", "/backoffice/t/demo/events?status=payload_mismatch&event="+id, nil), 200, "These arrived again", "a duplicate had a different payload")
}
