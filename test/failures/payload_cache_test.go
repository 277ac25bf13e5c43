//go:build linux

package failures

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestDeliveredPayloadsGiveWayToClaims: four tenants stay within their limits, but together they receive more than the disk holds.
func TestDeliveredPayloadsGiveWayToClaims(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	const tenants, eventsEach = 4, 100
	c := newClusterOnDisks(t, 1, func(t *testing.T, n *harness.Node) { harness.MountInMemory(t, n, 256<<20) },
		"--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	destination := harness.NewReceiver(t)
	for i := range tenants {
		c.NewTenant(fmt.Sprint("shop", i), 0)
		c.Admin(http.MethodPost, fmt.Sprintf("/v1/admin/tenants/shop%d/sources", i), map[string]any{
			"provider": "generic", "callbackUrl": destination.URL, "secrets": []string{harness.WebhookSecret},
		}, new(types.Source))
	}
	// A burst can be faster than the disk gives space back, so the requests are repeated.
	succeed := func(what string, request func() harness.Answer) {
		var a harness.Answer
		testcluster.Eventually(t, what, func() bool { a = request(); return a.Outcome == harness.OK }, func() string { return a.String() })
	}
	provider, bank := harness.NewClient(c.Nodes[0].URL(), ""), harness.NewClient(c.Nodes[0].URL(), c.NewTenant("bank", 0).Key)
	for i := range tenants * eventsEach {
		id := fmt.Sprint("evt_", i)
		body := fmt.Appendf(nil, `{"id":%q,"type":"report.ready","data":%s}`, id, noise(id, 900_000))
		succeed("a webhook is accepted", func() harness.Answer {
			return provider.Call(http.MethodPost, fmt.Sprintf("/v1/t/shop%d/webhooks/generic", i%tenants), body,
				"X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
		})
		succeed("a claim is granted", func() harness.Answer { return bank.Claim(harness.ClaimRequest{Scope: "s", Key: id, Owner: "o"}).Answer })
	}
	for i := range tenants {
		var page types.EventPage
		testcluster.Eventually(t, "all events are listed as delivered", func() bool {
			c.Admin(http.MethodGet, fmt.Sprintf("/v1/admin/tenants/shop%d/events", i), nil, &page)
			return page.Counts["generic"].Processed == eventsEach
		}, func() string { return fmt.Sprint(page.Counts) })
	}
}
