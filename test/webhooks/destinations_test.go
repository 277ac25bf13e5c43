package webhooks

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestDestinations: of three destinations one fails, and the leader is killed. Each gets its events, signed with its own secret, and
// a replay reaches only the one that failed.
func TestDestinations(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const events, tenant = 12, "/v1/admin/tenants/acme"
	c := harness.NewCluster(t, 3, "--raft-multiplier=3", "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	first, payments, broken, invoices := newVerifier(t), newVerifier(t), newVerifier(t), newVerifier(t)
	broken.rejects.Store(true)
	var source types.Source
	c.Admin(http.MethodPost, tenant+"/sources", map[string]any{
		"provider": "generic", "callbackUrl": first.url, "secrets": []string{harness.WebhookSecret},
	}, &source)
	first.secret.Store(source.SigningSecret)
	add := func(name string, v *verifier, pattern string) {
		var made types.Destination
		c.Admin(http.MethodPost, tenant+"/sources/"+source.ID+"/destinations", map[string]any{
			"name": name, "callbackUrl": v.url, "eventTypes": []string{pattern}, "retryDelaysSeconds": []int{0},
		}, &made)
		v.secret.Store(made.SigningSecret)
	}
	add("payments", payments, "payment.*")
	add("broken", broken, "*")
	add("invoices", invoices, "invoice.*")

	sender := &harness.WebhookSender{Cluster: c}
	for i := range events {
		if i == events/2 {
			n := c.Leader()
			n.Kill()
			n.Start()
		}
		if _, err := sender.Deliver(i); err != nil {
			t.Fatal(err)
		}
	}
	await := func(processed, failed int64) {
		t.Helper()
		testcluster.Eventually(t, "the deliveries end", func() bool {
			counts := eventCounts(c)
			return counts["processed"] == processed && counts["delivery_failed"] == failed
		}, func() string { return fmt.Sprint(eventCounts(c)) })
	}
	await(2*events, events)

	_, before := payments.Delivered()
	broken.rejects.Store(false)
	c.Admin(http.MethodPost, tenant+"/replays", map[string]any{"destination": "broken"}, new(types.ReplayedEvents))
	await(3*events, 0)
	if _, after := payments.Delivered(); after != before {
		t.Errorf("the replay sent %d requests to another destination, want none", after-before)
	}
	keys := make(map[string]bool)
	for v, want := range map[*verifier]int{first: events, payments: events, broken: events, invoices: 0} {
		if got, _ := v.Delivered(); got != want {
			t.Errorf("a destination got %d events, want %d", got, want)
		}
		checkDeliveries(c, v.Receiver)
		v.Mu.Lock()
		for _, list := range v.Deliveries {
			keys[list[0].Key] = true
		}
		v.Mu.Unlock()
	}
	if len(keys) != 3*events {
		t.Errorf("%d different Idempotency-Keys, want one for each event and destination", len(keys))
	}
	var u struct{ Total struct{ Events int64 } }
	if c.Admin(http.MethodGet, tenant+"/usage", nil, &u); u.Total.Events != events {
		t.Errorf("%d events in usage, want %d", u.Total.Events, events)
	}
}

// verifier is a receiver that checks signatures as Standard Webhooks describes.
type verifier struct {
	*harness.Receiver
	url    string
	secret atomic.Value
	// rejects has it respond with 400, which opens no breaker.
	rejects atomic.Bool
}

func newVerifier(t *testing.T) *verifier {
	v := &verifier{Receiver: harness.NewReceiver(t)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || v.rejects.Load() {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(v.secret.Load().(string), "whsec_"))
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
		if r.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
			t.Errorf("%s is not signed with its destination's secret", r.Header.Get("Idempotency-Key"))
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		v.Take(w, r)
	}))
	t.Cleanup(server.Close)
	v.url = server.URL
	return v
}
