package idempotency

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/clienttest"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func observeOutcomes(c *client.Client) *[]client.Outcome {
	seen := new([]client.Outcome)
	client.WithObserver(func(_ context.Context, o client.Observation) { *seen = append(*seen, o.Outcome) })(c)
	return seen
}

func TestObserverGetsEachProtectedRequest(t *testing.T) {
	t.Parallel()
	c := fake(t)
	seen := observeOutcomes(c)
	handler := protect(t, c, Config{}, created)
	for _, r := range []*http.Request{post("/", "a"), post("/", "a"), post("/", "b"), httptest.NewRequest("POST", "/", nil)} {
		handler.ServeHTTP(httptest.NewRecorder(), r)
	}
	if want := []client.Outcome{"ran", "replayed", "refused"}; !slices.Equal(*seen, want) {
		t.Errorf("got %v, want %v", *seen, want)
	}
}

func TestBlockedKeyIsSeen(t *testing.T) {
	t.Parallel()
	c, clock := clienttest.New(t)
	seen := observeOutcomes(c)
	var log bytes.Buffer
	config := Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	handler := protect(t, c, config, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	send := func() (code, logged string) {
		log.Reset()
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, post("/", "a"))
		var problem struct{ Code string }
		json.Unmarshal(w.Body.Bytes(), &problem) // the handler's own response has no body
		return problem.Code, log.String()
	}

	_, afterFailure := send()
	key := recordKey("alice", post("/", "a").Header.Get("Idempotency-Key"))
	lock, err := c.Record(t.Context(), types.RecordQuery{Scope: "payments", Key: key})
	if err != nil || lock.Owner == "" {
		t.Fatalf("got %+v, %v; want a lock with an owner", lock, err)
	}
	if code, logged := send(); code != "in_progress" || logged != "" {
		t.Errorf("within the lease, got the code %q and the log %q; want in_progress and no log", code, logged)
	}
	clock.Advance(time.Minute)
	code, afterRetry := send()
	if code != "outcome_unknown" {
		t.Errorf("after the lease, the code is %q, want outcome_unknown", code)
	}
	for _, logged := range []string{afterFailure, afterRetry} {
		for _, want := range []string{"blocked", key} {
			if !strings.Contains(logged, want) {
				t.Errorf("the log lacks %q: %s", want, logged)
			}
		}
	}
	assert.Contains(t, "the log after the failure", afterFailure, lock.Owner)
	if want := []client.Outcome{"in_doubt", "refused", "refused"}; !slices.Equal(*seen, want) {
		t.Errorf("the outcomes are %v, want %v", *seen, want)
	}
}
