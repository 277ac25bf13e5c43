package recordapi_test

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
	"github.com/syllecta/syllecta/internal/assert"
)

// TestCompletedRecordKeepsItsLock: a list and a read name the lock of a completed record, if it had one. A replay does not.
func TestCompletedRecordKeepsItsLock(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	auth := apitest.AsTenant(key)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"a","owner":"first","lockMs":1000}`, auth)
	n.Advance(2 * time.Second)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"a","owner":"second"}`, auth)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"b"}`, auth)
	for _, key := range []string{"c", "b", "a"} {
		apitest.Call(t, s, "PUT", "/v1/record", `{"scope":"s","key":"`+key+`","status":201,"body":"private"}`, auth)
	}
	const (
		lost  = `"earlierHolder":{"owner":"first","fence":1099511627777,"lockedAt":"2026-11-20T12:00:00.000Z"}`
		saved = `"expiresAt":"2026-11-21T12:00:02.000Z","status":201,"createdAt":"2026-11-20T12:00:02.000Z"`
		a     = `{"scope":"s","key":"a","fence":1099511627778,"owner":"second",` + saved + `,"takeovers":1,` + lost + `}`
		b     = `{"scope":"s","key":"b","fence":1099511627779,` + saved + `,"takeovers":0}`
		c     = `{"scope":"s","key":"c",` + saved + `}`
	)
	for under, as := range map[string]string{"/v1": auth, "/v1/admin/tenants/demo": apitest.AsAdmin} {
		for target, want := range map[string]string{
			"/records?state=completed&limit=2":          `{"records":[],"completed":[` + a + `,` + b + `],"cursor":"s/b"}`,
			"/records?state=completed&cursor=s/b":       `{"records":[],"completed":[` + c + `]}`,
			"/records?state=completed&scope=s&prefix=b": `{"records":[],"completed":[` + b + `]}`,
			"/records?state=completed&scope=t":          `{"records":[],"completed":[]}`,
			"/scopes":                                   `{"scopes":[{"name":"s"}]}`,
		} {
			apitest.WantBody(t, apitest.Call(t, s, "GET", under+target, "", as), 200, want)
		}
	}
	for key, want := range map[string]string{
		"a": `"state":"completed","owner":"second","fence":1099511627778,"takeovers":1,"expiresAt"`,
		"b": `"state":"completed","fence":1099511627779,"takeovers":0,"expiresAt"`,
		"c": `"state":"completed","expiresAt"`,
	} {
		if got := apitest.Call(t, s, "GET", "/v1/record?scope=s&key="+key, "", auth).Body.String(); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", key, got, want)
		}
	}
	apitest.WantBody(t, apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"a"}`, auth), 200, `{"cached":true,"record":{"status":201,"headers":{},`+
		`"body":"private","createdAt":"2026-11-20T12:00:02.000Z","expiresAt":"2026-11-21T12:00:02.000Z"}}`)
}

// listerOfMixedRecords returns a function that lists a tenant with a blocked key, a harmless lapsed lock, a live lock and a result.
func listerOfMixedRecords(t *testing.T) func(query string) *httptest.ResponseRecorder {
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	auth := apitest.AsTenant(key)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"payouts","key":"blocked","lockMs":1000,"atMostOnce":true}`, auth)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"mails","key":"harmless","lockMs":1000}`, auth)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"payouts","key":"live","atMostOnce":true}`, auth)
	apitest.Call(t, s, "PUT", "/v1/record", `{"scope":"payouts","key":"done","body":1}`, auth)
	n.Advance(2 * time.Second)
	return func(query string) *httptest.ResponseRecorder {
		return apitest.Call(t, s, "GET", "/v1/records?"+query, "", auth)
	}
}

func TestWaitsForListsOnlyLapsedLocks(t *testing.T) {
	t.Parallel()
	list := listerOfMixedRecords(t)
	for query, want := range map[string]string{
		"waitsFor=person":                  "blocked",
		"waitsFor=person&state=lapsed":     "blocked",
		"waitsFor=person&state=any":        "blocked",
		"waitsFor=person&since=2026-01-01": "blocked",
		"waitsFor=person&key=blocked":      "blocked",
		"waitsFor=retry":                   "harmless",
	} {
		var page types.LockList
		assert.MustEqual(t, query+": decoding", json.Unmarshal(list(query).Body.Bytes(), &page), nil)
		assert.MustEqual(t, query+": locks", len(page.Records), 1)
		assert.Equal(t, query+": key", page.Records[0].Key, want)
		assert.Equal(t, query+": atMostOnce", page.Records[0].AtMostOnce, want == "blocked")
		assert.Equal(t, query+": results", len(page.Completed), 0)
	}
}

func TestCountLocks(t *testing.T) {
	t.Parallel()
	list := listerOfMixedRecords(t)
	for query, want := range map[string]string{
		"limit=1":                   `{"locked":0,"lapsed":2,"blocked":1}`,
		"state=any":                 `{"locked":1,"lapsed":2,"blocked":1}`,
		"state=any&scope=payouts":   `{"locked":1,"lapsed":1,"blocked":1}`,
		"state=any&key=live":        `{"locked":1,"lapsed":0,"blocked":0}`,
		"state=any&waitsFor=person": `{"locked":0,"lapsed":1,"blocked":1}`,
		"scope=none":                `{"locked":0,"lapsed":0,"blocked":0}`,
	} {
		apitest.WantBody(t, list("count=true&"+query), 200, `{"records":[],"counts":`+want+`}`)
	}
}

func TestContradictoryListingsAreRejected(t *testing.T) {
	t.Parallel()
	list := listerOfMixedRecords(t)
	for query, want := range map[string]string{
		"waitsFor=people":                 "waitsFor must be",
		"waitsFor=":                       "waitsFor must be",
		"waitsFor=person&state=locked":    "only a lapsed lock has waitsFor",
		"waitsFor=person&state=completed": "only a lapsed lock has waitsFor",
		"waitsFor=person&status=400":      "only a lapsed lock has waitsFor",
		"count=true&state=completed":      "only locks can be counted",
		"count=true&status=400":           "only locks can be counted",
	} {
		w := list(query)
		assert.Equal(t, query+": status", w.Code, 400)
		assert.Contains(t, query, w.Body.String(), want)
	}
}

// Below level 18, no lock waits for a person. So an empty list or a count of 0 would wrongly say that no key is blocked.
func TestListingBelowLevel18IgnoresWaitsForAndCount(t *testing.T) {
	t.Parallel()
	n, key := fakenode.NewAtLevel(t, "n1", fsm.Level17)
	s := apitest.NewServer(t, n, nil)
	auth := apitest.AsTenant(key)
	apitest.Call(t, s, "POST", "/v1/record", `{"scope":"s","key":"blocked","lockMs":1000,"atMostOnce":true}`, auth)
	n.Advance(2 * time.Second)
	for _, query := range []string{"waitsFor=person", "waitsFor=person&key=blocked", "count=true", "count=true&state=any"} {
		body := apitest.Call(t, s, "GET", "/v1/records?"+query, "", auth).Body.String()
		assert.Contains(t, query, body, `"key":"blocked"`)
		assert.Lacks(t, query, body, "waitsFor")
		assert.Lacks(t, query, body, "counts")
	}
}
