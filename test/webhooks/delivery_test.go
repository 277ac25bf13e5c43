package webhooks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/test/internal/filesearch"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const webhookKills = 2

// TestWebhooks: events that a provider sends through all nodes, three in ten of them again, are accepted once and
// delivered, whoever is killed meanwhile. What is delivered twice was being delivered when its leader went. Nothing of
// what came in, nor the secret, is on any disk, in any log or backup.
func TestWebhooks(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32", "--snapshot-threshold=300")
	apiKey := c.NewTenant("acme", 0).Key
	callback := harness.NewReceiver(t)
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": callback.URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))

	start, cpu := time.Now(), c.CPU()
	sender := &harness.WebhookSender{Cluster: c, Events: *harness.EventsFlag}
	var sending errgroup.Group
	for w := range harness.WebhookSenders {
		sending.Go(func() error { return sender.Send(w) })
	}
	for range webhookKills {
		before := sender.Accepted.Load()
		testcluster.Eventually(t, "events are accepted", func() bool {
			return sender.Accepted.Load() >= min(before+int64(*harness.EventsFlag)/4, int64(*harness.EventsFlag))
		})
		n := c.Leader()
		n.Kill()
		n.Start()
	}
	if err := sending.Wait(); err != nil {
		t.Fatal(err)
	}
	sent := time.Since(start)
	testcluster.Eventually(t, "all events are delivered", func() bool {
		events, _ := callback.Delivered()
		return events == *harness.EventsFlag && eventCounts(c)["processed"] == int64(*harness.EventsFlag)
	}, func() string { return fmt.Sprint(eventCounts(c)) })
	took := time.Since(start)
	t.Logf("%d events and %d repetitions sent in %v, delivered after %v; CPU of those that were not killed: %v",
		*harness.EventsFlag, sender.Repeated.Load(), sent, took, c.CPU()-cpu)

	checkDeliveries(c, callback)
	checkEventCounts(c, sender)
	c.KillAll()
	c.RestartAll()
	checkEventCounts(c, sender)
	if events, requests := callback.Delivered(); requests > events+webhookKills*webhookInFlight {
		t.Errorf("%d requests for %d events, want at most %d", requests, events, events+webhookKills*webhookInFlight)
	}
	checkNoCanary(c, t, apiKey)
}

// webhookInFlight is more than how many attempts one leader makes at a time to one destination.
const webhookInFlight = 64

// eventCounts are the tenant's events by status.
func eventCounts(c *harness.Cluster) map[string]int64 {
	c.T.Helper()
	var v struct{ Counts map[string]map[string]int64 }
	c.Admin(http.MethodGet, "/v1/admin/tenants/acme/events?limit=1", nil, &v)
	return v.Counts["generic"]
}

// checkEventCounts wants each event counted once, and each repetition. A request that broke off may have been one.
func checkEventCounts(c *harness.Cluster, s *harness.WebhookSender) {
	c.T.Helper()
	counts := eventCounts(c)
	var u struct {
		Total struct{ Events, Duplicates, Deliveries int64 }
	}
	c.Admin(http.MethodGet, "/v1/admin/tenants/acme/usage", nil, &u)
	want := int64(s.Events)
	if counts["processed"] != want {
		c.T.Errorf("%s counts the events %v, want %d processed", c.Leader().Name, counts, want)
	}
	if u.Total.Events != want {
		c.T.Errorf("%s counts %d events in the usage, want %d", c.Leader().Name, u.Total.Events, want)
	}
	if u.Total.Deliveries != want {
		c.T.Errorf("%s counts %d deliveries in the usage, want %d", c.Leader().Name, u.Total.Deliveries, want)
	}
	least, most := s.Repeated.Load(), s.Repeated.Load()+s.Unsure.Load()
	repetitions := counts["cached"]
	if repetitions < least || repetitions > most {
		c.T.Errorf("%s counts %d repetitions, want %d to %d", c.Leader().Name, repetitions, least, most)
	}
	if u.Total.Duplicates != repetitions {
		c.T.Errorf("%s counts %d duplicates in the usage, want its %d repetitions", c.Leader().Name, u.Total.Duplicates, repetitions)
	}
}

// checkDeliveries wants one webhook-id for each event. What came twice came as the same attempt: no leader knew of the
// first.
func checkDeliveries(c *harness.Cluster, r *harness.Receiver) {
	c.T.Helper()
	r.Mu.Lock()
	defer r.Mu.Unlock()
	for providerID, ids := range r.ProviderIDs {
		if len(ids) != 1 {
			c.T.Errorf("%s was delivered as %d events, want 1", providerID, len(ids))
		}
	}
	for id, list := range r.Deliveries {
		for _, d := range list[1:] {
			if d != list[0] {
				c.T.Errorf("%s was delivered again as %+v, want %+v as the first time", id, d, list[0])
			}
		}
	}
}

// checkNoCanary looks for what came in, and for the secret, in everything that the nodes have written, and in a backup.
// A result is stored as it is, so the search must find one, also where it is compressed.
func checkNoCanary(c *harness.Cluster, t *testing.T, apiKey string) {
	t.Helper()
	plain := strings.Repeat("plain-", 40)
	put := harness.PutRequest{Scope: "plain", Key: "plain", Body: harness.Encode(plain)}
	if a := harness.UntilTold(func() harness.Answer { return harness.NewClient(c.Leader().URL(), apiKey).Following().Put(put) }); a.Outcome != harness.OK {
		t.Fatalf("save: %v, want success", a)
	}
	c.AwaitCheckpoints(t, apiKey)
	backup := filepath.Join(t.TempDir(), "backup")
	harness.MustCommand(t, c.Leader(), "snapshot", "save", backup)
	c.KillAll() // a running node deletes old snapshots during the search
	files := []string{backup}
	for _, n := range c.Nodes {
		err := filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				files = append(files, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(harness.CheckpointFiles(t, n), func(path string) bool { return len(filesearch.Find(t, path, plain)) > 0 }) {
			t.Errorf("the search misses a result in the checkpoint of %s", n.Name)
		}
		for _, canary := range []string{harness.WebhookSecret, harness.WebhookCard} {
			if strings.Contains(n.LogText(), canary) {
				t.Errorf("%q is in the log of %s", canary, n.Name)
			}
		}
	}
	for _, path := range files {
		for _, canary := range filesearch.Find(t, path, harness.WebhookSecret, harness.WebhookCard) {
			t.Errorf("%q is in %s", canary, path)
		}
	}
}

// The search finds what it is for, also across pieces.
func TestCanariesAreFound(t *testing.T) {
	t.Parallel()
	for _, before := range []int{0, 1<<20 - len(harness.WebhookSecret)/2, 1<<20 - 1, 3 << 20} {
		path := filepath.Join(t.TempDir(), "file")
		content := bytes.Repeat([]byte{'x'}, before)
		if err := os.WriteFile(path, append(content, harness.WebhookSecret+"y"...), 0o600); err != nil {
			t.Fatal(err)
		}
		if in := filesearch.Find(t, path, harness.WebhookSecret, harness.WebhookCard); len(in) != 1 || in[0] != harness.WebhookSecret {
			t.Errorf("behind %d bytes, Find = %q, want only %q", before, in, harness.WebhookSecret)
		}
	}
}
