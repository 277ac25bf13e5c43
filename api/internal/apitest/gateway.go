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

// KEKs returns a fixed key-encryption key. Servers that use it can decrypt each other's data.
func KEKs(t testing.TB) *envelope.KEKs {
	t.Helper()
	key := bytes.Repeat([]byte{7}, 32)
	keks, err := envelope.ParseKEKs([]byte("kek_1:" + base64.StdEncoding.EncodeToString(key)))
	if err != nil {
		t.Fatal(err)
	}
	return keks
}

// Gateway holds a fake node and the API server of that node. The node's tenant has webhook sources.
type Gateway struct {
	Node   *fakenode.Node
	Server *Server
	Key    string // the tenant's API key
}

// NewGateway returns a Gateway with one Stripe source, whose secret is Secret. If change is not nil, it may edit the
// server's configuration.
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

// testDataKey returns a new random data key for the first tenant in two forms: wrapped is the encrypted key, and key is
// ready for use.
func testDataKey(t testing.TB) (wrapped []byte, key *envelope.DataKey) {
	t.Helper()
	wrapped, key, err := KEKs(t).NewDataKey("ten_1")
	if err != nil {
		t.Fatal(err)
	}
	return wrapped, key
}

// AddSource calls the function AddSource for the gateway's node.
func (g *Gateway) AddSource(t testing.TB, source fsm.Source, secrets ...string) *fsm.Source {
	t.Helper()
	return AddSource(t, []*fakenode.Node{g.Node}, source, secrets...)
}

// AddSource creates the same source for the first tenant on each node. It fills in a default name and callback URL, and sets
// the tenant, the id and the dedupe window. The secrets are encrypted with the tenant's data key, which is created if
// necessary.
func AddSource(t testing.TB, nodes []*fakenode.Node, source fsm.Source, secrets ...string) *fsm.Source {
	t.Helper()
	wrapped, key := testDataKey(t)
	if stored := nodes[0].Directory().Tenant(1).DataKey; stored != "" {
		var err error
		if key, err = KEKs(t).Unwrap("ten_1", []byte(stored)); err != nil {
			t.Fatal(err)
		}
	}
	source.Name = cmp.Or(source.Name, fsm.DefaultSourceName)
	source.CallbackURL = cmp.Or(source.CallbackURL, "https://callback.example/")
	source.Tenant = 1
	source.DedupeWindowMs = fsm.DefaultDedupeWindowMs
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
			t.Fatalf("creating the source %s on %s: got %+v, want the outcome OK", source.PublicID, n.NodeID, r)
		}
		made = r.Source
	}
	return made
}

// SignedStripe returns the header line with which Stripe would sign the body.
func (g *Gateway) SignedStripe(body string) string {
	return StripeHeader + webhook.SignStripe(Secret, []byte(body), g.Server.Config.Now())
}

// Post sends a webhook to target, signed as Stripe would sign it.
func (g *Gateway) Post(t testing.TB, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return Call(t, g.Server, "POST", target, body, append(headers, g.SignedStripe(body))...)
}

// Events returns the events that providers have sent to the first tenant, the oldest first. It leaves out the cluster's own
// events.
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

// Stored decrypts and decodes the stored payload of an event.
func (g *Gateway) Stored(t testing.TB, e *fsm.Event) webhook.Stored {
	t.Helper()
	dir := g.Node.Directory()
	key, err := KEKs(t).Unwrap("ten_1", []byte(dir.Tenant(1).DataKey))
	if err != nil {
		t.Fatal(err)
	}
	b, err := key.Open("event/"+dir.SourceByID(e.Source).OriginID(), e.Payload)
	if err != nil {
		t.Fatal(err)
	}
	s, err := webhook.DecodeStored(b)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// StripeEvent returns the body of a Stripe webhook.
func StripeEvent(id, kind string) string {
	return fmt.Sprintf(`{"id":%q,"type":%q,"created":1700000000,"data":{"object":{"status":"won"}}}`, id, kind)
}

// WantWebhookProblem is like WantProblem, but for a refused webhook. It also checks that the documented field "error" comes
// first, and that its value equals the parameter word. The header Retry-After must be present if the status is 429 or at
// least 503, and absent otherwise.
func WantWebhookProblem(t testing.TB, w *httptest.ResponseRecorder, kind *problem.Kind, word string) string {
	t.Helper()
	doc := WantProblem(t, w, kind)
	if !strings.HasPrefix(doc, `{"error":"`+word+`","type":`) {
		t.Fatalf("no %q in %s", word, doc)
	}

	wantRetryAfter := kind.Status == 429 || kind.Status >= 503
	if got := w.Header().Get("Retry-After") != ""; got != wantRetryAfter {
		t.Fatalf("has Retry-After = %t, want %t; headers: %v", got, wantRetryAfter, w.Header())
	}
	return doc
}

// Ask sends a request with the tenant's API key, and returns the decoded response. The status must be 2xx.
func Ask[Out any](t *testing.T, g *Gateway, method, target, body string) (out Out) {
	t.Helper()
	w := Call(t, g.Server, method, target, body, AsTenant(g.Key))
	if w.Code/100 != 2 {
		t.Fatalf("%s %s: status = %d, want 2xx; body: %s", method, target, w.Code, w.Body)
	}
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
		t.Fatalf("%s %s: decoding %s: %v", method, target, w.Body, err)
	}
	return out
}

const (
	KEKCheckPath = "/v1/admin/kek/check"
	// WrappedExample looks like a data key that is encrypted with the key-encryption key kek_1a2b3c4d.
	WrappedExample = "AQxrZWtfMWEyYjNjNGRkZWZnaGlqa2xtbm9wcXJzdHV2d3h5ent8fX5/gIGCg4SFhoeIiYqLjI2Oj5CRkpOUlZaXmJmam5ydnp8="
	KEKCheckBody   = `{"dataKeys":{"ten_1":"` + WrappedExample + `"}}`
)

const (
	SourcesPath = "/v1/sources"
	StripeKey   = "whsec_canary0123456789" // a secret as Stripe shows it
)

// KeyedVault returns a vault with one random key-encryption key, which it loads from a file.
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

// NewSourceServer returns a server with a vault, which it needs to store the secrets of sources.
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

// MakeSource creates a source through the API, with a tenant's API key.
func MakeSource(t *testing.T, s *Server, key, body string) (made SourceAnswer) {
	t.Helper()
	w := Call(t, s, "POST", SourcesPath, body, AsTenant(key))
	mustDecode(t, "POST "+SourcesPath+" "+body, w, 201, &made)
	return made
}
