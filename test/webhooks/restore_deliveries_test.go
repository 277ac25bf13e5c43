package webhooks

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

func gatewayArgs(t *testing.T) []string {
	return []string{"--kek-file=" + harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32"}
}

func addGenericSource(c *harness.Cluster, tenant, callbackURL string) {
	c.T.Helper()
	c.Admin(http.MethodPost, "/v1/admin/tenants/"+tenant+"/sources", map[string]any{
		"provider": "generic", "callbackUrl": callbackURL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))
}

func saveBackup(c *harness.Cluster) (path string) {
	c.T.Helper()
	path = filepath.Join(c.T.TempDir(), "backup")
	harness.MustCommand(c.T, c.Leader(), "snapshot", "save", path)
	return path
}

// restoreBackup repeats a restore only after an election, which a busy machine can cause.
func restoreBackup(c *harness.Cluster, path string) {
	c.T.Helper()
	testcluster.Eventually(c.T, "a restore without an election", func() bool {
		term := c.Term()
		output, err := harness.Command(c.T.Context(), c.Leader(), "snapshot", "restore", path, "--yes", "--other-cluster")
		if err != nil && c.Term() == term {
			c.T.Fatalf("the restore failed: %v\n%s", err, output)
		}
		return err == nil
	})
}

// holdDeliveries uses the fact that a restore holds them.
func holdDeliveries(c *harness.Cluster) {
	c.T.Helper()
	restoreBackup(c, saveBackup(c))
}

func releaseDeliveries(c *harness.Cluster) {
	c.T.Helper()
	harness.MustCommand(c.T, c.Leader(), "cluster", "release-deliveries")
}

// listingPause keeps a test that polls the events below the rate limit of lists.
const listingPause = 50 * time.Millisecond

func awaitProcessed(c *harness.Cluster, want int64) {
	c.T.Helper()
	testcluster.Eventually(c.T, fmt.Sprint(want, " events are delivered"), func() bool {
		time.Sleep(listingPause)
		return eventCounts(c)["processed"] == want
	}, func() string { return fmt.Sprint(eventCounts(c)) })
}

// The leader has already passed the backup's events in its queue when the restore brings them back.
func TestRestoredQueueIsDelivered(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	destination := harness.NewReceiver(t)
	c := harness.NewCluster(t, 1, gatewayArgs(t)...)
	c.NewTenant("acme", 0)
	addGenericSource(c, "acme", destination.URL)
	holdDeliveries(c)
	for _, id := range []string{"a", "b", "c"} {
		sendWebhook(c, id, `{"ok":true,"queued":true}`)
	}
	backup := saveBackup(c)
	releaseDeliveries(c)
	sendWebhook(c, "later", `{"ok":true}`)
	awaitProcessed(c, 4)

	restoreBackup(c, backup)
	releaseDeliveries(c)
	awaitProcessed(c, 3)
	_, requests := destination.Delivered()
	assert.Equal(t, "requests to the destination", requests, 4+3)

	damaged := harness.NewClient(c.Leader().URL(), harness.AdminToken).Call(http.MethodPost, "/v1/admin/snapshot",
		harness.ReadFile(t, backup)[:100], "Content-Type", "application/octet-stream")
	assert.Equal(t, "code of a failed restore", damaged.Code, "bad_snapshot")
	sendWebhook(c, "after-the-failure", `{"ok":true}`)
	awaitProcessed(c, 4)
}

func TestResponseAfterARestoreChangesNothing(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, lateStatus := range []int{http.StatusOK, http.StatusGone} {
		t.Run(fmt.Sprint(lateStatus), func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int64
			restored := make(chan struct{})
			destination := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if requests.Add(1) == 1 {
					<-restored
					w.WriteHeader(lateStatus)
				}
			}))
			defer destination.Close()
			respond := sync.OnceFunc(func() { close(restored) })
			defer respond()
			c := harness.NewCluster(t, 1, gatewayArgs(t)...)
			c.NewTenant("acme", 0)
			addGenericSource(c, "acme", destination.URL)
			sendWebhook(c, "in-flight", `{"ok":true}`)
			testcluster.Eventually(t, "the attempt arrives", func() bool { return requests.Load() > 0 })

			restoreBackup(c, saveBackup(c))
			respond()
			releaseDeliveries(c)
			awaitProcessed(c, 1)
			assert.Equal(t, "requests to the destination", requests.Load(), 2)
		})
	}
}
