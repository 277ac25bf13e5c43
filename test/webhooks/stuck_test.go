package webhooks

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// TestStuckEventIsSeen uses the default retry schedule. Retries by hand save it the wait for the third failure.
func TestStuckEventIsSeen(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	var fixed atomic.Bool
	handler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.Header.Get("Syllecta-Event-Id"), "bad-order") && !fixed.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer handler.Close()
	c := harness.NewCluster(t, 3, "--kek-file="+harness.WriteKEK(t), "--callback-allow-cidr=127.0.0.1/32")
	c.NewTenant("acme", 0)
	c.Admin(http.MethodPost, "/v1/admin/tenants/acme/sources", map[string]any{
		"provider": "generic", "callbackUrl": handler.URL, "secrets": []string{harness.WebhookSecret},
	}, new(json.RawMessage))

	// runQuietly runs a command at a follower. It ignores the exit code, because a busy machine can give doctor other warnings.
	runQuietly := func(line string) string {
		output, _ := harness.Command(t.Context(), c.Followers()[0], strings.Fields(line)...)
		return output
	}
	// run sends a good event first.
	run := func(line string) string {
		sendWebhook(c, rand.Text(), `{"ok":true}`)
		return runQuietly(line)
	}
	await := func(line, want string) {
		t.Helper()
		var output string
		testcluster.Eventually(t, line+" prints "+want, func() bool {
			output = run(line)
			return strings.Contains(output, want)
		}, func() string { return output })
	}
	const (
		text   = "1 event of type payment.succeeded that has failed at least three times: the last response had status 500"
		filter = "--status queued --provider generic --source default --type payment.succeeded --tenant acme"
		retry  = "events replay --yes " + filter
	)

	sendWebhook(c, "bad-order", `{"ok":true}`)
	testcluster.Eventually(t, "the source is partly stuck", func() bool {
		run(retry)
		return strings.Contains(run("source list --tenant acme"), "partly stuck")
	})
	await("source show generic --tenant acme", text)
	await("doctor", "syllecta events list "+filter)
	await("events list "+filter, "payment.succeeded  queued")

	t.Log("without other traffic, its retries open the breaker, but the destination does not count as down")
	testcluster.Eventually(t, "the breaker is open", func() bool {
		runQuietly(retry)
		return strings.Contains(runQuietly("source list --tenant acme"), "breaker")
	})
	testcluster.Eventually(t, "doctor names the event", func() bool { return strings.Contains(runQuietly("doctor"), text) })

	t.Log("a new leader warns, too")
	c.Leader().Kill()
	c.RestartAll()
	await("doctor", "! acme: generic/default has "+text+"; the next attempt is ")
	backup := filepath.Join(t.TempDir(), "backup")
	harness.MustCommand(t, c.Leader(), "snapshot", "save", backup)

	t.Log("a delivery ends the warning")
	fixed.Store(true)
	run(retry)
	await("source list --tenant acme", "  ok  ")
	if output := run("doctor"); strings.Contains(output, "has failed at least three times") {
		t.Errorf("doctor still warns:\n%s", output)
	}

	t.Log("a restore brings it back")
	fixed.Store(false)
	harness.MustCommand(t, c.Leader(), "snapshot", "restore", backup, "--yes")
	harness.MustCommand(t, c.Leader(), "cluster", "release-deliveries")
	await("doctor", text)
}
