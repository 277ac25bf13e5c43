package pipeline_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

const inBase64 = `{"syllecta-body":"base64"}`

func base64Body(size int) string {
	return `"` + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{0xff}, size)) + `"`
}

func TestBase64CountsWithItsDecodedSize(t *testing.T) {
	t.Parallel()
	const most = (fsm.MaxBodyBytes - len(`""`)) / 4 * 3
	for _, c := range []struct {
		name          string
		node, plan    int
		headers, body string
		saved         bool
	}{
		{"the node's limit", 0, 0, inBase64, base64Body(api.DefaultMaxRecordBodyBytes), true},
		{"a byte more", 0, 0, inBase64, base64Body(api.DefaultMaxRecordBodyBytes + 1), false},
		{"a plan's limit", 0, 30, inBase64, base64Body(30), true},
		{"a byte more than the plan allows", 0, 30, inBase64, base64Body(31), false},
		{"the longest JSON", fsm.MaxBodyBytes, 0, inBase64, base64Body(most), true},
		{"beyond the longest JSON", fsm.MaxBodyBytes, 0, inBase64, base64Body(most + 1), false},
		{"without headers", 0, 30, `null`, base64Body(30), false},
		{"declared as text", 0, 30, `{"syllecta-body":"text"}`, base64Body(30), false},
		{"declared in a list", 0, 30, `{"syllecta-body":["base64"]}`, base64Body(30), false},
		{"no string", 0, 30, inBase64, strings.Repeat("1", 34), false},
		{"no base64", 0, 30, inBase64, `"` + strings.Repeat("!", 32) + `"`, false},
		{"escapes", 0, 30, inBase64, `"` + strings.Repeat(`\/`, 16) + `"`, false},
		{"padding inside", 0, 30, inBase64, `"` + strings.Repeat("AA==", 30) + `"`, false},
		{"no base64, but small", 0, 30, inBase64, `{"a":1}`, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			n, key := fakenode.New(t, "n1")
			s := apitest.NewServer(t, n, func(cfg *api.Config) { cfg.MaxRecordBodyBytes = c.node })
			n.SetPlan(fsm.Plan{Name: "gold", MaxBodyBytes: int64(c.plan)})
			w := apitest.CallWithUnknown(t, s, "PUT", "/v1/record", fmt.Sprintf(`{"scope":"s","key":"put","body":%s,"headers":%s}`, c.body, c.headers), apitest.AsTenant(key))
			want := "ok"
			if !c.saved {
				want = problem.BodyTooLarge.Code
				apitest.WantProblem(t, w, problem.BodyTooLarge)
			} else if got := apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"put"}`, apitest.AsTenant(key)); !strings.Contains(got.Body.String(), c.body) {
				t.Errorf("the save got %s, and the replay %.200s", w.Body, got.Body)
			}
			if c.node == fsm.MaxBodyBytes {
				return // a whole batch has at most that size
			}
			n.Apply(fsm.Claim{ID: fsm.RecordID{Tenant: 1, Scope: "s", Key: "k"}, Owner: "o", Token: apitest.HeldToken, TTLMs: 60_000})
			if _, got := apitest.SendBatch(t, s, key, fmt.Sprintf(`{"save":{%s,"headers":%s,"body":%s}}`, apitest.HeldName, c.headers, c.body)); got != want {
				t.Errorf("in a batch: %s, want %s", got, want)
			}
		})
	}
}

func TestFollowerForwardsTheLargestBase64(t *testing.T) {
	t.Parallel()
	p := apitest.NewPair(t, api.FollowersForward)
	body := `{"scope":"s","key":"k","headers":` + inBase64 + `,"body":` + base64Body(api.DefaultMaxRecordBodyBytes) + `}`
	if w := apitest.Call(t, p.FollowerAPI, "PUT", "/v1/record", body, apitest.AsTenant(p.Key)); w.Code != 200 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
