package recordapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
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
