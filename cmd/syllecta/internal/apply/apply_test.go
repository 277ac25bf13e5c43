package apply

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// shakyCluster refuses every other request, and has space for two new things. It counts the changes.
func shakyCluster(t *testing.T) (*client.Client, *atomic.Int64) {
	var requests, changes atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in types.Setup
		switch {
		case requests.Add(1)%2 == 1:
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"status":503,"code":"outcome_unknown"}`)
		case json.NewDecoder(r.Body).Decode(&in) != nil:
			fmt.Fprint(w, `{"plans":[]}`)
		default:
			if !in.DryRun {
				changes.Add(1)
			}
			fmt.Fprintf(w, `{"name":%q,"action":"create","available":2}`, in.Tenant)
		}
	}))
	t.Cleanup(server.Close)
	c, err := client.New(client.WithServers(server.URL), client.WithAdminToken("admin-token-0123456789"), client.WithoutRetries())
	if err != nil {
		t.Fatal(err)
	}
	return c, &changes
}

func TestApplyOutlastsAnElection(t *testing.T) {
	t.Parallel()
	c, changes := shakyCluster(t)
	results, err := parse(t, "tenants = [{ slug = 'a' }]").Apply(t.Context(), c, Options{Wait: time.Minute})
	assert.Must(t, err)
	assert.MustEqual(t, "results", len(results), 1)
	assert.Equal(t, "action", results[0].Action, "create")
	assert.Equal(t, "changes", changes.Load(), 1)
}

func TestApplyGivesUp(t *testing.T) {
	t.Parallel()
	c, _ := shakyCluster(t)
	if _, err := parse(t, "tenants = [{ slug = 'a' }]").Apply(t.Context(), c, Options{Wait: time.Nanosecond}); err == nil || !strings.Contains(err.Error(), "gave up") {
		t.Errorf("got %v", err)
	}
}

func TestLimitsCountTheWholeFile(t *testing.T) {
	t.Parallel()
	c, changes := shakyCluster(t)
	_, err := parse(t, "tenants = [{ slug = 'a' },\n{ slug = 'b' },\n{ slug = 'c' }]").Apply(t.Context(), c, Options{Wait: time.Minute})
	assert.MustNotEqual(t, "error", err, nil)
	assert.HasPrefix(t, "error", err.Error(), "line 3: this tenant exceeds the limit")
	assert.Equal(t, "changes", changes.Load(), 0)
}

func TestKeyConflictIsHiddenOnlyUnderAFaultySlug(t *testing.T) {
	t.Parallel()
	for slug, want := range map[string]bool{placeholder: true, "shop": false} {
		key := &resource{kind: "key", parent: &resource{kind: "tenant", fields: &tenant{Slug: slug}}}
		if got := key.followsFromKnownFault("conflict", "secret is in use"); got != want {
			t.Errorf("under the slug %s: got %t, want %t", slug, got, want)
		}
	}
}

func TestRejectedValueDoesNotHideAFault(t *testing.T) {
	t.Parallel()
	source := &resource{kind: "source", faulty: []string{"secrets"}}
	for text, want := range map[string]bool{
		`dedupe must be one of id, off, not "secrets"`: false,
		`the provider needs secrets`:                   true,
	} {
		if got := source.followsFromKnownFault("invalid_field", text); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}
