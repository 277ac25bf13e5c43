package webhooks

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestDeadDestinationIsSeen: whichever node is asked about a source whose destination is down, by people or programs,
// what the leader knows of it is told.
func TestDeadDestinationIsSeen(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": "http://" + testcluster.FreeAddress(t) + "/", "secrets": []string{harness.WebhookSecret},
		"retryDelaysSeconds": slices.Repeat([]int{1}, 20), // a leader that takes over has attempts to find out by
	}, new(json.RawMessage))
	sendWebhook(c, "evt_1", `{"ok":true}`)
	var seen struct {
		Sources []struct {
			Delivery struct {
				Breaker                     string
				Queued                      int64
				NextAttemptAt, FailingSince string
				LastFailure                 struct{ Error string }
			}
		}
	}
	testcluster.Eventually(t, "the breaker is open", func() bool {
		c.Admin(http.MethodGet, "/v1/admin/tenants/acme/sources", nil, &seen)
		return seen.Sources[0].Delivery.Breaker == "open"
	})
	d := seen.Sources[0].Delivery
	if d.Queued != 1 {
		t.Errorf("queued events = %d, want 1", d.Queued)
	}
	if d.NextAttemptAt == "" {
		t.Error("nextAttemptAt is empty, want a date")
	}
	if d.FailingSince == "" {
		t.Error("failingSince is empty, want a date")
	}
	if want := "the connection was refused"; d.LastFailure.Error != want {
		t.Errorf("error of the last failure = %q, want %q", d.LastFailure.Error, want)
	}
	for _, n := range c.Nodes {
		var output string
		testcluster.Eventually(t, n.Name+" tells of it", func() bool {
			output, _ = harness.Command(t.Context(), n, "source", "list", "--tenant", "acme")
			return strings.Contains(output, "  breaker ")
		}, func() string { return output })
	}
}
