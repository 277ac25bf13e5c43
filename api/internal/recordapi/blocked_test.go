package recordapi_test

import (
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
)

func TestOnlyRefusalsByALapsedLockCountAsBlocked(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const first, other = `{"scope":"s","key":"k","fingerprint":"a"}`, `{"scope":"s","key":"k","fingerprint":"b"}`
	claim := func(body string) { apitest.Call(t, s, "POST", "/v1/record", body, apitest.AsTenant(key)) }
	wantBlocked := func(after string, want float64) {
		t.Helper()
		if got := apitest.Counted(t, s, "syllecta_blocked_claims_total"); got != want {
			t.Errorf("after %s, the counter is %v, want %v", after, got, want)
		}
	}

	claim(first)
	claim(other)
	wantBlocked("a refusal by a live lock", 0)

	n.Advance(time.Minute)
	claim(first)
	wantBlocked("a takeover", 0)

	n.Advance(time.Minute)
	claim(other)
	wantBlocked("a refusal by a lapsed lock", 1)
	apitest.SendBatch(t, s, key, `{"claim":`+other+`}`)
	wantBlocked("such a refusal in a batch", 2)

	apitest.Call(t, s, "PUT", "/v1/record", `{"scope":"s","key":"k","body":1}`, apitest.AsTenant(key))
	claim(other)
	wantBlocked("a refusal by a completed record", 2)
}
