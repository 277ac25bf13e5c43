package recordapi_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// oneKey sends requests about one key, either each by itself or each as a batch.
type oneKey struct {
	t       *testing.T
	node    *fakenode.Node
	server  *apitest.Server
	apiKey  string
	batched bool
}

func newOneKey(t *testing.T, level uint32, batched bool) *oneKey {
	n, key := fakenode.NewAtLevel(t, "n1", level)
	return &oneKey{t, n, apitest.NewServer(t, n, nil), key, batched}
}

func (k *oneKey) send(kind, method, path, fields string) string {
	k.t.Helper()
	body := `{"scope":"s","key":"k",` + fields + `}`
	if k.batched && kind != "" {
		results, _ := apitest.SendBatch(k.t, k.server, k.apiKey, fmt.Sprintf(`{%q:%s}`, kind, body))
		return string(results[0])
	}
	return apitest.Call(k.t, k.server, method, path, body, apitest.AsTenant(k.apiKey)).Body.String()
}

func (k *oneKey) claim(fields string) string { return k.send("claim", "POST", "/v1/record", fields) }

func (k *oneKey) release(fields string) string {
	return k.send("release", "POST", "/v1/record/release", fields)
}

func (k *oneKey) renew(fields string) string {
	return k.send("renew", "POST", "/v1/record/renew", fields)
}

// block lets a protected lock of the owner "a" lapse, and returns its token as a field.
func (k *oneKey) block() (token string) {
	k.t.Helper()
	var grant types.ClaimResult
	assert.Must(k.t, json.Unmarshal([]byte(k.claim(`"owner":"a","fingerprint":"f","atMostOnce":true`)), &grant))
	if !grant.Locked || !grant.AtMostOnce {
		k.t.Fatalf("the first claim got %+v", grant)
	}
	k.node.Advance(time.Minute)
	return fmt.Sprintf(`"token":%q`, grant.Token)
}

const (
	isBlocked = `"code":"key_blocked"`
	isFree    = `"takeover":false`
)

func TestWhatAClaimGetsAfterABlock(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		first  func(k *oneKey, token string) string
		gets   string
		plainB string // what a plain claim of another owner gets afterwards
	}{
		{"a plain claim", func(k *oneKey, _ string) string { return k.claim(`"owner":"c"`) }, isBlocked, isBlocked},
		{"the holder's claim", func(k *oneKey, _ string) string { return k.claim(`"owner":"a","atMostOnce":true`) }, isBlocked, isBlocked},
		{"fields that are false", func(k *oneKey, _ string) string { return k.claim(`"atMostOnce":false,"reconcile":null`) }, isBlocked, isBlocked},
		{"a field that is no boolean", func(k *oneKey, _ string) string { return k.claim(`"reconcile":"no"`) }, `"code":"invalid_field"`, isBlocked},
		{"a reconciler", func(k *oneKey, _ string) string { return k.claim(`"reconcile":true`) }, `"takeover":true`, `"locked":false`},
		{"another request", func(k *oneKey, _ string) string { return k.claim(`"reconcile":true,"fingerprint":"g"`) },
			`"code":"fingerprint_mismatch"`, isBlocked},
		{"a late save", func(k *oneKey, token string) string { return k.send("save", "PUT", "/v1/record", token+`,"body":1`) },
			`"ok":true`, `"cached":true`},
		{"an operator's save", func(k *oneKey, _ string) string {
			return k.send("", "PUT", "/v1/record", `"body":1,"ifState":"lapsed"`)
		},
			`"ok":true`, `"cached":true`},
		{"a deletion", func(k *oneKey, _ string) string { return k.send("", "DELETE", "/v1/record", `"ifState":"lapsed"`) },
			`"existed":true`, isFree},
		{"a renewal", func(k *oneKey, token string) string { return k.renew(token) }, `"ok":true`, `"locked":false`},
		{"a renewal by owner", func(k *oneKey, _ string) string { return k.renew(`"owner":"a"`) }, `"code":"missing_field"`, isBlocked},
		{"a release", func(k *oneKey, token string) string { return k.release(token) }, `"ok":true`, isFree},
		{"a release by owner", func(k *oneKey, _ string) string { return k.release(`"owner":"a","token":null`) }, `"ok":true`, isFree},
		{"a release by another owner", func(k *oneKey, _ string) string { return k.release(`"owner":"c"`) }, `"ok":true`, isBlocked},
		{"a release by nobody", func(k *oneKey, _ string) string { return k.release(`"owner":null`) }, `"code":"missing_field"`, isBlocked},
		{"the token and another owner", func(k *oneKey, token string) string { return k.release(token + `,"owner":"c"`) }, `"ok":true`, isFree},
		{"the owner and another token", func(k *oneKey, _ string) string {
			return k.release(`"owner":"a","token":"0123456789abcdef0123456789abcdef"`)
		}, `"code":"lock_lost"`, isBlocked},
		{"a takeover that is withdrawn", func(k *oneKey, _ string) string {
			k.claim(`"owner":"c","reconcile":true`)
			return k.release(`"owner":"c"`)
		}, `"ok":true`, isBlocked},
	} {
		for _, batched := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, ", batched ", batched), func(t *testing.T) {
				k := newOneKey(t, fsm.FeatureLevel, batched)
				assert.Contains(t, "its response", c.first(k, k.block()), c.gets)
				assert.Contains(t, "the next claim", k.claim(`"owner":"b"`), c.plainB)
			})
		}
	}
}

// A caller must not take the refusal for a lock that will soon be free, or for a limit that will pass.
func TestBlockedClaimIsFinalAndFree(t *testing.T) {
	t.Parallel()
	k := newOneKey(t, fsm.FeatureLevel, false)
	k.block()
	k.server.Records.LimitTo(1)
	const claims = 5
	for range claims {
		w := apitest.Call(t, k.server, "POST", "/v1/record", `{"scope":"s","key":"k"}`, apitest.AsTenant(k.apiKey))
		assert.Equal(t, "the status", w.Code, 422)
		assert.Equal(t, "Retry-After", w.Header().Get("Retry-After"), "")
		assert.Lacks(t, "the problem", apitest.WantProblem(t, w, problem.KeyBlocked), `"locked"`, "retryAfterMs")
	}
	assert.Equal(t, "the metric", apitest.Counted(t, k.server, "syllecta_blocked_claims_total"), claims)
	k.node.Advance(10 * time.Second)
	var facts cluster.APIFacts
	k.server.Records.AddFacts(&facts)
	assert.Equal(t, "the claims that cause the warning", facts.BlockedClaims, claims)

	_, codes := apitest.SendBatch(t, k.server, k.apiKey, apitest.NewClaim(1), `{"claim":{"scope":"s","key":"k"}}`, apitest.NewClaim(2))
	assert.Equal(t, "the results of a batch", codes, "ok key_blocked ok")
	both := apitest.Call(t, k.server, "POST", "/v1/records", `{"records":[{"scope":"s","key":"k"},`+apitest.ClaimOf(1)+`]}`, apitest.AsTenant(k.apiKey))
	assert.Contains(t, "the results of /v1/records", both.Body.String(), isBlocked, `"locked":false`)
}

func TestRedisLockFindsABlockedKeyHeld(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	session, acquire := apitest.LockSession(t, s, key), apitest.LockOp(recordapi.LockAcquire, "k")
	apitest.WantLocks(t, session, "done", acquire)
	protected := n.Proposed()[0].Command.(fsm.Claim)
	n.Apply(fsm.Delete{ID: protected.ID})
	protected.AtMostOnce, protected.TTLMs = true, 86_400_000
	n.Apply(protected)
	n.Advance(time.Hour)
	apitest.WantLocks(t, session, "held", acquire)
}

// Level 11 stands for any level that is too low for some operations on records.
func TestOperationOfALaterLevelFailsAlone(t *testing.T) {
	t.Parallel()
	const pending = `"code":"upgrade_pending"`
	k := newOneKey(t, fsm.Level11, false)
	assert.Contains(t, "a claim with atMostOnce", k.claim(`"atMostOnce":true`), pending, `"status":409`, "feature level 17")
	assert.Contains(t, "a claim with reconcile", k.claim(`"reconcile":true`), pending)
	assert.Contains(t, "a release by owner", k.release(`"owner":"a"`), pending)

	_, codes := apitest.SendBatch(t, k.server, k.apiKey,
		`{"claim":{"scope":"s","key":"k","atMostOnce":true}}`, apitest.NewClaim(1), `{"release":{"scope":"s","key":"1","owner":"a"}}`)
	assert.Equal(t, "the results of a batch", codes, "upgrade_pending ok upgrade_pending")
	assert.Contains(t, "a plain claim", k.claim(`"atMostOnce":false`), isFree)
}

// A follower may not have applied the entry that has raised the level.
func TestFollowerLeavesTheLevelToTheLeader(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	behind, _ := fakenode.NewAtLevel(t, "n2", fsm.Level11)
	p.Follower.Machine = behind.Machine
	const claim = `{"scope":"s","key":"k","atMostOnce":true}`
	w := apitest.Call(t, p.FollowerAPI, "POST", "/v1/batch", apitest.Operations(`{"claim":`+claim+`}`), apitest.AsTenant(p.Key))
	assert.Contains(t, "the response", w.Body.String(), `"atMostOnce":true`)
}
