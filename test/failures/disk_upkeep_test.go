//go:build linux

package failures

import (
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/internal/diskspace"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// takeFreeSpace takes nearly all free space in one step. Unlike fillDisk, it does not also take the reserve that the node then releases.
func takeFreeSpace(n *harness.Node) {
	n.T.Helper()
	f, err := os.Create(fillerPath(n))
	if err != nil {
		n.T.Fatal(err)
	}
	defer f.Close()
	testcluster.Eventually(n.T, "the free space of "+n.Name+" is taken", func() bool {
		if f.Truncate(0) != nil {
			return false
		}
		free, _, err := diskspace.Of(n.Dir)
		return err == nil && unix.Fallocate(int(f.Fd()), 0, 0, free-256<<10) == nil
	})
}

func TestDeletionWaitsOnADiskThatOthersHaveFilled(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newClusterOnDisks(t, 3, mountSmall, frequentSnapshots, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	kept := newShelf(c, c.NewTenant("shop", 0).Key)
	kept.save(t, 5, 100, 0)
	newShelf(c, c.NewTenant("old", 0).Key).save(t, 5, 100, 0)
	c.Admin(http.MethodPatch, "/v1/admin/tenants/old", map[string]any{"status": "suspended"}, new(json.RawMessage))
	c.Admin(http.MethodPost, "/v1/admin/tenants/shop/sources", map[string]any{
		"provider": "generic", "callbackUrl": harness.NewReceiver(t).URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))
	event := []byte(`{"id":"evt_1","type":"paid"}`)
	mustSucceed(c, t, "", func(c *harness.Client) harness.Answer {
		return c.Call(http.MethodPost, "/v1/t/shop/webhooks/generic", event, "X-Syllecta-Signature", webhook.SignGeneric(harness.WebhookSecret, event, time.Now()))
	})
	for _, n := range c.Nodes {
		takeFreeSpace(n)
	}
	for _, n := range c.Nodes {
		testcluster.Eventually(t, n.Name+" has spent its reserve", func() bool { return strings.Contains(n.LogText(), "released the reserved") })
	}

	// Not a byte is free at these starts.
	for _, stop := range []func(){c.Nodes[0].Terminate, c.Nodes[0].Kill} {
		stop()
		fillDisk(c.Nodes[0])
		c.Nodes[0].Restart()
	}

	var deletion types.Deletion
	c.Admin(http.MethodDelete, "/v1/admin/tenants/old", nil, &deletion)
	progress := func() (x types.Deletion) {
		harness.Decode(harness.NewClient(c.Followers()[0].URL(), harness.AdminToken).Following().Call(http.MethodGet, "/v1/deletions/"+deletion.ID, nil), &x)
		return x
	}
	testcluster.Eventually(t, "the deletion says why it waits", func() bool { return strings.Contains(progress().Waiting, "too little free disk space") })
	erase := func(c *harness.Client) harness.Answer {
		return c.Call(http.MethodPost, "/v1/admin/tenants/shop/erasures", []byte(`{"type":"*"}`))
	}
	refusal := harness.UntilTold(func() harness.Answer {
		return erase(harness.NewClient(c.Leader().URL(), harness.AdminToken).Following())
	})
	if refusal.Code != "storage_full" || !strings.Contains(string(refusal.Body), "to erase events; free some space and try again") {
		t.Errorf("an erasure of events gets %v", refusal)
	}
	kept.wantAll(t)

	for _, n := range c.Nodes {
		emptyDisk(n)
	}
	testcluster.Eventually(t, "the deletion ends", func() bool { x := progress(); return x.Status == "done" && x.Records >= 5 && x.Waiting == "" })
	// A deletion measures the leader's disk for each step, but an erasure relies on the last periodic measurement.
	for _, n := range c.Nodes {
		testcluster.Eventually(t, n.Name+" has measured its free space", func() bool {
			return n.Metric("syllecta_disk_free_bytes") > n.Metric("syllecta_disk_free_floor_bytes")
		})
	}
	mustSucceed(c, t, harness.AdminToken, erase)
	c.WaitConverged()
}
