package pipeline_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/fsm"
)

// TestOutcomes wants the metrics to tell apart all ways in which the endpoints succeed, and some in which they do not. The
// requests build on each other: {token} is the latest token in a response, and {event} the first event.
func TestOutcomes(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "stripe", Name: "off", Disabled: true}, apitest.Secret)
	g.AddSource(t, fsm.Source{Provider: "braintree"}, "public|private")
	g.Node.BackupParts = []string{"backup"}
	const (
		record, sources, webhooks = "/v1/record", "/v1/sources", "/v1/webhooks/stripe"
		tenants                   = "/v1/admin/tenants"
		destinations              = sources + "/src_stripe_default/destinations"
		named                     = `{"scope":"s","key":"k"}`
		held                      = `{"scope":"s","key":"k","token":"{token}"}`
		lost                      = `{"scope":"s","key":"lost"`
	)
	one, two := apitest.StripeEvent("evt_1", "x"), apitest.StripeEvent("evt_2", "x")
	seen := map[string]bool{}
	var token string
	for _, c := range []struct{ method, target, body, outcome string }{
		{"POST", record, named, "granted"},
		{"POST", record, named, "in_progress"},
		{"GET", record + "?scope=s&key=k", "", "locked"},
		{"GET", "/v1/records", "", "records"},
		{"GET", "/v1/scopes", "", "scopes"},
		{"POST", "/v1/releases", `{"scope":"s","locks":[]}`, "locks_released"},
		{"POST", record + "/renew", held, "renewed"},
		{"POST", record + "/release", held, "released"},
		{"POST", record + "/renew", held, "lock_lost"},
		{"GET", record + "?scope=s&key=k", "", "absent"},
		{"PUT", record, named[:len(named)-1] + `,"body":1}`, "stored"},
		{"GET", record + "?scope=s&key=k", "", "completed"},
		{"POST", record, named, "cached"},
		{"POST", record, `{"scope":"s"}`, "missing_field"},
		{"DELETE", record + "?scope=s&key=k", "", "deleted"},
		{"POST", record, lost + `,"lockMs":1000}`, "granted"},
		{}, // the lease expires
		{"POST", "/v1/records", `{"records":[` + named + `]}`, "batch"},
		{"POST", "/v1/batch", `{"operations":[{"claim":` + named + `}]}`, "batch"},
		{"GET", record + "?scope=s&key=lost", "", "lapsed"},
		{"GET", "/v1/usage", "", "usage"},

		{"POST", webhooks, one, "accepted"},
		{"POST", webhooks, one, "cached"},
		{"POST", webhooks + "?source=off", two, "queued"},
		{"POST", webhooks + "?source=none", two, "not_found"},
		{"GET", "/v1/t/demo/webhooks/braintree?bt_challenge=0123456789abcdef0123", "", "handshake"},
		{"POST", "/v1/simulate/chargeback", `{"provider":"stripe","amount":1,"currency":"usd"}`, "simulated"},
		{"GET", "/v1/events", "", "events"},
		{"GET", "/v1/event-search?payloadContains=a", "", "events_searched"},
		{"POST", "/v1/event-search", `{"payloadContains":"a"}`, "events_searched"},
		{"GET", "/v1/events/{event}", "", "event"},
		{"GET", "/v1/events/x", "", "not_found"},
		{"POST", "/v1/events/{event}/ignore", "", "event_ignored"},
		{"POST", "/v1/events/{event}/forget", "", "event_forgotten"},
		{"POST", "/v1/events/{event}/replay", "", "event_replayed"},
		{"POST", "/v1/replays", "{}", "events_replayed"},
		{"POST", "/v1/ignores", `{"type":"none"}`, "events_ignored"},
		{"POST", "/v1/erasures", `{"type":"none"}`, "events_erased"},
		{"POST", "/v1/admin/kek/rewrap", "", "data_keys_rewrapped"},
		{"POST", apitest.KEKCheckPath, apitest.KEKCheckBody, "keks_checked"},

		{"GET", "/v1/providers", "", "providers"},
		{"POST", sources + "/src_stripe_default/test", "", "source_tested"},
		{"GET", sources, "", "sources"},
		{"POST", sources, `{"provider":"github"}`, "source_created"},
		{"GET", sources + "/src_stripe_default", "", "source"},
		{"PATCH", sources + "/src_stripe_default", `{"raw":true}`, "source_updated"},
		{"POST", sources + "/src_stripe_default/secrets", `{"secret":"x"}`, "source_secret_added"},
		{"POST", sources + "/src_stripe_default/secrets", `{"secret":"x"}`, "source_secret_existed"},
		{"DELETE", sources + "/src_stripe_default/secrets/sec_0", "", "source_secret_removed"},
		{"POST", sources + "/src_stripe_default/signing-secret", "", "signing_secret_rolled"},
		{"POST", destinations, `{"name":"crm","callbackUrl":"https://crm.example"}`, "destination_created"},
		{"GET", destinations, "", "destinations"},
		{"GET", destinations + "/crm", "", "destination"},
		{"PATCH", destinations + "/crm", `{"eventTypes":["a.*"]}`, "destination_updated"},
		{"POST", destinations + "/crm/signing-secret", "", "signing_secret_rolled"},
		{"DELETE", destinations + "/crm", "", "destination_deleted"},
		{"POST", destinations, `{"name":"laptop","callbackUrl":"listener"}`, "destination_created"},
		{"POST", destinations + "/laptop/test", `{"body":"eyJpZCI6ImV2dF8xIiwidHlwZSI6IngifQ=="}`, "destination_tested"},
		{"POST", destinations + "/laptop/listen", `{"last":true}`, "listened"},
		{"DELETE", sources + "/src_braintree_default", "", "source_deleted"},

		{"GET", "/v1/warnings", "", "warnings"},
		{"GET", "/v1/whoami", "", "whoami"},
		{"GET", "/v1/audit", "", "audit"},
		{"POST", "/v1/sign-in-links", "", "link_created"},
		{"GET", "/v1/sign-in-links", "", "links"},
		{"DELETE", "/v1/sign-in-links/lnk_1", "", "link_used"},
		{"PUT", "/v1/admin/plans/gold", `{}`, "plan_created"},
		{"PUT", "/v1/admin/plans/gold", `{}`, "plan_changed"},
		{"PUT", "/v1/admin/plans/gold", `{"monthlyClaim":1}`, "unknown_field"},
		{"POST", "/v1/admin/setup", `{"plan":{"name":"gold"}}`, "set_up"},
		{"GET", "/v1/admin/plans", "", "plans"},
		{"GET", "/v1/admin/plans/gold", "", "plan"},
		{"DELETE", "/v1/admin/plans/gold", "", "plan_deleted"},
		{"DELETE", "/v1/admin/plans/gold", "", "not_found"},
		{"POST", tenants, `{"slug":"acme"}`, "tenant_created"},
		{"POST", tenants, `{"slug":"acme"}`, "conflict"},
		{"GET", tenants, "", "tenants"},
		{"GET", tenants + "/acme", "", "tenant"},
		{"PATCH", tenants + "/acme", `{}`, "tenant_updated"},
		{"POST", tenants + "/acme/keys", "", "key_created"},
		{"GET", tenants + "/demo/keys", "", "keys"},
		{"GET", tenants + "/demo/usage", "", "usage"},
		{"PUT", tenants + "/demo/record", `{"scope":"s","key":"admin","body":1}`, "stored"},
		{"GET", tenants + "/demo/record?scope=s&key=admin", "", "completed"},
		{"DELETE", tenants + "/demo/record?scope=s&key=admin", "", "deleted"},
		{"GET", tenants + "/demo/records", "", "records"},
		{"POST", "/v1/deletions", `{"scope":"s","prefix":"k"}`, "deletion"},
		{"GET", "/v1/deletions/del_1", "", "deletion"},
		{"GET", "/v1/admin/usage", "", "usages"},
		{"GET", apitest.AuditPath, "", "audit"},
		{"DELETE", tenants + "/demo/keys/key_1", "", "key_revoked"},

		{"GET", "/v1/admin/status", "", "status"},
		{"GET", tenants + "/demo/warnings", "", "warnings"},
		{"GET", "/v1/admin/warnings", "", "warnings"},
		{"GET", "/v1/admin/rates", "", "rates"},
		{"GET", "/v1/admin/cluster", "", "cluster"},
		{"POST", "/v1/admin/nodes", `{"raftAddr":"n3:1"}`, "node_added"},
		{"POST", "/v1/admin/nodes/n3/promote", "", "node_promoted"},
		{"DELETE", "/v1/admin/nodes/n3?dryRun=true", "", "removal_planned"},
		{"DELETE", "/v1/admin/nodes/n3", "", "node_removed"},
		{"POST", apitest.LeaderPath, "", "leadership_transferred"},
		{"POST", "/v1/admin/deliveries/release", "", "deliveries_released"},
		{"GET", "/v1/admin/snapshot", "", "snapshot_saved"},
		{"POST", "/v1/admin/snapshot", "backup", "snapshot_restored"},

		{"GET", "/livez", "", "live"},
		{"GET", "/readyz", "", "ready"},
		{"GET", "/metrics", "", "shown"},
	} {
		if c.method == "" {
			g.Node.Advance(2 * time.Second)
			continue
		}
		seen[c.outcome] = true
		fill := strings.NewReplacer("{token}", token)
		if events := g.Events(); len(events) > 0 {
			fill = strings.NewReplacer("{event}", events[0].ID.String())
		}
		target, body := fill.Replace(c.target), fill.Replace(c.body)
		path, _, _ := strings.Cut(target, "?")
		_, params, _ := g.Server.Pipeline.Router().Lookup(c.method, path)
		for _, p := range params {
			path = strings.Replace(path, "/"+p.Value, "/:"+p.Key, 1)
		}
		credentials := apitest.AsTenant(g.Key)
		if strings.HasPrefix(path, "/v1/admin") {
			credentials = apitest.AsAdmin
		}
		counter := g.Server.Pipeline.Requests().WithLabelValues(path, c.method, c.outcome)
		before := testutil.ToFloat64(counter)
		w := apitest.Call(t, g.Server, c.method, target, body, credentials, g.SignedStripe(body))
		if testutil.ToFloat64(counter) != before+1 {
			t.Errorf("%s %s: %d %s is not counted as %s of %s", c.method, target, w.Code, w.Body, c.outcome, path)
		}
		if found := regexp.MustCompile(`"token":"(\w+)"`).FindStringSubmatch(w.Body.String()); found != nil {
			token = found[1]
		}
	}
	for _, rt := range g.Server.Routes() {
		_, successes, _ := rt.Endpoint.Description()
		for _, how := range successes {
			if !seen[how.Outcome] {
				t.Errorf("%s %s: the outcome %s was never counted", rt.Method, rt.Path, how.Outcome)
			}
		}
	}
}
