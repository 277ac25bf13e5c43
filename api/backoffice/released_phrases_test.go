package backoffice_test

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// During a rolling upgrade, the Backoffice of 0.10.0 shows the responses of a newer leader, and it parses their prose. The
// tests in this file repeat its phrases as literals, so that rewording a constant cannot go unnoticed.

func decoded[T any](t *testing.T, w *httptest.ResponseRecorder) (document T) {
	t.Helper()
	if err := json.Unmarshal(w.Body.Bytes(), &document); err != nil {
		t.Fatalf("%v: %s", err, w.Body)
	}
	return document
}

func TestReleasedPhraseOfAnExpiredKey(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	key := n.AddKey("key_e", fsm.ScopeUsageRead, n.NowMs+time.Hour.Milliseconds())
	n.Advance(2 * time.Hour)

	got := decoded[types.Problem](t, apitest.Call(t, s, "GET", "/v1/whoami", "", apitest.AsTenant(key))).Detail
	if want := "expired on 2026-11-20 13:00 UTC;"; !strings.Contains(got, want) {
		t.Errorf("got the detail %q, want it to contain %q", got, want)
	}
}

func TestReleasedPhrasesOfWarnings(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	n.AddKey("key_e", fsm.ScopeUsageRead, n.NowMs+49*time.Hour.Milliseconds())
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"k","lockMs":1000}`, apitest.AsTenant(key))
	n.Advance(time.Minute)

	texts := map[string]string{}
	for _, w := range decoded[types.WarningList](t, apitest.Call(t, s, "GET", "/v1/warnings", "", apitest.AsTenant(key))).Warnings {
		texts[w.Code] = w.Text
	}
	if got, want := texts["key_expires"], " expires in 2 days"; !strings.Contains(got, want) {
		t.Errorf("got the warning %q, want it to contain %q", got, want)
	}
	if got, want := texts["locks_lapsed"], "1 lock "; !strings.HasPrefix(got, want) {
		t.Errorf("got the warning %q, want it to begin with %q", got, want)
	}
}

func TestErrorOfAPlanNamesOnlyItsField(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	fields := []string{
		"monthlyClaims", "requestsPerSecond", "monthlyEvents", "maxTtlSeconds", "maxBodyBytes", "maxStoredBytes",
		"maxEvents", "maxEventBytes", "eventRetentionDays", "payloadRetentionDays",
	}
	for _, field := range fields {
		w := apitest.Call(t, s, "PUT", "/v1/admin/plans/gold", `{"`+field+`":9007199254740992}`, apitest.AsAdmin)
		detail := decoded[types.Problem](t, w).Detail
		if !strings.HasPrefix(detail, field+" ") {
			t.Errorf("got the detail %q, want it to begin with %s", detail, field)
		}
		for _, other := range fields {
			if other != field && strings.Contains(detail, other) {
				t.Errorf("got the detail %q for %s, want it not to contain %s", detail, field, other)
			}
		}
	}
}
