package backupcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/clitest"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func inspectedBackup(t *testing.T, more ...fsm.Command) *inspectedFile {
	t.Helper()
	held, err := cluster.Inspect(bytes.NewReader(testBackup(t, more...)))
	assert.Must(t, err)
	return &inspectedFile{Inspection: held}
}

// TestLostEventsInTheBackupsLastMillisecond has one dead letter from that millisecond, and a later one.
func TestLostEventsInTheBackupsLastMillisecond(t *testing.T) {
	t.Parallel()
	const last, next = "2026-11-20T12:00:00.000Z", "2026-11-20T12:00:00.001Z"
	file := inspectedBackup(t)
	file.State.AcceptedEvents = 7
	for _, c := range []struct {
		name        string
		seq         uint64
		count, from string
	}{
		{"the backup has the event", 7, "1 undelivered event ", next},
		{"the backup lacks the event", 8, "2 undelivered events ", last},
	} {
		node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case r.URL.Path == "/v1/admin/tenants":
				io.WriteString(w, `{"tenants":[{"id":"ten_1","slug":"shop"}]}`)
			case query.Get("to") == next:
				fmt.Fprintf(w, `{"events":[{"eventId":%q}]}`, fsm.EventID{Seq: c.seq})
			case query.Get("from") == last:
				io.WriteString(w, `{"counts":{"stripe":{"delivery_failed":1},"github":{"delivery_failed":1,"processed":5}}}`)
			default:
				io.WriteString(w, `{"counts":{"stripe":{"delivery_failed":1}}}`)
			}
		})
		lost := countLostEvents(t.Context(), &cli.Terminal{Err: io.Discard}, clitest.NewClient(t, node.URL), file)
		assert.Contains(t, c.name+": the warning", lost.warning(), c.count)
		assert.Contains(t, c.name+": the command", lost.howToList(func(command string) string { return command }),
			"  syllecta events list --tenant shop --status delivery_failed --from "+c.from+" --limit 10000\n")
	}
}

func TestLostEventsThatCannotBeCounted(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotFound) })
	lost := countLostEvents(t.Context(), &cli.Terminal{Err: io.Discard}, clitest.NewClient(t, node.URL), inspectedBackup(t))
	assert.Contains(t, "the warning", lost.warning(), "could not be counted")
}

func TestRevokedSinceATenantWasDeleted(t *testing.T) {
	t.Parallel()
	file := inspectedBackup(t,
		fsm.CreateKey{Tenant: 1, PublicID: "key_1", Hash: [32]byte{1}},
		fsm.PutSource{Source: fsm.Source{
			Tenant: 1, PublicID: "src_1", Provider: "stripe", Name: "eu", DedupeWindowMs: fsm.DefaultDedupeWindowMs,
			Secrets: []fsm.SourceSecret{{PublicID: "sec_1", Sealed: []byte("sealed")}},
		}})
	url, _ := serveAuditLog(t, 1, map[uint64]types.AuditEntry{1: {Action: fsm.ActionDeleteTenant, Target: "ten_1"}})
	// The entry is from the time 1,000.
	for backupAtMs, want := range map[int64]string{999: "{[key_1] [{shop stripe eu [sec_1] 0}]}", 1_001: "{[] []}"} {
		file.State.ClockMs = backupAtMs
		revoked, err := revokedSince(t.Context(), &cli.Terminal{Err: io.Discard}, clitest.NewClient(t, url), file, "c1.2")
		assert.Must(t, err)
		assert.Equal(t, fmt.Sprint("a backup from the time ", backupAtMs), fmt.Sprint(revoked), want)
	}
}

// refuseForRate responds as a node does when a rate limit is used up.
func refuseForRate(w http.ResponseWriter, retryAfterSeconds string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Retry-After", retryAfterSeconds)
	w.WriteHeader(http.StatusTooManyRequests)
	io.WriteString(w, `{"status":429,"code":"rate_limited","detail":"too many requests"}`)
}

const twoNewTenants = `{"tenants":[{"id":"ten_2","slug":"first"},{"id":"ten_3","slug":"second"}]}`

// TestRestoreWaitsForRateLimits refuses the first attempt of each request. The count itself can use up requests_per_address.
func TestRestoreWaitsForRateLimits(t *testing.T) {
	t.Parallel()
	backup := testBackup(t)
	var refused sync.Map
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		_, isRepeated := refused.LoadOrStore(r.URL.Path, true)
		switch {
		case !isRepeated:
			refuseForRate(w, "1")
		case r.URL.Path == "/v1/admin/tenants":
			io.WriteString(w, twoNewTenants)
		case r.Method == http.MethodGet:
			io.WriteString(w, `{"counts":{"stripe":{"queued":1}}}`)
		default:
			got, _ := io.ReadAll(r.Body)
			assert.Equal(t, "the upload is the backup", bytes.Equal(got, backup), true)
			io.WriteString(w, `{"index":9,"epoch":3}`)
		}
	})
	errText, code := restoreWithYes(t, node.URL, backup)
	clitest.CheckExit(t, "the restore", code, cli.ExitOK, errText)
	assert.Contains(t, "the warning", errText, "drops 2 undelivered events")
}

func TestLostEventsBesideATenantThatStaysRateLimited(t *testing.T) {
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/admin/tenants":
			io.WriteString(w, twoNewTenants)
		case "/v1/admin/tenants/first/events":
			refuseForRate(w, "3600")
		default:
			io.WriteString(w, `{"counts":{"stripe":{"queued":1}}}`)
		}
	})
	lost := countLostEvents(t.Context(), &cli.Terminal{Err: io.Discard}, clitest.NewClient(t, node.URL), inspectedBackup(t))
	assert.Contains(t, "the warning", lost.warning(), "at least 1 undelivered event;", "tenant first")
}

// TestSlowCountDoesNotDelayRestore has so many slow tenants that a complete count would exceed its time limit.
func TestSlowCountDoesNotDelayRestore(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/admin/tenants":
			json.NewEncoder(w).Encode(types.TenantList{Tenants: slices.Repeat([]types.Tenant{{ID: "ten_2", Slug: "slow"}}, 200)})
		case r.Method == http.MethodGet:
			time.Sleep(100 * time.Millisecond)
			io.WriteString(w, `{}`)
		default:
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, `{"index":9,"epoch":3}`)
		}
	})
	errText, code := restoreWithYes(t, node.URL, testBackup(t))
	clitest.CheckExit(t, "the restore", code, cli.ExitOK, errText)
	assert.Contains(t, "the warning", errText, "could not be counted (with --yes, the count stops after 15s)")
}

func restoreWithYes(t *testing.T, url string, backup []byte) (errText string, code int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backup.snapshot")
	assert.Must(t, os.WriteFile(path, backup, 0o600))
	env := map[string]string{"SYLLECTA_SERVER": url, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	_, errText, code = program.Run(t, env, "snapshot", "restore", path, "--yes")
	return errText, code
}

func TestRestoreThatIsInterruptedWhileItCounts(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	node := clitest.NewNode(t, func(http.ResponseWriter, *http.Request) { interrupt() })
	path := filepath.Join(t.TempDir(), "backup.snapshot")
	assert.Must(t, os.WriteFile(path, testBackup(t), 0o600))
	env := map[string]string{"SYLLECTA_SERVER": node.URL, "SYLLECTA_ADMIN_TOKEN": clitest.Token}
	var errText strings.Builder
	term := &cli.Terminal{Out: io.Discard, Err: &errText, Env: func(name string) string { return env[name] }}
	restore := newSnapshotRestore(term)
	restore.SetArgs([]string{path, "--yes"})
	restore.SetErr(&errText)
	restore.SilenceUsage = true
	assert.Equal(t, "the restore fails", restore.ExecuteContext(ctx) != nil, true)
	assert.Contains(t, "the output", errText.String(), "nothing was changed")
	assert.Lacks(t, "the output", errText.String(), "may have been restored")
}

// TestLostEventsThatAwaitADestination matters because a source without a URL keeps its events, as ignored ones, for a replay.
func TestLostEventsThatAwaitADestination(t *testing.T) {
	t.Parallel()
	for counts, want := range map[string]string{
		`{"ignored":2}`:          "drops 4 unmatched or ignored events that",
		`{"ignored":2,"held":1}`: "drops 2 undelivered events and 4 unmatched or ignored events that",
	} {
		node := clitest.NewNode(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/admin/tenants" {
				io.WriteString(w, twoNewTenants)
				return
			}
			fmt.Fprintf(w, `{"counts":{"stripe":%s}}`, counts)
		})
		lost := countLostEvents(t.Context(), &cli.Terminal{Err: io.Discard}, clitest.NewClient(t, node.URL), inspectedBackup(t))
		assert.Contains(t, "the warning", lost.warning(), want)
		assert.Contains(t, "the commands", lost.howToList(func(command string) string { return command }),
			"syllecta events list --tenant first --status ignored --limit 10000\n")
	}
}
