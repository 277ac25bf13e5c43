package backoffice

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestRecordWords(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{
		recordPath("a", "b&c", ""):   "?key=b%26c&scope=a",
		recordPath("a", "b", "done"): "?ask=done&key=b&scope=a",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLockCountsInWords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		counts        lockCounts
		filtered      bool
		headline, tab string
	}{
		{lockCounts{known: true}, false, "No lapsed locks.", "0"},
		{lockCounts{known: true}, true, "No matching lapsed locks.", "0"},
		{lockCounts{known: true, lapsed: 1}, false, "1 lock lapsed without a result.", "0"},
		{lockCounts{known: true, blocked: 1, lapsed: 1}, true, "1 matching key is blocked.", "1"},
		{lockCounts{known: true, blocked: 1200, lapsed: 1231}, false, "1,200 keys are blocked. 31 other locks lapsed without a result.", "1,200"},
		{lockCounts{known: true, partial: true, blocked: 2, lapsed: 2}, false, "At least 2 keys are blocked.", "2+"},
		{lockCounts{known: true, partial: true}, false, "No lapsed locks found so far.", "0+"},
		{lockCounts{}, false, "Locks are counted from feature level 18 on.", ""},
	} {
		assert.Equal(t, "headline", c.counts.say(c.filtered), c.headline)
		assert.Equal(t, "count of the tab Blocked", c.counts.format(c.counts.blocked), c.tab)
	}
}

// TestOlderLeaderShowsNoBlockedKeys uses a leader that responds as 0.17.0 does: it ignores waitsFor and count.
func TestOlderLeaderShowsNoBlockedKeys(t *testing.T) {
	t.Parallel()
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"records":[{"scope":"orders","key":"harmless","state":"lapsed","fence":7}]}`)
	}))
	t.Cleanup(leader.Close)
	open := func(query string) *recordsPage {
		v := &visit{
			api:    assert.MustGet(client.New(client.WithServers(leader.URL), client.WithAdminToken("token"))).ForTenant("shop"),
			b:      &Backoffice{cfg: Config{Now: time.Now}},
			r:      httptest.NewRequest("GET", "/"+query, nil),
			Who:    &types.Whoami{},
			Tenant: &types.Tenant{Slug: "shop"},
			Zone:   time.UTC,
		}
		return assert.MustGet(records(t.Context(), v)).(*recordsPage)
	}

	blocked := open("?state=blocked")
	assert.Equal(t, "rows under Blocked", len(blocked.Rows), 0)
	assert.Equal(t, "count of Blocked", blocked.Tabs[0].Count, "")
	assert.Contains(t, "fault", blocked.Fault, "0.18.0")

	lapsed := open("")
	assert.MustEqual(t, "rows under Lapsed", len(lapsed.Rows), 1)
	assert.Equal(t, "state", lapsed.Rows[0].State.Word, "Lapsed")
}
