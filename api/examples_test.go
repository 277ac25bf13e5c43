package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apidoc"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func claimExample(name string, status int, summary, body string) apidoc.Example {
	return apidoc.Example{Name: name, Summary: summary, Method: "POST", Path: "/v1/record", Body: body, Status: status}
}

// makeExamples sends claims that have all kinds of outcomes, and saves a result in between.
func makeExamples(t *testing.T) (made []apidoc.Example) {
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	send := func(e apidoc.Example) string {
		t.Helper()
		n.Advance(time.Second)
		headers := []string{apitest.AsTenant(key)}
		if e.Header != "" {
			headers = append(headers, e.Header)
		}
		w := apitest.Call(t, s, e.Method, e.Path, e.Body, headers...)
		e.Response = w.Body.String()
		what := "the example " + e.Name
		apitest.CheckStatus(t, what, w, e.Status)
		if w.Code != http.StatusOK {
			assert.Contains(t, what+": body", e.Response, `"code":"`+e.Name+`"`)
		}
		made = append(made, e)
		return e.Response
	}
	const first, third = `{"scope":"orders","key":"order-3001"}`, `{"scope":"orders","key":"order-3003"}`
	_, token, _ := strings.Cut(send(claimExample("locked", 200, "The client holds the lock", first)), `"token":"`)
	token, _, _ = strings.Cut(token, `"`)
	send(claimExample("waiting", 200, "Another client holds the lock", first))
	strict := claimExample("in_progress", 409, "Another client holds the lock, and the request specifies strict handling", first)
	strict.Header = "Prefer: handling=strict"
	send(strict)
	send(apidoc.Example{Name: "saved", Summary: "The result is saved", Method: "PUT", Path: "/v1/record", Status: 200,
		Body: `{"scope":"orders","key":"order-3001","token":"` + token + `","status":201,"body":{"orderId":3001}}`})
	send(claimExample("cached", 200, "A result is already saved", first))

	other := fsm.Claim{ID: fsm.RecordID{Tenant: 1, Scope: "orders", Key: "order-3002"}, Owner: "r:1", Fingerprint: "77af",
		LeaseMs: 60_000, TTLMs: 60_000}
	n.Apply(other)
	send(claimExample("fingerprint_mismatch", 422, "The key was used for a request with different content",
		`{"scope":"orders","key":"order-3002","fingerprint":"5e88"}`))
	send(claimExample("missing_field", 400, "The request is not valid", `{"scope":"orders"}`))

	n.Failure = slices.Repeat([]error{cluster.ErrStorageFull}, 100)
	send(claimExample("storage_full", 507, "The disks are full", third))
	s.ShortenLeaderWait()
	n.Failure = slices.Repeat([]error{cluster.ErrOutcomeUnknown}, 100)
	send(claimExample("outcome_unknown", 503, "The lock may have been granted",
		`{"scope":"orders","key":"order-3003","owner":"0b9e7c1a-5d42-4f6b-9a38-c27e41d0f853"}`))
	n.Failure = nil

	n.Apply(fsm.UpdateTenant{Tenant: 1, SetMonthlyClaims: true, MonthlyClaims: 1})
	send(claimExample("usage_limit_exceeded", 429, "The tenant has reached its monthly claim limit", third))
	n.Apply(fsm.UpdateTenant{Tenant: 1, SetSuspended: true, Suspended: true})
	send(claimExample("tenant_suspended", 403, "The tenant is suspended", third))
	n.Apply(fsm.PutPlan{Plan: fsm.Plan{Name: "slow", RequestsPerSecond: 1}}, fsm.UpdateTenant{Tenant: 1, SetPlan: true, Plan: "slow"})
	batch := `{"records":[` + strings.Repeat(third+",", 5) + third + `]}`
	apitest.Call(t, s, "POST", "/v1/records", batch, apitest.AsTenant(key)) // takes more than there is in a second
	send(claimExample("rate_limited", 429, "The API key sends too many claims", third))
	return append(made, makeOtherExamples(t)...)
}

// makeOtherExamples sends a request to each of the other routes. Each must succeed.
func makeOtherExamples(t *testing.T) (made []apidoc.Example) {
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	send := func(method, path, body string, headers ...string) string {
		t.Helper()
		n.Advance(time.Second)
		credentials := apitest.AsTenant(key)
		if strings.HasPrefix(path, "/v1/admin/") {
			credentials = apitest.AsAdmin
		}
		w := apitest.Call(t, s, method, path, body, append(headers, credentials)...)
		if w.Code >= 300 {
			t.Errorf("the example %s %s has the response %d %s", method, path, w.Code, w.Body)
		}
		made = append(made, apidoc.Example{
			Name: "example", Method: method, Path: path, Body: body, Header: strings.Join(headers, ""), Status: w.Code, Response: w.Body.String(),
		})
		return w.Body.String()
	}
	// field returns the first string in a response that has a name.
	field := func(response, name string) string {
		_, value, _ := strings.Cut(response, `"`+name+`":"`)
		value, _, _ = strings.Cut(value, `"`)
		return value
	}

	send("GET", "/v1/warnings", "")
	send("GET", "/v1/whoami", "")
	send("GET", "/v1/audit?limit=1", "")
	link := send("POST", "/v1/sign-in-links", `{"name":"anna","scopes":["events:read"]}`)
	send("GET", "/v1/sign-in-links", "")
	send("DELETE", "/v1/sign-in-links/"+field(link, "id"), "")

	batch := send("POST", "/v1/records", `{"records":[{"scope":"orders","key":"order-3001"},{"scope":"orders","key":"order-3002"}]}`)
	held := `{"scope":"orders","key":"order-3001","token":"` + field(batch, "token") + `"}`
	send("POST", "/v1/batch", `{"operations":[{"renew":`+held+`},{"claim":{"scope":"orders","key":"order-3002"}}]}`)
	send("POST", "/v1/record/renew", held)
	send("GET", "/v1/records?state=locked&limit=1", "")
	send("POST", "/v1/record/release", held)
	send("GET", "/v1/record?scope=orders&key=order-3002", "")
	send("DELETE", "/v1/record?scope=orders&key=order-3002", "")
	apitest.Call(t, s, "PUT", "/v1/record", `{"scope":"orders","key":"order-3002"}`, apitest.AsTenant(key))
	send("GET", "/v1/scopes", "")
	lapsing := fsm.RecordID{Tenant: 1, Scope: "orders", Key: "order-3003"}
	lock := n.Apply(fsm.Claim{ID: lapsing, Owner: "r:1", LeaseMs: fsm.MinLeaseMs, TTLMs: 60_000})[0]
	send("POST", "/v1/releases", fmt.Sprintf(`{"scope":"orders","locks":[{"key":"order-3003","fence":%d,"leaseEndsAt":"%s"}]}`,
		lock.Fence, types.TimeOf(lock.LeaseEndMs)))

	source := "/v1/sources/" + field(send("POST", "/v1/sources",
		`{"provider":"stripe","secrets":["whsec_aSampleOfASecret"],"callbackUrl":"https://shop.example/hooks"}`), "id")
	send("GET", "/v1/sources", "")
	send("GET", source, "")
	send("PATCH", source, `{"maxPerSecond":50}`)
	secret := field(send("POST", source+"/secrets", `{"secret":"whsec_theNextSampleOfASecret"}`), "id")
	send("DELETE", source+"/secrets/"+secret, "")
	send("POST", source+"/signing-secret", `{"overlapSeconds":3600}`)

	const webhookBody = `{"id":"evt_1","object":"event","type":"charge.succeeded","created":1795176000,"data":{"object":{"id":"ch_1"}}}`
	send("POST", "/v1/webhooks/stripe", webhookBody, apitest.StripeHeader+webhook.SignStripe("whsec_aSampleOfASecret", []byte(webhookBody), s.Config.Now().Add(time.Second)))
	send("POST", "/v1/simulate/chargeback", `{"provider":"stripe","amount":4200,"currency":"usd","simulateLifecycle":false}`)
	send("GET", "/v1/event-search?payloadContains=evt_&limit=1", "")
	send("POST", "/v1/event-search", `{"payloadContains":"evt_","limit":1}`)
	event := "/v1/events/" + field(send("GET", "/v1/events?status=queued&limit=1", ""), "eventId")
	send("GET", event, "")
	send("POST", event+"/ignore", "")
	send("POST", event+"/forget", "")
	send("POST", event+"/replay", "")
	send("POST", "/v1/replays", `{"provider":"stripe","status":"queued","dryRun":true}`)
	send("POST", "/v1/ignores", `{"provider":"stripe","destination":"default","dryRun":true}`)
	send("POST", "/v1/erasures", `{"provider":"stripe","type":"chargeback.*","dryRun":true}`)
	send("POST", source+"/test", "")
	billing := source + "/destinations/billing"
	send("POST", source+"/destinations", `{"name":"billing","callbackUrl":"https://billing.example/hooks","eventTypes":["invoice.*"]}`)
	send("GET", source+"/destinations", "")
	send("GET", billing, "")
	send("PATCH", billing, `{"enabled":false}`)
	send("POST", billing+"/signing-secret", `{"overlapSeconds":3600}`)
	send("DELETE", billing, "")
	send("GET", "/v1/providers", "")
	send("DELETE", "/v1/sources/"+apitest.MakeSource(t, s, key, `{"provider":"github"}`).ID, "")

	send("GET", "/v1/tenant", "")
	send("PATCH", "/v1/tenant", `{"payloadPolicy":"redacted_payload"}`)
	checkout := send("POST", "/v1/keys", `{"name":"Checkout service","scopes":["records:read","records:write"]}`)
	send("GET", "/v1/keys", "")
	send("DELETE", "/v1/keys/"+field(checkout, "id"), "")
	send("GET", "/v1/usage?from=2026-11-01", "")

	send("PUT", "/v1/admin/plans/gold", `{"monthlyClaims":1000000,"requestsPerSecond":200}`)
	send("GET", "/v1/admin/plans", "")
	send("GET", "/v1/admin/plans/gold", "")
	send("POST", "/v1/admin/tenants", `{"slug":"shop","name":"Shop","plan":"gold"}`)
	send("GET", "/v1/admin/tenants", "")
	send("PATCH", "/v1/admin/tenants/shop", `{"plan":"unlimited"}`)
	send("DELETE", "/v1/admin/plans/gold", "")
	send("POST", "/v1/admin/setup", `{"dryRun":true,"tenant":"shop","settings":{"name":"Blue Bikes"}}`)
	send("GET", "/v1/admin/usage?from=2026-11-01", "")
	send("GET", "/v1/admin/audit?limit=1", "")
	send("GET", "/v1/deletions/"+field(send("POST", "/v1/deletions", `{"scope":"signups","prefix":"ann@example.com/"}`), "id"), "")
	apitest.Call(t, s, "PATCH", "/v1/admin/tenants/shop", `{"status":"suspended"}`, apitest.AsAdmin)
	send("DELETE", "/v1/admin/tenants/shop", "")

	laptop := source + "/destinations/laptop"
	apitest.Call(t, s, "POST", source+"/destinations", `{"name":"laptop","callbackUrl":"listener"}`, apitest.AsTenant(key))
	send("POST", laptop+"/test", `{"body":"eyJpZCI6ImV2dF8xIiwidHlwZSI6Imludm9pY2UucGFpZCJ9"}`)
	send("POST", laptop+"/listen", `{"response":{"attemptId":"QWJ3XK5R7HZM2VDN6TPLC4YBFG","status":204},"last":true}`)

	send("GET", "/v1/admin/warnings", "")
	send("GET", "/v1/admin/rates", "")
	send("GET", "/v1/admin/cluster", "")
	send("GET", "/v1/admin/status", "")
	send("POST", "/v1/admin/nodes", `{"raftAddr":"10.0.0.4:4100"}`)
	send("POST", "/v1/admin/nodes/node4/promote", "")
	send("DELETE", "/v1/admin/nodes/node4?dryRun=true", "")
	send("POST", "/v1/admin/leader", `{"nodeId":"node2"}`)
	send("POST", "/v1/admin/deliveries/release", "")
	send("POST", "/v1/admin/kek/rewrap", "")
	send("POST", apitest.KEKCheckPath, apitest.KEKCheckBody)
	send("POST", "/v1/admin/snapshot", "a backup")
	made[len(made)-1].File = true
	return made
}
