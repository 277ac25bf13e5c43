package gatewayapi_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestEraseEventsByFilter(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "invoice.paid", "invoice.paid", "invoice.paid", "invoice.sent")
	erase := func(more string, want types.ErasedEvents) string {
		t.Helper()
		got := apitest.Ask[types.ErasedEvents](t, g, "POST", "/v1/erasures", `{"destination":"billing","type":"*.paid"`+more+`}`)
		what := "erasure" + more
		assert.Equal(t, what+": Matched", got.Matched, want.Matched)
		assert.Equal(t, what+": Undelivered", got.Undelivered, want.Matched)
		assert.Equal(t, what+": Erased", got.Erased, want.Erased)
		assert.Equal(t, what+": AlreadyErased", got.AlreadyErased, want.AlreadyErased)
		assert.Equal(t, what+": More", got.More, want.More)
		return got.NextCursor
	}
	erase(`,"dryRun":true`, types.ErasedEvents{Matched: 3})
	erase(`,"limit":2`, types.ErasedEvents{Matched: 2, Erased: 4, More: true}) // the first destination has copies
	cursor := erase(`,"limit":2`, types.ErasedEvents{AlreadyErased: 2, More: true})
	erase(`,"cursor":"`+cursor+`"`, types.ErasedEvents{Matched: 1, Erased: 2})
	if got := g.Post(t, apitest.StripeRoute, apitest.StripeEvent("evt_0", "invoice.paid")).Body.String(); !strings.Contains(got, `"cached":true`) {
		t.Errorf("the resend got %s", got)
	}
	if n := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events", "").Counts["stripe"]; n.Ignored != 6 || n.Queued != 2 {
		t.Errorf("%+v", n)
	}
}

func TestEraseEventsByID(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "charge.refunded", "charge.refunded")
	id := apitest.Ask[types.EventPage](t, g, "GET", "/v1/events", "").Events[0].EventID
	for body, want := range map[string]string{
		`{}`:                                 "missing_field",
		`{"eventIds":[]}`:                    "missing_field",
		`{"eventIds":[],"type":"*"}`:         "cannot be combined",
		`{"eventIds":["ID"],"type":"*"}`:     "cannot be combined",
		`{"type":"*","payloadContains":"a"}`: "unknown_field",
		`{"type":"*","dryrun":true}`:         "unknown_field",
		`{"eventIds":["ID","evt_0"]}`:        `no event with the eventId \"evt_0\"`,
	} {
		w := apitest.Call(t, g.Server, "POST", "/v1/erasures", strings.Replace(body, "ID", id, 1), apitest.AsTenant(g.Key))
		if w.Code < 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", body, w.Code, w.Body)
		}
	}
	if got := apitest.Ask[types.ErasedEvents](t, g, "POST", "/v1/erasures", `{"eventIds":["`+id+`"]}`); got.Matched != 1 || got.Erased != 1 {
		t.Errorf("%+v", got)
	}
	erased := apitest.Ask[types.Event](t, g, "GET", "/v1/events/"+id, "")
	assert.Equal(t, "Erased", erased.Erased, true)
	assert.DeepEqual(t, "Payload", erased.Payload, nil)
	assert.DeepEqual(t, "Headers", erased.Headers, nil)
	assert.Equal(t, "Status", erased.Status, "ignored")
	for _, action := range []string{"/replay", "/forget"} {
		if doc := apitest.WantProblem(t, apitest.Call(t, g.Server, "POST", "/v1/events/"+id+action, "", apitest.AsTenant(g.Key)), problem.Conflict); !strings.Contains(doc, "was erased") {
			t.Errorf("%s: %s", action, doc)
		}
	}
}

func TestEraseEventInTheBackoffice(t *testing.T) {
	t.Parallel()
	g := newLateGateway(t, "charge.refunded")
	event := "/backoffice/t/demo/events/" + apitest.Ask[types.EventPage](t, g, "GET", "/v1/events", "").Events[0].EventID
	b := apitest.SignedIn(t, g.Server, fakenode.AdminToken)
	b.Want(b.Send("GET", event, nil), 200, ">Erase</a>")
	b.Want(b.Send("GET", event+"/erase", nil), 200, "Erase this event?")
	b.Want(b.Send("POST", event+"/erase", nil), 303)
	b.Want(b.Send("GET", event, nil), 200, "The payload was erased.")
	b.Want(b.Send("GET", "/backoffice/audit", nil), 200, "Erased <b>1 event</b>")
}

func TestAuditEntriesAreFoundByKey(t *testing.T) {
	t.Parallel()
	const key = "ada@example.com"
	n, apiKey := fakenode.NewAtLevel(t, "n1", fsm.Level11)
	g := &apitest.Gateway{Node: n, Key: apiKey, Server: apitest.NewSourceServer(t, n)}
	complete := func(scope, key string) {
		g.Node.Apply(fsm.Audited{By: fsm.Actor{Name: "admin", Role: "admin"}, Command: fsm.Complete{
			ID: fsm.RecordID{Tenant: 1, Scope: scope, Key: key}, Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: 60_000}})
	}
	g.Node.Apply(fsm.UpdateTenant{Tenant: 1, SetHashAuditKeys: true}) // a tenant from before 0.6.0 has keys in plain text
	complete("before", key)
	n.Upgrade()
	complete("after", key)
	complete("other", "bob@example.com")
	found := apitest.Ask[types.AuditPage](t, g, "GET", "/v1/audit?key="+url.QueryEscape(key), "").Entries
	assert.MustEqual(t, "audit entries", len(found), 2)
	assert.Equal(t, "key in the first entry", found[0].Changes[1].After, key)
	assert.HasPrefix(t, "key in the second entry", found[1].Changes[1].After, "hmac-sha256:")
	b := apitest.SignedIn(t, g.Server, fakenode.AdminToken)
	w := b.Send("GET", "/backoffice/audit?key="+url.QueryEscape(key), nil)
	if b.Want(w, 200, "before / "+key, "after / hmac-sha256:", "audit.csv?key=ada"); strings.Contains(w.Body.String(), "other / ") {
		t.Error("the page has the entry of another key")
	}
}
