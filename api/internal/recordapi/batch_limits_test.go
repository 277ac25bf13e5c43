package recordapi_test

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
)

func claimOperations(keys ...int) (ops []string) {
	for _, key := range keys {
		ops = append(ops, apitest.NewClaim(key))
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
	p := apitest.NewPair(t, api.FollowersForward)
	p.LeaderAPI.Config.RequestsPerAddress, p.FollowerAPI.Config.RequestsPerAddress = 1, 1
	send := func(s *apitest.Server, remote string, keys ...int) *httptest.ResponseRecorder {
		return apitest.From(t, s, remote, "POST", "/v1/batch", apitest.Operations(claimOperations(keys...)...), apitest.AsTenant(p.Key))
	}
	// A batch with more operations than a full bucket has tokens.
	results := wantOperations(t, send(p.LeaderAPI, "192.0.2.1:1", 1, 2, 3, 4), "granted granted rate_limited rate_limited")
	if wait := results[2].Problem.RetryAfterMs; wait != 1000 {
		t.Errorf("retryAfterMs is %d", wait)
	}
	p.Leader.Advance(2 * time.Second)
	wantOperations(t, send(p.LeaderAPI, "192.0.2.1:1", 3, 4), "granted granted")
	// The follower counts the request, and the leader the further operations: for the client, not for the follower.
	wantOperations(t, send(p.FollowerAPI, "192.0.2.2:1", 5, 6, 7, 8), "granted granted granted rate_limited")
	wantOperations(t, send(p.FollowerAPI, "192.0.2.3:1", 8, 9), "granted granted")
}

func TestBatchedClaimsCostWhatTheyCostInTurn(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	s.Records.LimitTo(1)
	send := func(ops ...string) *httptest.ResponseRecorder {
		return apitest.Call(t, s, "POST", "/v1/batch", apitest.Operations(ops...), apitest.AsTenant(key))
	}
	results := wantOperations(t, send(claimOperations(1, 1, 1, 2, 3, 3)...), "granted in_progress in_progress granted rate_limited rate_limited")
	release := func(key int, lock types.OperationResult) string {
		return fmt.Sprintf(`{"release":{"scope":"s","key":"%d","token":%q}}`, key, lock.Claim.Token)
	}
	n.Advance(time.Second)
	wantOperations(t, send(release(1, results[0]), apitest.NewClaim(1), release(2, results[3]), apitest.NewClaim(2)), "ok granted ok rate_limited")
}

func TestFullStoreFailsOperationsAlone(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	n.Failure = []error{cluster.ErrMemoryFull}
	body := apitest.Operations(apitest.NewClaim(1), `{"claim":{"scope":"s"}}`)
	wantOperations(t, apitest.Call(t, s, "POST", "/v1/batch", body, apitest.AsTenant(key)), "storage_full missing_field")
}
