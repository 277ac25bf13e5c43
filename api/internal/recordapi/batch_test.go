package recordapi_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/recordapi"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestOperationIsAnsweredAndCountedAsAlone(t *testing.T) {
	t.Parallel()
	other := `"scope":"s","key":"k","token":"` + codec.TokenText(fsm.Token{2}) + `"`
	deep := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	random := regexp.MustCompile(`"[0-9a-f]{32}"`)
	for kind, bodies := range [][]string{
		codec.KindClaim: {
			`{"scope":"s","key":"new","lockMs":0}`, `{"scope":"s","key":"k"}`, `{"scope":"s","key":"k","owner":"a"}`, `{"scope":"s","key":"done"}`,
			`{"scope":"s"}`, `{"key":"k"}`, `{"scope":"s","key":7.5}`, `{"scope":"s","key":"k","onwer":"a"}`, `{"scope":"s","key":"\ud800"}`, `[]`,
		},
		codec.KindSave: {
			`{` + apitest.HeldName + `,"body":{"a": [1.0]},"status":201}`, `{` + other + `,"body":1}`, `{` + apitest.HeldName + `,"ifState":"lapsed","body":1}`,
			`{` + strings.Replace(other, `"k"`, `"done"`, 1) + `,"body":2}`, `{` + apitest.HeldName + `,"body":{"a":1,"a":2}}`,
			`{` + apitest.HeldName + `,"body":"` + "\xff" + `"}`, `{` + apitest.HeldName + `,"body":` + deep(63) + `}`, `{` + apitest.HeldName + `,"body":` + deep(64) + `}`,
			`{` + apitest.HeldName + `,"body":"\ud83c","headers":{"a":"\ud83c"}}`, `{"scope":"s","key":"\ud83c","body":"\ud83c"}`,
			`{` + apitest.HeldName + `,"body":"` + strings.Repeat("x", api.DefaultMaxRecordBodyBytes) + `"}`,
		},
		codec.KindRenew:   {`{` + apitest.HeldName + `,"lockMs":5000}`, `{` + other + `}`, `{` + apitest.HeldName + `,"lockMs":5}`, `{"scope":"s","key":"k"}`},
		codec.KindRelease: {`{` + apitest.HeldName + `}`, `{` + other + `}`, `{"scope":"s","token":"x"}`},
	} {
		method, path := recordapi.PartRoute(kind)
		for _, body := range bodies {
			var responses [2]string
			var servers [2]*apitest.Server
			for i := range 2 {
				n, key := fakenode.New(t, "n1")
				apitest.HoldLock(n)
				n.Apply(fsm.Complete{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "done"}, Status: 200, Headers: []byte("{}"), Body: []byte("1"), TTLMs: 9_000})
				s := apitest.NewServer(t, n, nil)
				servers[i] = s
				if i == 0 {
					responses[i] = apitest.Call(t, s, method, path, body, apitest.AsTenant(key)).Body.String()
					continue
				}
				before := n.Index
				results, codes := apitest.SendBatch(t, s, key, `{"`+[]string{"claim", "save", "renew", "release"}[kind]+`":`+body+`}`, `{"release":{`+
					strings.Replace(apitest.HeldName, `"k"`, `"free"`, 1)+`}}`)
				if responses[i] = string(results[0]); !strings.HasSuffix(codes, " ok") || n.Index != before+1 {
					t.Errorf("%.90s: %s in %d entries", body, codes, n.Index-before)
				}
			}
			alone, batched := random.ReplaceAllString(responses[0], "R"), random.ReplaceAllString(responses[1], "R")
			if strings.TrimSpace(alone) != batched {
				t.Errorf("%.90s\nalone:   %s\nbatched: %s", body, alone, batched)
			}
			outcomes := []string{"granted", "cached", "in_progress", "stored", "renewed", codec.ProblemCode([]byte(responses[0]))}
			for _, outcome := range outcomes {
				count := func(i int) float64 {
					return apitest.Counted(t, servers[i], "syllecta_http_requests_total", path, method, outcome)
				}
				if count(0) != count(1) {
					t.Errorf("%.90s: %s counts %g alone and %g in a batch", body, outcome, count(0), count(1))
				}
			}
		}
	}
}

func TestShapeOfABatch(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for body, want := range map[string]*problem.Kind{
		`{}`: problem.MissingField, apitest.Operations(): problem.InvalidField, `{"operations":[{"claim":{]}`: problem.InvalidJSON,
		apitest.Operations(slices.Repeat([]string{apitest.NewClaim(0)}, codec.MaxBatch+1)...): problem.InvalidField,
		`{"operations":[` + apitest.NewClaim(0) + `],"operations":[]}`:                        problem.InvalidJSON,
		`{"operations":[` + apitest.NewClaim(0) + `],"dryRun":true}`:                          problem.UnknownField,
		apitest.Operations(apitest.NewClaim(0), `"`+strings.Repeat("x", (1<<20))+`"`):         problem.BodyTooLarge,
	} {
		apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/batch", body, apitest.AsTenant(key)), want)
	}
	_, codes := apitest.SendBatch(t, s, key, `7`, `{}`, `{"delete":{}}`, `{"claim":`+apitest.ClaimOf(0)+`,"renew":{}}`, `{"save":{"scope":"s","key":"k","body":1}}`)
	if want := strings.Repeat("invalid_field ", 4) + "missing_field"; codes != want || len(n.Proposed()) != 0 {
		t.Errorf("%s after %d proposals, want %s", codes, len(n.Proposed()), want)
	}
}

func TestLimitsOfABatch(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	apitest.HoldLock(n)
	s := apitest.NewServer(t, n, func(c *api.Config) { c.RequestsPerAddress = 3 })
	s.Records.LimitTo(1)
	ops := []string{apitest.NewClaim(0), apitest.NewClaim(1), apitest.NewClaim(2), `{"renew":{` + apitest.HeldName + `}}`}
	_, codes := apitest.SendBatch(t, s, key, ops...)
	assert.Equal(t, "codes of the first batch", codes, "ok ok rate_limited ok")
	_, codes = apitest.SendBatch(t, s, key, ops...) // the address has two tokens left
	assert.Equal(t, "codes of the second batch", codes, "ok ok rate_limited rate_limited")
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/batch", apitest.Operations(ops...), apitest.AsTenant(key)), problem.RateLimited)
}

func TestFullNodeServesTheRestOfABatch(t *testing.T) {
	t.Parallel()
	for refusals, want := range map[int]string{1: "ok ok storage_full", 2: "ok storage_full storage_full"} {
		n, key := fakenode.New(t, "n1")
		apitest.HoldLock(n)
		n.Failure = slices.Repeat([]error{cluster.ErrMemoryFull}, refusals)
		_, codes := apitest.SendBatch(t, apitest.NewServer(t, n, nil), key, `{"renew":{`+apitest.HeldName+`}}`, `{"save":`+apitest.HeldResult+`}`, apitest.NewClaim(0))
		if codes != want {
			t.Errorf("after %d refusals: %s, want %s", refusals, codes, want)
		}
	}
}

// TestRepeatedBatchStaysInDoubt: the renewal has succeeded the first time, so its refusal is not certain.
func TestRepeatedBatchStaysInDoubt(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	apitest.HoldLock(p.Leader)
	p.LoseNextResponse(t)
	results, codes := apitest.SendBatch(t, p.FollowerAPI, p.Key, `{"renew":{`+apitest.HeldName+`}}`, `{"save":`+apitest.HeldResult+`}`, apitest.NewClaim(0))
	assert.Equal(t, "codes", codes, "outcome_unknown ok ok")
	assert.Equal(t, "proposed calls", len(p.Leader.Proposed()), 6)
	assert.Contains(t, "result of the claim", string(results[2]), `"locked":true`)
}
