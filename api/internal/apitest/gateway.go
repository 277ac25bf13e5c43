package apitest

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
)

const (
	Secret       = "whsec_of_the_tests"
	StripeRoute  = "/v1/t/demo/webhooks/stripe"
	StripeHeader = "Stripe-Signature: "
)

// The documented responses to a webhook.
const (
	AcceptedReceipt = `{"ok":true}`
	CachedReceipt   = `{"ok":true,"cached":true}`
	QueuedReceipt   = `{"ok":true,"queued":true}`
)

// KEKs are the key-encryption keys of all tests, so that what one server has encrypted another can read.
func KEKs(t testing.TB) *envelope.KEKs {
	t.Helper()
	keks, err := envelope.ParseKEKs([]byte("kek_1:" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{7}, 32))))
	if err != nil {
		t.Fatal(err)
	}
	return keks
}

// Gateway is a server of a node whose tenant has sources.
type Gateway struct {
	Node   *fakenode.Node
	Server *Server
	Key    string // of the API
}

// NewGateway returns one with a source of Stripe.
func NewGateway(t testing.TB, change func(*api.Config)) *Gateway {
	t.Helper()
	n, key := fakenode.New(t, "n1")
	g := &Gateway{Node: n, Key: key}
	g.Server = NewServer(t, n, func(c *api.Config) {
		c.Vault = envelope.NewVault(KEKs(t))
		if change != nil {
			change(c)
		}
	})
	g.AddSource(t, fsm.Source{Provider: "stripe"}, Secret)
	return g
}

// testDataKey is the first tenant's, drawn once for all nodes of a test.
func testDataKey(t testing.TB) (wrapped []byte, key *envelope.DataKey) {
	t.Helper()
	wrapped, key, err := KEKs(t).NewDataKey("ten_1")
	if err != nil {
		t.Fatal(err)
	}
	return wrapped, key
}

// AddSource gives the nodes a source, whose members have defaults.
func (g *Gateway) AddSource(t testing.TB, source fsm.Source, secrets ...string) *fsm.Source {
	t.Helper()
	return AddSource(t, []*fakenode.Node{g.Node}, source, secrets...)
}

// AddSource gives several nodes the same source.
func AddSource(t testing.TB, nodes []*fakenode.Node, source fsm.Source, secrets ...string) *fsm.Source {
	t.Helper()
	wrapped, key := testDataKey(t)
	if kept := nodes[0].Directory().Tenant(1).DataKey; kept != "" {
		var err error
		if key, err = KEKs(t).Unwrap("ten_1", []byte(kept)); err != nil {
			t.Fatal(err)
		}
	}
	source.Name = cmp.Or(source.Name, fsm.DefaultSourceName)
	source.CallbackURL = cmp.Or(source.CallbackURL, "https://callback.example/")
	source.Tenant, source.DedupeWindowMs = 1, fsm.DefaultDedupeWindowMs
	source.PublicID = "src_" + source.Provider + "_" + source.Name
	for i, secret := range secrets {
		source.Secrets = append(source.Secrets, fsm.SourceSecret{
			PublicID: fmt.Sprintf("sec_%d", i), Sealed: key.Seal("source/"+source.PublicID+"/secret", []byte(secret)),
		})
	}
	var made *fsm.Source
	for _, n := range nodes {
		n.Apply(fsm.PutDataKey{Tenant: 1, Wrapped: wrapped})
		r := n.Apply(fsm.PutSource{Source: source})[0]
		if r.Outcome != fsm.OK {
			t.Fatalf("%+v", r)
		}
		made = r.Source
	}
	return made
}

// SignedStripe is the header line that signs a body as Stripe does.
func (g *Gateway) SignedStripe(body string) string {
	return StripeHeader + webhook.SignStripe(Secret, []byte(body), g.Server.Config.Now())
}

// Post sends a body to a path, signed as by Stripe.
func (g *Gateway) Post(t testing.TB, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return Call(t, g.Server, "POST", target, body, append(headers, g.SignedStripe(body))...)
}

// Events are all that providers have sent the first tenant, the oldest first.
func (g *Gateway) Events() (events []*fsm.Event) { return EventsOf(g.Node) }

// EventsOf is Gateway.Events for any node.
func EventsOf(n *fakenode.Node) (events []*fsm.Event) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	for _, e := range n.Machine.EventLog().List(fsm.EventQuery{Tenant: 1, Limit: 10_000}).Events {
		if e.Provider != fsm.OwnProvider {
			events = append([]*fsm.Event{n.Machine.Event(1, e.ID)}, events...)
		}
	}
	return events
}

// Stored opens what is kept of an event.
func (g *Gateway) Stored(t testing.TB, e *fsm.Event) webhook.Stored {
	t.Helper()
	dir := g.Node.Directory()
	key, err := KEKs(t).Unwrap("ten_1", []byte(dir.Tenant(1).DataKey))
	if err != nil {
		t.Fatal(err)
	}
	b, err := key.Open("event/"+dir.SourceByID(e.Source).PublicID, e.Payload)
	if err != nil {
		t.Fatal(err)
	}
	s, err := webhook.DecodeStored(b)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// StripeEvent is the body of an event of Stripe.
func StripeEvent(id, kind string) string {
	return fmt.Sprintf(`{"id":%q,"type":%q,"created":1700000000,"data":{"object":{"status":"won"}}}`, id, kind)
}

// WantWebhookProblem checks a refusal and the member that is documented beside the problem's own.
func WantWebhookProblem(t testing.TB, w *httptest.ResponseRecorder, kind *problem.Kind, word string) string {
	t.Helper()
	doc := WantProblem(t, w, kind)
	if !strings.HasPrefix(doc, `{"error":"`+word+`","type":`) {
		t.Fatalf("no %q in %s", word, doc)
	}
	if mustWait := kind.Status == 429 || kind.Status >= 503; mustWait != (w.Header().Get("Retry-After") != "") {
		t.Fatalf("headers %v", w.Header())
	}
	return doc
}

// Ask returns the response to a tenant's request that must succeed.
func Ask[Out any](t *testing.T, g *Gateway, method, target, body string) (out Out) {
	t.Helper()
	w := Call(t, g.Server, method, target, body, AsTenant(g.Key))
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code/100 != 2 {
		t.Fatalf("%s %s: %d %s", method, target, w.Code, w.Body)
	}
	return out
}

const (
	KEKCheckPath = "/v1/admin/kek/check"
	// WrappedExample has the form of a data key under kek_1a2b3c4d.
	WrappedExample = "AQxrZWtfMWEyYjNjNGRkZWZnaGlqa2xtbm9wcXJzdHV2d3h5ent8fX5/gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp8="
	KEKCheckBody   = `{"dataKeys":{"ten_1":"` + WrappedExample + `"}}`
)

var ToCompressingLevel = fsm.RaiseFeatureLevel{Level: fsm.Level6, Version: "0.6.0"}

const (
	SourcesPath = "/v1/sources"
	StripeKey   = "whsec_canary0123456789" // a secret as Stripe shows it
)

// KeyedVault returns a vault with one key-encryption key.
func KeyedVault(t testing.TB) *envelope.Vault {
	t.Helper()
	key := make([]byte, 32)
	rand.Read(key)
	path := filepath.Join(t.TempDir(), "kek")
	if err := os.WriteFile(path, []byte("k1:"+base64.StdEncoding.EncodeToString(key)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	keks, err := envelope.LoadKEKs(path)
	if err != nil {
		t.Fatal(err)
	}
	return envelope.NewVault(keks)
}

// NewSourceServer returns a server that can keep secrets.
func NewSourceServer(t testing.TB, n *fakenode.Node) *Server {
	vault := KeyedVault(t)
	return NewServer(t, n, func(c *api.Config) { c.Vault = vault })
}

// SourceAnswer is a source as the API shows it.
type SourceAnswer struct {
	ID, Provider, Name, CallbackURL, DisabledReason, IngressPath, SigningSecret string
	Enabled, Raw                                                                bool
	Secrets                                                                     []struct{ ID, Hint, CreatedAt string }
}

// MakeSource creates a source by a tenant's key.
func MakeSource(t *testing.T, s *Server, key, body string) (made SourceAnswer) {
	t.Helper()
	w := Call(t, s, "POST", SourcesPath, body, AsTenant(key))
	if err := json.Unmarshal(w.Body.Bytes(), &made); err != nil || w.Code != 201 {
		t.Fatalf("%s: %d %v in %s", body, w.Code, err, w.Body)
	}
	return made
}
