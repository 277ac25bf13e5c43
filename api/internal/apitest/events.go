package apitest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

const EventsOfDemo = "/v1/admin/tenants/demo/events"

// PutSource creates a source for a tenant directly in the state machine. If change is not nil, it may edit the source first.
func PutSource(n *fakenode.Node, tenant fsm.TenantID, id, provider, name string, change func(*fsm.Source)) *fsm.Source {
	s := fsm.Source{
		Tenant: tenant, PublicID: id, Provider: provider, Name: name, CallbackURL: "https://shop.example/hook",
		DedupeWindowMs: fsm.DefaultDedupeWindowMs,
	}
	if change != nil {
		change(&s)
	}
	return n.Apply(fsm.PutSource{Source: s})[0].Source
}

// EventNode is a fake node together with its API server. The node has events of two tenants. The first tenant's events
// arrived one second apart.
type EventNode struct {
	*fakenode.Node
	Server   *Server
	Key      string                // the first tenant's API key
	Events   map[string]*fsm.Event // the first tenant's events, by the provider's id
	Foreign  *fsm.Event            // the second tenant's event
	disabled *fsm.Source
}

// NewEventNode returns a node with these events, from old to new. Each is named by the id that its provider gave it:
//   - s1 of stripe: processed, with two duplicates
//   - s2 of stripe: queued
//   - g1 of github: delivery_failed
//   - d1 of github: held, because its source is disabled
//   - i1 of shopify: ignored
//   - s1 of stripe, of another tenant
func NewEventNode(t *testing.T) *EventNode {
	t.Helper()
	n := &EventNode{Events: make(map[string]*fsm.Event)}
	n.Node, n.Key = fakenode.New(t, "n1")
	n.Server = NewServer(t, n, nil)
	n.Server.Config.Now = func() time.Time { return time.UnixMilli(n.NowMs) }
	n.Apply(fsm.CreateTenant{PublicID: "ten_x", Slug: "other"})
	stripe := PutSource(n.Node, 1, "src_s", "stripe", "default", nil)
	github := PutSource(n.Node, 1, "src_g", "github", "ci", nil)
	n.disabled = PutSource(n.Node, 1, "src_d", "github", "off", func(s *fsm.Source) { s.Disabled = true })
	silent := PutSource(n.Node, 1, "src_i", "shopify", "default", func(s *fsm.Source) { s.CallbackURL = "" })
	foreign := PutSource(n.Node, 2, "src_f", "stripe", "default", nil)
	add := func(s *fsm.Source, id, kind string) *fsm.Event {
		n.NowMs += 1_000
		e := n.Accept(s, id, kind)
		n.Events[id] = e
		return e
	}
	s1 := add(stripe, "s1", "payment.succeeded")
	n.Events["s1"] = n.Report(s1, fsm.Attempt{LatencyMs: 12, StatusCode: 200}, fsm.DeliverySucceeded)
	add(stripe, "s2", "payment.failed")
	g1 := add(github, "g1", "push")
	g1 = n.Report(g1, fsm.Attempt{LatencyMs: 15_000, Error: "it timed out"}, fsm.DeliveryRetry)
	n.Events["g1"] = n.Report(g1, fsm.Attempt{LatencyMs: 3, StatusCode: 500}, fsm.DeliveryFailed)
	add(n.disabled, "d1", "push")
	add(silent, "i1", "order.created")
	n.Foreign = n.Accept(foreign, "s1", "payment.succeeded")
	for range 2 {
		n.NowMs += 1_000
		n.Events["s1"] = n.Accept(stripe, "s1", "payment.succeeded")
	}
	return n
}

// EventList is a page of events.
type EventList struct {
	Events []struct {
		EventID, ID, Status string
		ReplayCount         int64
		Duplicates          []struct{ At, Source string }
	}
	Counts     map[string]map[string]int64
	NextCursor string
}

// List returns a page of events. It also checks that the tenant and the admin get the same response.
func (n *EventNode) List(t *testing.T, query string) (l EventList) {
	t.Helper()
	w := Call(t, n.Server, "GET", "/v1/events"+query, "", AsTenant(n.Key))
	mustDecode(t, "GET /v1/events"+query, w, 200, &l)
	if a := Call(t, n.Server, "GET", EventsOfDemo+query, "", AsAdmin); a.Body.String() != w.Body.String() {
		t.Errorf("%s: the admin is told %s\nthe tenant %s", query, a.Body, w.Body)
	}
	return l
}

// IDs returns the provider's ids of the events, separated by spaces.
func (l *EventList) IDs() string {
	var ids []string
	for _, e := range l.Events {
		ids = append(ids, e.ID)
	}
	return strings.Join(ids, " ")
}

// StoredByMiddleware is a record's key as the clients' middleware derives it from the Idempotency-Key order-2001.
const StoredByMiddleware = "2bd806c97f0e00af1a1fc3328fa763a9:order-2001"

// NewSearchedNode returns an EventNode that has three records with the key order-2001, each in a different scope and state:
//   - in the scope "mails", the lock has lapsed (its lease has expired)
//   - in the scope "labels", the record is locked
//   - in the scope "orders", the record is completed, after worker-2 took over a lapsed lock
//
// The node also has records and an event with similar names.
func NewSearchedNode(t *testing.T) *EventNode {
	n := NewEventNode(t)
	send := func(method, scope, key, rest string) {
		t.Helper()
		body := fmt.Sprintf(`{"scope":%q,"key":%q,%s}`, scope, key, rest)
		w := Call(t, n.Server, method, "/v1/record", body, AsTenant(n.Key))
		MustHaveStatus(t, method+" /v1/record "+body, w, 200)
	}
	send("POST", "orders", "order-2001", `"owner":"worker-1","lockMs":1000`)
	send("POST", "mails", "order-2001", `"owner":"mailer","lockMs":1000`)
	n.Advance(2 * time.Second)
	send("POST", "orders", "order-2001", `"owner":"worker-2"`)
	send("POST", "labels", "order-2001", `"owner":"printer"`)
	send("POST", "orders", "order-20011", `"owner":"worker-3"`)
	for _, key := range []string{"order-2001", "order-20011", "order-2002"} {
		send("PUT", "orders", key, `"body":1`)
	}
	send("PUT", "http", StoredByMiddleware, `"body":1`)
	n.Accept(n.Directory().Source(1, "src_s"), "order-2001-cancel", "payment.succeeded")
	return n
}

// newVault returns a vault with one fixed key-encryption key.
func newVault(t *testing.T) *envelope.Vault {
	t.Helper()
	key := bytes.Repeat([]byte{7}, 32)
	keks, err := envelope.ParseKEKs([]byte("k1:" + base64.StdEncoding.EncodeToString(key) + "\n"))
	if err != nil {
		t.Fatal(err)
	}
	return envelope.NewVault(keks)
}

// NewSealedNode returns an EventNode whose server has a vault, and a new event on that node. The event's payload is the
// parameter stored, in encrypted form.
func NewSealedNode(t *testing.T, stored webhook.Stored) (n *EventNode, e *fsm.Event) {
	t.Helper()
	n = NewEventNode(t)
	n.Server = NewServer(t, n.Node, func(c *api.Config) { c.Vault = newVault(t) })
	wrapped, err := n.Server.Gateway.Vault.NewDataKey("ten_1")
	if err != nil {
		t.Fatal(err)
	}
	n.Apply(fsm.PutDataKey{Tenant: 1, Wrapped: wrapped})
	key, err := n.Server.Gateway.Vault.DataKey("ten_1", wrapped)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := webhook.EncodeStored(stored)
	if err != nil {
		t.Fatal(err)
	}
	e = n.Apply(fsm.AcceptEvent{
		Tenant: 1, Source: n.Directory().Source(1, "src_s").ID, Nonce: 9,
		ProviderID: "sealed", Payload: key.Seal("event/src_s", plain),
	})[0].Event
	return n, e
}

// Sensitive is a stored webhook that has secrets in its headers, its payload and its raw body.
var Sensitive = webhook.Stored{
	Headers: http.Header{"X-Api-Key": {"canary-header"}, "User-Agent": {"Stripe/1.0"}},
	Payload: json.RawMessage(`{"amount":12,"card":{"number":"4242424242424242"},"client_secret":"canary-secret"}`),
	Raw:     []byte("canary=raw"), ContentType: "application/x-www-form-urlencoded",
}
