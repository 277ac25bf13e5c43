package webhooks

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestLargestWebhooks go through a follower: SendGrid's fullest batch, and raw bodies of the stated size.
func TestLargestWebhooks(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32", "--request-timeout=1m")
	c.NewTenant("acme", 0)
	callback := harness.NewReceiver(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	sendgridKey := []string{base64.StdEncoding.EncodeToString(public)}
	for _, source := range []map[string]any{
		{"provider": "sendgrid", "name": "slow", "secrets": sendgridKey, "raw": true, "callbackUrl": callback.URL, "maxPerSecond": 1},
		{"provider": "sendgrid", "secrets": sendgridKey, "raw": true, "callbackUrl": callback.URL},
		{"provider": "generic", "secrets": []string{harness.WebhookSecret}, "raw": true, "callbackUrl": callback.URL},
	} {
		c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", source, new(json.RawMessage))
	}
	leader := c.Leader()
	follower := harness.NewClient(c.Nodes[slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n != leader })].URL(), "")
	post := func(path, body string, headers ...string) {
		t.Helper()
		start := time.Now()
		if a := follower.Call(http.MethodPost, "/v1/t/acme/webhooks/"+path, []byte(body), headers...); a.Status != http.StatusOK {
			t.Fatalf("%d bytes to %s: %v, want 200", len(body), path, a)
		}
		t.Logf("%d bytes to %s took %v", len(body), path, time.Since(start))
	}
	postBatch := func(source string, events ...string) {
		t.Helper()
		body := "[" + strings.Join(events, ",") + "]\r\n"
		sum := sha256.Sum256([]byte("1" + body))
		signature, err := ecdsa.SignASN1(rand.Reader, key, sum[:])
		if err != nil {
			t.Fatal(err)
		}
		post("sendgrid?source="+source, body, "X-Twilio-Email-Event-Webhook-Timestamp", "1", "X-Proxy", strings.Repeat("p", 12_000),
			"X-Twilio-Email-Event-Webhook-Signature", base64.StdEncoding.EncodeToString(signature))
	}

	want := []string{`[{"sg_event_id":"a"}]`, `[{"sg_event_id":"b"}]`}
	postBatch("default", `{"sg_event_id":"a"}`, `{"sg_event_id":"b"}`)
	for _, body := range []string{
		`{"id":"latin","a":"` + strings.Repeat("\xe9", 1<<20-22) + "\"}\n", strings.Repeat("\x00\xff", 1<<19),
	} {
		post("generic", body, "X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, []byte(body), time.Now()))
		want = append(want, body)
	}
	testcluster.Eventually(t, "the bodies are delivered byte for byte", func() bool {
		callback.Mu.Lock()
		defer callback.Mu.Unlock()
		got := map[[sha256.Size]byte]bool{}
		for _, deliveries := range callback.Deliveries {
			got[deliveries[0].Body] = true
		}
		return !slices.ContainsFunc(want, func(body string) bool { return !got[sha256.Sum256([]byte(body))] })
	})

	const event = `{"email":"a@b.example","event":"open","sg_event_id":"%022d","timestamp":1700000000}`
	events := make([]string, 768<<10/len(fmt.Sprintf(event+",", 0)))
	for i := range events {
		events[i] = fmt.Sprintf(event, i)
	}
	postBatch("slow", events...)
	var usage struct{ Total struct{ Events int } }
	c.Admin(http.MethodGet, "/v1/admin/tenants/acme/usage", nil, &usage)
	if usage.Total.Events != len(events)+len(want) {
		t.Errorf("events in the usage = %d, want %d", usage.Total.Events, len(events)+len(want))
	}
}
