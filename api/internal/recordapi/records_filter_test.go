package recordapi_test

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// newChargedNode has a failed charge of 20 November. All others are of the 21st. "twice" and "again" were taken over from <w1>.
func newChargedNode(t *testing.T) *apitest.EventNode {
	n := apitest.NewEventNode(t)
	send := func(method, key, rest string) {
		t.Helper()
		body := fmt.Sprintf(`{"scope":"charges","key":%q,%s}`, key, rest)
		apitest.MustHaveStatus(t, method+" "+body, apitest.Call(t, n.Server, method, "/v1/record", body, apitest.AsTenant(n.Key)), 200)
	}
	send("PUT", "old", `"status":402`)
	n.Advance(13 * time.Hour)
	for _, key := range []string{"twice", "again", "lapsed"} {
		send("POST", key, `"owner":"<w1>","lockMs":1000`)
	}
	n.Advance(2 * time.Second)
	send("POST", "twice", `"owner":"w2"`)
	send("POST", "again", `"owner":"w2"`)
	send("PUT", "twice", `"body":{"amount":12,"email":"ada@example.com"}`)
	for _, status := range []int{399, 400, 402, 499, 500} {
		send("PUT", fmt.Sprint(status), fmt.Sprintf(`"status":%d`, status))
	}
	return n
}

func TestFilterRecords(t *testing.T) {
	t.Parallel()
	n := newChargedNode(t)
	for query, want := range map[string]string{
		"status=402":                             "402 old",
		"status=4XX&since=2026-11-21":            "400 402 499",
		"status=400%2B&since=2026-11-21&limit=1": "400 402 499 500",
		"status=399-400&state=completed":         "399 400",
		"until=2026-11-20":                       "old",
		"until=2026-11-21T01:00:09Z":             "lapsed old",
		"since=2026-11-21T01:00:09Z&prefix=a":    "again",
		"takenOver=true":                         "again twice",
		"takenOver=true&state=locked":            "again",
		"takenOver=true&key=lapsed":              "",
		"takenOver=true&key=twice":               "twice",
		"takenOver=true&status=4xx":              "",
	} {
		var keys []string
		for cursor, more := "", true; more; {
			var page types.LockList
			w := apitest.Call(t, n.Server, "GET", "/v1/records?scope=charges&"+query+cursor, "", apitest.AsTenant(n.Key))
			apitest.MustHaveStatus(t, query, w, 200)
			if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil {
				t.Fatalf("%s: decoding %s: %v", query, w.Body, err)
			}
			if page.Searched == nil {
				t.Fatalf("%s: got %s, want the field searched", query, w.Body)
			}
			for _, l := range page.Records {
				keys = append(keys, l.Key)
			}
			for _, r := range page.Completed {
				keys = append(keys, r.Key)
			}
			cursor, more = "&cursor="+page.Cursor, page.Cursor != ""
		}
		slices.Sort(keys)
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
	for _, query := range []string{"status=6xx", "status=99", "status=400+", "status=500-400", "status=failed", "status=402&state=lapsed",
		"since=2026-11-22&until=2026-11-20", "since=soon"} {
		apitest.CheckStatus(t, query, apitest.Call(t, n.Server, "GET", "/v1/records?"+query, "", apitest.AsTenant(n.Key)), 400)
	}
	const earlier = `"earlierHolder":{"owner":"<w1>","fence":10995116277`
	for target, want := range map[string]int{"s?takenOver=true": 2, "?scope=charges&key=twice": 1, "?scope=charges&key=again": 1, "?scope=charges&key=lapsed": 0} {
		body := apitest.Call(t, n.Server, "GET", "/v1/record"+target, "", apitest.AsTenant(n.Key)).Body.String()
		if got := strings.Count(body, earlier); got != want {
			t.Errorf("%s: earlier holders = %d, want %d; body: %s", target, got, want, body)
		}
	}
}

// TestFilteredListsAreBounded by the number of records that they leave out, and by their size.
func TestFilteredListsAreBounded(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for scope, c := range map[string]struct {
		records, bodyBytes int
		want               string
	}{"small": {130, 1, `"searched":128`}, "large": {4, 200 << 10, `"searched":3`}} {
		for i := range c.records {
			n.Apply(fsm.Complete{ID: fsm.RecordID{Tenant: 1, Scope: scope, Key: fmt.Sprint(i)}, Status: 200, Headers: []byte("{}"),
				Body: []byte(strings.Repeat("1", c.bodyBytes)), TTLMs: 60_000})
		}
		body := apitest.Call(t, s, "GET", "/v1/records?status=402&scope="+scope, "", apitest.AsTenant(key)).Body.String()
		assert.Contains(t, "list of the scope "+scope, body, c.want, `"completed":[],"cursor":`)
	}
}

func TestRecordsPageFilters(t *testing.T) {
	t.Parallel()
	n := newChargedNode(t)
	b := apitest.SignedIn(t, n.Server, n.Key)
	const page = apitest.DemoPage + "/records"
	first := b.Send("GET", page+"?scope=charges", nil)
	b.Want(first, 200, "1 lapsed</span>")
	for question, want := range map[string][]string{
		"Failed today":             {"4 found among 7 records.", ">402</a>", ">500</td>", `value="2026-11-21T00:00"`},
		"May have run twice today": {"2 found among 9 records.", "May have run twice</span> after <bdi>&lt;w1&gt;</bdi>"},
	} {
		link := regexp.MustCompile(`href="([^"]+)">` + question + `<`).FindStringSubmatch(first.Body.String())
		w := b.Send("GET", page+html.UnescapeString(link[1]), nil)
		if b.Want(w, 200, want...); strings.Contains(w.Body.String(), "ada@") || strings.Contains(w.Body.String(), `<main id="main" hx-get`) {
			t.Errorf("%s: the list shows a result, or polls: %s", question, w.Body)
		}
	}
	session := b.Cookie
	inBerlin := func(query string) *httptest.ResponseRecorder {
		b.Cookie = session + "; syllecta-zone=Europe/Berlin"
		return b.Send("GET", page+query, nil)
	}
	b.Want(inBerlin("?until=2026-11-20T14:00"), 200, "1 found", "Since (CET)")
	b.Want(inBerlin("?until=2026-11-20T12:30"), 200, "0 found")
	b.Want(b.Send("GET", page+"?state=lapsed&status=%3Cb%3E", nil), 200, "status must be", `value="&lt;b&gt;"`)
}

func TestRecordPage(t *testing.T) {
	t.Parallel()
	n := newChargedNode(t)
	b := apitest.SignedIn(t, n.Server, n.Key)
	const twice = apitest.DemoPage + "/record?key=twice&scope=charges"
	for query, want := range map[string]string{"key=twice": "/search?q=twice", "scope=charges": "/records?scope=charges"} {
		w := b.Send("GET", apitest.DemoPage+"/record?"+query, nil)
		assert.Equal(t, "redirect for only "+query, w.Header().Get("Location"), apitest.DemoPage+want)
	}
	for _, w := range []string{b.Send("GET", twice, nil).Body.String(), b.Send("GET", twice+"&ask=forget", nil, "Syllecta-Poll: main").Body.String()} {
		assert.Lacks(t, "page with a masked result", w, "ada@")
		assert.Contains(t, "page with a masked result", w, "&#34;amount&#34;:</i> 12", `unmasked=true">Show them`)
	}
	b.Want(b.Send("GET", twice+"&unmasked=true", nil), 200, "ada@example.com", "Mask them", "The previous holder was &lt;w1&gt; (fence 10995116277", "locked 01:00:07).")

	for _, key := range []string{"..", "a/b?c#d&e=f", "100% +", "<script>", "ключ "} {
		apitest.Call(t, n.Server, "PUT", "/v1/record", fmt.Sprintf(`{"scope":%q,"key":%q,"body":"<i>"}`, key, key), apitest.AsTenant(n.Key))
	}
	links := regexp.MustCompile(`class="open" href="([^"]+)"`).FindAllStringSubmatch(b.Send("GET", apitest.DemoPage+"/records?state=completed", nil).Body.String(), -1)
	if len(links) < 12 {
		t.Errorf("the list has %d links", len(links))
	}
	for _, link := range links {
		w := b.Send("GET", html.UnescapeString(link[1]), nil)
		b.Want(w, 200, "Completed", "<dt>Expires</dt>")
		assert.Lacks(t, "page "+link[1], w.Body.String(), "<script>")
	}
}
