package recordapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// lapsedLocks leaves a lapsed lock for each key, and returns the body of a request that releases them.
func lapsedLocks(t *testing.T, n *fakenode.Node, keys ...string) string {
	t.Helper()
	in := types.LapsedLocks{Scope: "s"}
	for _, key := range keys {
		id := fsm.RecordID{Tenant: 1, Scope: "s", Key: key}
		held := n.Apply(fsm.Claim{ID: id, Owner: "r:1", LeaseMs: fsm.MinLeaseMs, TTLMs: 60_000, AtMostOnce: true})[0]
		in.Locks = append(in.Locks, types.ListedLock{Key: key, Fence: int64(held.Fence), LeaseEndsAt: types.TimeOf(held.LeaseEndMs).String()})
	}
	n.Advance(time.Second)
	body, err := json.Marshal(in)
	assert.Must(t, err)
	return string(body)
}

func TestReleaseTheLongestKeys(t *testing.T) {
	t.Parallel()
	n, apiKey := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	var keys []string
	for i := range fsm.MaxLocksPerRelease {
		keys = append(keys, fmt.Sprintf("%03d%s", i, strings.Repeat(`"`, fsm.MaxKeyBytes-3)))
	}
	w := apitest.Call(t, s, "POST", "/v1/releases", lapsedLocks(t, n, keys...), apitest.AsTenant(apiKey))
	apitest.WantBody(t, w, 200, `{"ok":true,"released":1000}`)
}

// An outage can take hundreds of requests to clean up. They must leave the tenant able to change its API keys.
func TestManyReleasesMeetNoLimit(t *testing.T) {
	t.Parallel()
	n, apiKey := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for i := range 1_000 {
		w := apitest.Call(t, s, "POST", "/v1/releases", lapsedLocks(t, n, fmt.Sprint(i)), apitest.AsTenant(apiKey))
		apitest.MustHaveStatus(t, fmt.Sprint("release ", i), w, 200)
	}
	apitest.CheckStatus(t, "a new API key", apitest.Call(t, s, "POST", "/v1/keys", "{}", apitest.AsTenant(apiKey)), 201)
}

func TestInvalidReleases(t *testing.T) {
	t.Parallel()
	n, apiKey := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const lock = `{"key":"k","fence":1,"leaseEndsAt":"2026-11-29T12:00:00Z"}`
	for _, c := range []struct {
		locks  string
		kind   *problem.Kind
		detail string
	}{
		{`null`, problem.MissingField, "locks is missing"},
		{lock, problem.InvalidField, "locks is not an array"},
		{`[null]`, problem.InvalidField, "locks[0] is not an object"},
		{`[` + lock + `,{"key":"k","fence":1}]`, problem.MissingField, "locks[1].leaseEndsAt is missing"},
		{`[{"key":"k","fence":1,"leaseEndsAt":"soon"}]`, problem.InvalidField, "locks[0].leaseEndsAt is not a valid time"},
		{`[` + strings.Repeat(lock+",", fsm.MaxLocksPerRelease) + lock + `]`, problem.InvalidField, "locks has more than 1000 elements"},
	} {
		w := apitest.Call(t, s, "POST", "/v1/releases", `{"scope":"s","locks":`+c.locks+`}`, apitest.AsTenant(apiKey))
		assert.Contains(t, "problem", apitest.WantProblem(t, w, c.kind), c.detail)
	}
	assert.Equal(t, "proposed commands", len(n.Proposed()), 0)
}
