package api

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

func claimOperations(keys ...int) (ops []string) {
	for _, key := range keys {
		ops = append(ops, newClaim(key))
	}
	return ops
}

// wantOperations compares the outcomes of a batch, which are separated by spaces.
func wantOperations(t *testing.T, w *httptest.ResponseRecorder, want string) []types.OperationResult {
	t.Helper()
	var out types.BatchResults
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code != 200 {
		t.Fatalf("%d %s, want %s", w.Code, w.Body, want)
	}
	var got []string
	for _, r := range out.Results {
		switch {
		case r.Problem != nil:
			got = append(got, r.Problem.Code)
		case r.Claim == nil:
			got = append(got, "ok")
		case r.Claim.Locked:
			got = append(got, "granted")
		default:
			got = append(got, "in_progress")
		}
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	return out.Results
}

func TestAddressLimitFailsOperationsAlone(t *testing.T) {
	t.Parallel()
	p := newPair(t, FollowersForward)
	p.leaderAPI.cfg.RequestsPerAddress, p.followerAPI.cfg.RequestsPerAddress = 1, 1
	send := func(s *Server, remote string, keys ...int) *httptest.ResponseRecorder {
		return from(t, s, remote, "POST", "/v1/batch", operations(claimOperations(keys...)...), asTenant(p.key))
	}
	// A batch with more operations than a full bucket has tokens.
	results := wantOperations(t, send(p.leaderAPI, "192.0.2.1:1", 1, 2, 3, 4), "granted granted rate_limited rate_limited")
	if wait := results[2].Problem.RetryAfterMs; wait != 1000 {
		t.Errorf("retryAfterMs is %d", wait)
	}
	p.leader.advance(2 * time.Second)
	wantOperations(t, send(p.leaderAPI, "192.0.2.1:1", 3, 4), "granted granted")
	// The follower counts the request, and the leader the further operations: for the client, not for the follower.
	wantOperations(t, send(p.followerAPI, "192.0.2.2:1", 5, 6, 7, 8), "granted granted granted rate_limited")
	wantOperations(t, send(p.followerAPI, "192.0.2.3:1", 8, 9), "granted granted")
}

func TestBatchedClaimsCostWhatTheyCostInTurn(t *testing.T) {
	t.Parallel()
	n, key := newFakeNode(t, "n1")
	s := newTestServer(t, n, nil)
	limitTo(s, 1)
	send := func(ops ...string) *httptest.ResponseRecorder {
		return call(t, s, "POST", "/v1/batch", operations(ops...), asTenant(key))
	}
	results := wantOperations(t, send(claimOperations(1, 1, 1, 2, 3, 3)...), "granted in_progress in_progress granted rate_limited rate_limited")
	release := func(key int, lock types.OperationResult) string {
		return fmt.Sprintf(`{"release":{"scope":"s","key":"%d","token":%q}}`, key, lock.Claim.Token)
	}
	n.advance(time.Second)
	wantOperations(t, send(release(1, results[0]), newClaim(1), release(2, results[3]), newClaim(2)), "ok granted ok rate_limited")
}

func TestFullStoreFailsOperationsAlone(t *testing.T) {
	t.Parallel()
	n, key := newFakeNode(t, "n1")
	s := newTestServer(t, n, nil)
	n.failure = []error{cluster.ErrMemoryFull}
	body := operations(newClaim(1), `{"claim":{"scope":"s"}}`)
	wantOperations(t, call(t, s, "POST", "/v1/batch", body, asTenant(key)), "storage_full missing_field")
}
