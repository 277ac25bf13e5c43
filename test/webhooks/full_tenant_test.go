package webhooks

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestFullTenant: a tenant with the defaults is beyond its 256 MiB, and its provider keeps sending. No event vanishes, a new
// destination gets all kept orders in their order, no edit of its filter lets a live event through, and it can be removed.
func TestFullTenant(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	const orders, orderBytes, tenant = 400, 720_000, "/v1/admin/tenants/acme"
	c := harness.NewCluster(t, 1, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	var source types.Source
	c.Admin(http.MethodPost, tenant+"/sources", map[string]any{
		"provider": "generic", "callbackUrl": harness.NewReceiver(t).URL, "secrets": []string{harness.WebhookSecret},
	}, &source)
	send := func(id string, live bool, bytes int) error {
		noise := make([]byte, bytes)
		rand.Read(noise)
		body := fmt.Appendf(nil, `{"id":%q,"type":"order.paid","livemode":%t,"data":"%s"}`, id, live, base64.StdEncoding.EncodeToString(noise))
		a := harness.UntilTold(func() harness.Answer {
			return harness.NewClient(c.Nodes[0].URL(), "").Call(http.MethodPost, "/v1/t/acme/webhooks/generic", body,
				"X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, body, time.Now()))
		})
		if a.Outcome != harness.OK {
			return fmt.Errorf("%s: %v, want success", id, a)
		}
		return nil
	}
	var ids []string
	for i := range orders {
		ids = append(ids, fmt.Sprint("order_", i))
		if err := send(ids[i], false, orderBytes); err != nil {
			t.Fatal(err)
		}
	}
	counts := func() string { return fmt.Sprint(eventCounts(c)) }
	testcluster.Eventually(t, "all orders are listed as delivered", func() bool { return eventCounts(c)["processed"] == orders }, counts)

	ctx, stop := context.WithCancel(t.Context())
	var provider errgroup.Group
	provider.Go(func() (err error) {
		for i := 0; err == nil && ctxtime.Sleep(ctx, 5*time.Millisecond); i++ {
			err = send(fmt.Sprint("live_", i), true, 100)
		}
		return err
	})
	defer func() {
		stop()
		if err := provider.Wait(); err != nil {
			t.Error(err)
		}
	}()

	var mu sync.Mutex
	var arrived []string
	late := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct{ ID string }
		if json.NewDecoder(r.Body).Decode(&event) == nil {
			mu.Lock()
			defer mu.Unlock()
			arrived = append(arrived, event.ID)
		}
	}))
	defer late.Close()
	run := func(args ...string) { harness.MustCommand(t, c.Nodes[0], append(args, "--tenant=acme")...) }
	run("source", "destination", "add", "generic", "late", "--callback-url="+late.URL, "--filter=/livemode=false", "--max-concurrency=1")
	for i := range 30 {
		filter := map[string][]string{"/livemode": {"false", fmt.Sprint(i)}}
		c.Admin(http.MethodPatch, tenant+"/sources/"+source.ID+"/destinations/late", map[string]any{"filter": filter}, new(types.Destination))
	}
	run("events", "replay", "--to-destination=late", "--yes")
	var got []string
	testcluster.Eventually(t, "the newest order arrives", func() bool {
		mu.Lock()
		defer mu.Unlock()
		got = slices.Clone(arrived)
		return slices.Contains(got, ids[orders-1])
	}, counts)
	// A payload is stored with between orderBytes and a third more.
	const leastKept = 256<<20/(orderBytes*4/3) - 10
	if n := len(got); n < leastKept || n >= orders {
		t.Errorf("the new destination got %d events, want %d to %d: %v", n, leastKept, orders-1, got)
	} else if want := ids[orders-n:]; !slices.Equal(got, want) {
		t.Errorf("the new destination got %v, want %v", got, want)
	}

	run("source", "destination", "update", "generic", "late", "--filter=")
	run("source", "destination", "disable", "generic", "late")
	testcluster.Eventually(t, "events wait", func() bool { return eventCounts(c)["held"] > 0 }, counts)
	run("source", "destination", "remove", "generic", "late", "--force")
	c.Admin(http.MethodGet, tenant+"/sources/"+source.ID, nil, &source)
	if source.Intake.OldestPayloadAt.IsZero() {
		t.Errorf("the source's intake is %+v, want a date in OldestPayloadAt", source.Intake)
	}
	if len(source.Destinations) > 1 {
		t.Errorf("the source has the destinations %+v, want at most one", source.Destinations)
	}
}
