package recordapi_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

func TestTakeoverTellsOfEarlierAttempts(t *testing.T) {
	t.Parallel()
	// Each holder has the lock for a minute. The third renews with newAttempt.
	for level, want := range map[uint32][]string{
		1:          {"- ", "- ", "- ", "- "},
		fsm.Level5: {"- ", "1 ", "2 ", "3 "},
		fsm.Level6: {"- ", "1 2026-11-20T12:00:00.000Z", "2 2026-11-20T12:00:00.000Z", "3 2026-11-20T12:02:00.000Z"},
	} {
		for _, batched := range []bool{false, true} {
			n, key := fakenode.New(t, "n1")
			n.Apply(fsm.RaiseFeatureLevel{Level: level, Version: "v"})
			s := apitest.NewServer(t, n, nil)
			send := func(kind, path, fields string) (r types.ClaimResult) {
				t.Helper()
				body := []byte(`{"scope":"s","key":"k",` + fields + `}`)
				if batched {
					results, _ := apitest.SendBatch(t, s, key, fmt.Sprintf(`{%q:%s}`, kind, body))
					body = results[0]
				} else {
					body = apitest.Call(t, s, "POST", path, string(body), apitest.AsTenant(key)).Body.Bytes()
				}
				if err := json.Unmarshal(body, &r); err != nil || r.LeaseMs != 60_000 {
					t.Fatalf("level %d: the %s got %s", level, kind, body)
				}
				return r
			}
			for holder := range want {
				var grant types.ClaimResult
				for repetition := range 2 {
					grant = send("claim", "/v1/record", fmt.Sprintf(`"owner":"%d"`, holder))
					count := "-"
					if grant.Takeovers != nil {
						count = fmt.Sprint(*grant.Takeovers)
					}
					if got := count + " " + grant.EarlierAttemptAt.String(); got != want[holder] {
						t.Errorf("level %d, batched %v, holder %d, repetition %d: %q, want %q", level, batched, holder, repetition, got, want[holder])
					}
				}
				send("renew", "/v1/record/renew", fmt.Sprintf(`"token":%q,"newAttempt":%v`, grant.Token, holder == 2))
				n.Advance(time.Minute)
			}
			for _, c := range n.Proposed() {
				if fsm.RequiredLevel(c.Command) > level {
					t.Errorf("level %d: older nodes cannot apply %+v", level, c.Command)
				}
			}
		}
	}
}

func TestADeclineNeedsLevel7(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]string{fsm.Level6: "<nil> <nil>", fsm.Level7: "false true"} {
		n, key := fakenode.New(t, "n1")
		n.Apply(fsm.RaiseFeatureLevel{Level: level, Version: "v"})
		s := apitest.NewServer(t, n, nil)
		send := func(kind, fields string) (r map[string]any) {
			results, _ := apitest.SendBatch(t, s, key, fmt.Sprintf(`{%q:{"scope":"s","key":"k",%s}}`, kind, fields))
			if err := json.Unmarshal(results[0], &r); err != nil || r["leaseMs"] == nil {
				t.Fatalf("level %d: the %s got %s", level, kind, results[0])
			}
			return r
		}
		first := send("claim", `"fingerprint":"f"`)
		send("renew", fmt.Sprintf(`"token":%q,"declined":true`, first["token"]))
		n.Advance(time.Minute)
		if got := fmt.Sprint(first["earlierDeclined"], send("claim", `"fingerprint":"f"`)["earlierDeclined"]); got != want {
			t.Errorf("level %d: the grants have %s, want %s", level, got, want)
		}
		for _, c := range n.Proposed() {
			if fsm.RequiredLevel(c.Command) > level {
				t.Errorf("level %d: older nodes cannot apply %+v", level, c.Command)
			}
		}
	}
}
