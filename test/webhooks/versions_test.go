package webhooks

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// versionedShop knows one API version and one signing secret at a time. It handles each of the provider's ids once.
type versionedShop struct {
	mu                     sync.Mutex
	version, signingSecret string
	handled                map[string]bool
}

func (s *versionedShop) deploy(version, signingSecret string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version, s.signingSecret = version, signingSecret
}

func (s *versionedShop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var event struct {
		ID      string
		Payload struct {
			Version string `json:"api_version"`
		}
	}
	body, err := io.ReadAll(r.Body)
	if err == nil {
		source := webhook.Source{Provider: "standardwebhooks", Secrets: []string{s.signingSecret}}
		_, err = webhook.Accept(source, webhook.Request{Method: r.Method, Header: r.Header, Body: body, ReceivedAt: time.Now()})
	}
	if err = errors.Join(err, json.Unmarshal(body, &event)); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if event.Payload.Version == s.version {
		s.handled[event.ID] = true
	}
}

func (s *versionedShop) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.handled)
}

// sendAsStripe sends an event to a source, until the cluster has accepted it.
func sendAsStripe(c *harness.Cluster, source, id, version string) {
	c.T.Helper()
	body := fmt.Sprintf(`{"id":%q,"type":"invoice.paid","api_version":%q}`, id, version)
	testcluster.Eventually(c.T, id+" is accepted", func() bool {
		now := time.Now().Unix()
		mac := hmac.New(sha256.New, []byte(harness.WebhookSecret))
		fmt.Fprintf(mac, "%d.%s", now, body)
		r, err := http.NewRequest(http.MethodPost, c.Leader().URL()+"/v1/t/acme/webhooks/stripe?source="+source, strings.NewReader(body))
		if err != nil {
			c.T.Fatal(err)
		}
		r.Header.Set("Stripe-Signature", fmt.Sprintf("t=%d,v1=%x", now, mac.Sum(nil)))
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return false
		}
		resp.Body.Close()
		return resp.StatusCode/100 == 2
	})
}

// TestChangeOfTheAPIVersion follows the steps in webhooks/providers.md. Events arrive between all steps, and the leader dies.
func TestChangeOfTheAPIVersion(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const oldVersion, newVersion = "2025-09-30.clover", "2026-03-25.dahlia"
	shop := &versionedShop{handled: make(map[string]bool)}
	server := httptest.NewServer(shop)
	t.Cleanup(server.Close)
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	create := func(name string) (signingSecret string) {
		var made struct{ SigningSecret string }
		c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
			"provider": "stripe", "name": name, "callbackUrl": server.URL, "secrets": []string{harness.WebhookSecret},
		}, &made)
		return made.SigningSecret
	}
	run := func(args ...string) string {
		output, err := harness.Command(t.Context(), c.Leader(), append(args, "--tenant", "acme")...)
		if err != nil {
			t.Fatalf("%v: %v: %s", args, err, output)
		}
		return output
	}
	endpoints, sent := map[string]string{"default": oldVersion}, 0
	traffic := func() {
		for range 10 {
			sent++
			for source, version := range endpoints {
				sendAsStripe(c, source, fmt.Sprint("evt_", sent), version)
			}
		}
	}
	shop.deploy(oldVersion, create("default"))
	traffic()

	newSecret := create("dahlia")
	run("source", "disable", "stripe/dahlia")
	endpoints["dahlia"] = newVersion
	traffic()
	testcluster.Eventually(t, "the old source has delivered the events from before the new endpoint", func() bool { return shop.count() >= sent })
	c.Leader().Kill()
	traffic()

	shop.deploy(newVersion, newSecret)
	traffic()
	run("source", "enable", "stripe/dahlia")
	delete(endpoints, "default")
	run("events", "ignore", "--source", "default", "--status", "queued", "--yes")
	traffic()
	testcluster.Eventually(t, "the shop has handled every event", func() bool { return shop.count() == sent })

	sendAsStripe(c, "default", "evt_1", newVersion) // as a second endpoint with the same URL would
	if output := run("source", "show", "stripe"); !strings.Contains(output, newVersion+" was dropped") {
		t.Errorf("source show printed\n%s\nwant the warning %q", output, newVersion+" was dropped")
	}
}
