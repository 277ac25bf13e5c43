package recordapi_test

import (
	"cmp"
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

// grant claims the lock with fields that protect it, and returns its token as a field.
func (k *oneKey) grant(fields string) (token string) {
	k.t.Helper()
	var grant types.ClaimResult
	assert.Must(k.t, json.Unmarshal([]byte(k.claim(fields)), &grant))
	if !grant.Locked || !grant.AtMostOnce {
		k.t.Fatalf("the claim got %+v", grant)
	}
	return fmt.Sprintf(`"token":%q`, grant.Token)
}

// block lets a protected lock of the owner "a" lapse, and returns its token as a field.
func (k *oneKey) block() (token string) {
	k.t.Helper()
	token = k.grant(`"owner":"a","fingerprint":"f","atMostOnce":true`)
	k.node.Advance(time.Minute)
	return token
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
		{"a release by an empty owner", func(k *oneKey, _ string) string { return k.release(`"owner":""`) }, `"status":400`, isBlocked},
		{"a release by nobody", func(k *oneKey, _ string) string { return k.release(`"owner":null`) }, `"code":"missing_field"`, isBlocked},
		{"the token and another owner", func(k *oneKey, token string) string { return k.release(token + `,"owner":"c"`) }, `"ok":true`, isFree},
		{"the token and an empty owner", func(k *oneKey, token string) string { return k.release(`"owner":"",` + token) }, `"ok":true`, isFree},
		{"the token and an invalid owner", func(k *oneKey, token string) string { return k.release(`"owner":"a\n",` + token) },
			`"ok":true`, isFree},
		{"a renewal with an empty owner", func(k *oneKey, token string) string { return k.renew(token + `,"owner":""`) },
			`"ok":true`, `"locked":false`},
		{"an invalid owner alone", func(k *oneKey, _ string) string { return k.release(`"owner":"a\n"`) }, `"code":"invalid_field"`, isBlocked},
		{"a takeover that is released", func(k *oneKey, _ string) string { return k.release(k.grant(`"reconcile":true`)) }, `"ok":true`, isBlocked},
		{"a takeover that is released after a new attempt", func(k *oneKey, _ string) string {
			token := k.grant(`"reconcile":true`)
			k.renew(token + `,"newAttempt":true`)
			return k.release(token)
		}, `"ok":true`, isFree},
		{"a deletion during a takeover", func(k *oneKey, _ string) string {
			k.grant(`"reconcile":true`)
			return k.send("", "DELETE", "/v1/record", `"ifState":null`)
		}, `delete it with ifState=locked`, `"locked":false`},
		{"a deletion of a live lock", func(k *oneKey, _ string) string {
			k.grant(`"reconcile":true`)
			return k.send("", "DELETE", "/v1/record", `"ifState":"locked"`)
		}, `"existed":true`, isFree},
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

func TestHowLongALockBlocksItsKey(t *testing.T) {
	t.Parallel()
	const day, middlewares = 24 * time.Hour, `"key":"0123456789abcdef0123456789abcdef:k","fingerprint":"f"`
	for _, c := range []struct {
		name                        string
		claim                       string
		level                       uint32
		defaultTTL, maxTTL, planTTL time.Duration // 0 is the default
		lock, result                time.Duration
	}{
		{name: "atMostOnce", claim: `"key":"k","atMostOnce":true`, lock: 30 * day, result: day},
		{name: "reconcile", claim: `"key":"k","reconcile":true`, lock: 30 * day, result: day},
		{name: "unprotected", claim: `"key":"k"`, lock: day, result: day},
		{name: "its own TTL", claim: `"key":"k","atMostOnce":true,"ttlSeconds":3600`, lock: time.Hour, result: time.Hour},
		{name: "the middleware's", claim: middlewares + `,"atMostOnce":true`, lock: day, result: day},
		{name: "a longer default", claim: `"key":"k","atMostOnce":true`, defaultTTL: 40 * day, maxTTL: 90 * day, lock: 40 * day, result: 40 * day},
		{name: "a higher limit", claim: `"key":"k","atMostOnce":true`, maxTTL: 90 * day, lock: 30 * day, result: day},
		{name: "the node's limit", claim: `"key":"k","atMostOnce":true`, maxTTL: 7 * day, lock: 7 * day, result: day},
		{name: "the plan's limit", claim: `"key":"k","atMostOnce":true`, planTTL: 2 * day, lock: 2 * day, result: day},
		{name: "at level 17", claim: `"key":"k","atMostOnce":true`, level: fsm.Level17, lock: day, result: day},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, key := fakenode.NewAtLevel(t, "n1", cmp.Or(c.level, fsm.FeatureLevel))
			s := apitest.NewServer(t, n, func(cfg *api.Config) { cfg.DefaultTTL, cfg.MaxRecordTTL = c.defaultTTL, c.maxTTL })
			n.SetPlan(fsm.Plan{Name: "gold", MaxTTLMs: c.planTTL.Milliseconds()})
			claim := types.Claim{Scope: "s"}
			assert.Must(t, json.Unmarshal([]byte("{"+c.claim+"}"), &claim))
			send := func(method, path, fields string, out any) {
				w := apitest.Call(t, s, method, path, `{"scope":"s",`+fields+`}`, apitest.AsTenant(key))
				apitest.MustHaveStatus(t, method+" "+path, w, 200)
				assert.Must(t, json.Unmarshal(w.Body.Bytes(), out))
			}
			expiresAtMs := func() int64 {
				view, _, err := n.Read(t.Context(), fsm.RecordID{Tenant: 1, Scope: "s", Key: claim.Key})
				assert.Must(t, err)
				return view.ExpiresAtMs
			}

			var grant types.ClaimResult
			grantedAtMs := n.NowMs
			send("POST", "/v1/record", c.claim, &grant)
			held := fmt.Sprintf(`"key":%q,"token":%q`, claim.Key, grant.Token)
			n.Advance(time.Second)
			send("POST", "/v1/record/renew", held, new(types.RenewedLock))
			assert.Equal(t, "the lock's expiry", expiresAtMs(), grantedAtMs+c.lock.Milliseconds())

			send("PUT", "/v1/record", held+`,"body":1`, new(types.Completed))
			assert.Equal(t, "the result's expiry", expiresAtMs(), n.NowMs+c.result.Milliseconds())
		})
	}
}
