package webhooks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestWebhooksAfterRestore: a backup that is restored into another cluster, which has the same key-encryption keys, brings
// sources that verify and deliver, and remembers what was accepted before; usage is what it was, and the audit log tells
// who restored it. What was queued when the backup was taken is delivered when an operator says so, and not before.
func TestWebhooksAfterRestore(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	kek, callback, later := harness.WriteKEK(t), harness.NewReceiver(t), harness.NewReceiver(t)
	later.Down.Store(true)
	args := []string{"--kek-file=" + kek, "--callback-allow-cidr=127.0.0.1/32"}
	before := harness.NewCluster(t, 1, args...)
	before.NewTenant("acme", 0)
	before.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": callback.URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))
	sendWebhook(before, "old", `{"ok":true}`)
	testcluster.Eventually(t, "the event is delivered", func() bool { return eventCounts(before)["processed"] == 1 })
	before.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "name": "later", "callbackUrl": later.URL, "secrets": []string{harness.WebhookSecret},
		"retryDelaysSeconds": slices.Repeat([]int{1}, 10),
	}, new(json.RawMessage))
	sendWebhookTo(before, "?source=later", "queued", `{"ok":true}`)
	testcluster.Eventually(t, "an attempt fails", func() bool { return later.Refused.Load() > 0 })
	backup := filepath.Join(t.TempDir(), "backup")
	harness.MustCommand(t, before.Leader(), "snapshot", "save", backup)
	before.KillAll()
	later.Down.Store(false)

	after := harness.NewCluster(t, 3, args...)
	harness.MustCommand(t, after.Leader(), "snapshot", "restore", backup, "--yes", "--other-cluster")
	type auditEntry struct{ Action, Actor string }
	var audit struct{ Entries []auditEntry }
	after.Admin(http.MethodGet, "/v1/admin/audit?limit=1000", nil, &audit)
	// What follows it are the members, which the cluster admits anew.
	if !slices.Contains(audit.Entries, auditEntry{Action: "cluster.restore", Actor: "admin"}) {
		t.Errorf("the audit log is %+v, want cluster.restore by admin in it", audit.Entries)
	}
	harness.MustCommand(t, after.Leader(), "audit", "verify")
	checkHeld(after, t, later)
	harness.MustCommand(t, after.Leader(), "cluster", "release-deliveries")
	testcluster.Eventually(t, "what was held is delivered", func() bool { return eventCounts(after)["processed"] == 3 })
	term := after.Term()
	sendWebhook(after, "old", `{"ok":true,"cached":true}`)
	sendWebhook(after, "new", `{"ok":true}`)
	testcluster.Eventually(t, "the new event is delivered", func() bool { return eventCounts(after)["processed"] == 4 })
	events, requests := callback.Delivered()
	var u struct {
		Total struct{ Events, Duplicates, Deliveries int64 }
	}
	after.Admin(http.MethodGet, "/v1/admin/tenants/acme/usage", nil, &u)
	if events != 2 {
		t.Errorf("delivered events = %d, want 2", events)
	}
	if u.Total.Events != 4 {
		t.Errorf("events in the usage = %d, want 4", u.Total.Events)
	}
	if u.Total.Deliveries < 4 {
		t.Errorf("deliveries in the usage = %d, want at least 4", u.Total.Deliveries)
	}

	// A leader that loses its place leaves deliveries that it was making to the next, and has not counted all duplicates.
	if after.Term() != term {
		return
	}
	if requests != 2 {
		t.Errorf("requests to the destination = %d, want 2", requests)
	}
	if u.Total.Duplicates != 1 {
		t.Errorf("duplicates in the usage = %d, want 1", u.Total.Duplicates)
	}
	if u.Total.Deliveries != 4 {
		t.Errorf("deliveries in the usage = %d, want 4", u.Total.Deliveries)
	}
}

// checkHeld wants a restored cluster to deliver nothing, also under the next leader, and to say so.
func checkHeld(c *harness.Cluster, t *testing.T, callback *harness.Receiver) {
	t.Helper()
	c.Leader().Kill()
	c.RestartAll()
	sendWebhookTo(c, "?source=later", "meanwhile", `{"ok":true,"queued":true}`)
	status, err := harness.Command(t.Context(), c.Leader(), "cluster", "status")
	if want := "webhook deliveries are held, 2 events queued"; err != nil || !strings.Contains(status, want) {
		t.Errorf("cluster status gave the error %v and\n%s\nwant no error and %q", err, status, want)
	}
	if counts := eventCounts(c); counts["held"] != 2 {
		t.Errorf("events are %v, want 2 held", counts)
	}
	if events, _ := callback.Delivered(); events > 0 {
		t.Errorf("%d events were delivered before anybody released them, want none", events)
	}
}

// sendWebhook sends an event through each node in turn until one takes it, and wants that answer. If it may have been
// taken before without an answer, it may be known.
func sendWebhook(c *harness.Cluster, id, want string) {
	c.T.Helper()
	sendWebhookTo(c, "", id, want)
}

// sendWebhookTo is sendWebhook to a source other than the default one, named by a query.
func sendWebhookTo(c *harness.Cluster, source, id, want string) {
	c.T.Helper()
	body := fmt.Appendf(nil, `{"id":%q,"type":"payment.succeeded","data":{}}`, id)
	var a harness.Answer
	turn, unsure := 0, false
	testcluster.Eventually(c.T, "the event "+id+" is taken", func() bool {
		n := c.Nodes[turn%len(c.Nodes)]
		turn++
		a = harness.NewClient(n.URL(), "").Call(http.MethodPost, "/v1/t/acme/webhooks/generic"+source, body,
			"X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
		unsure = unsure || a.Outcome == harness.Unknown
		return a.Outcome == harness.OK
	}, func() string { return a.String() })
	if got := string(a.Body); got != want && !(unsure && got == `{"ok":true,"cached":true}`) {
		c.T.Errorf("%s: %s, want %s", id, a.Body, want)
	}
}
