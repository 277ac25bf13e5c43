package adminapi_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apikey"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/setup"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestPlanSetupHasAllLimits(t *testing.T) {
	t.Parallel()
	for _, limit := range reflect.VisibleFields(reflect.TypeFor[types.Plan]()) {
		f, ok := reflect.TypeFor[types.PlanSetup]().FieldByName(limit.Name)
		if assert.Equal(t, limit.Name+": is in PlanSetup", ok, true) {
			assert.Equal(t, limit.Name+": maximum", f.Tag.Get("maximum"), limit.Tag.Get("maximum"))
			assert.Equal(t, limit.Name+": enum", f.Tag.Get("enum"), limit.Tag.Get("enum"))
		}
	}
}

// TestSetUp sends each request as a dry run, and then twice. Only the first real one may propose a command.
func TestSetUp(t *testing.T) {
	t.Parallel()
	n, demoKey := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	key, _ := apikey.New(rand.Reader)
	next, _ := apikey.New(rand.Reader)
	secrets := []string{"KEY", key, "NEXT", next, "WEAK", demoKey, "SIGN1", gatewayapi.NewSigningSecret(), "SIGN2", gatewayapi.NewSigningSecret(), "HIDDEN", "hidden-value"}
	const source = `"tenant":"shop","source":{"provider":"github",`
	for _, c := range []struct{ body, want string }{
		{`"plan":{"name":"gold","monthlyClaims":5,"onExceed":"hold"}`, "create monthlyClaims onExceed"},
		{`"plan":{"name":"gold","maxBodyBytes":9}`, "update maxBodyBytes"},
		{`"plan":{"name":"gold","monthlyClaims":5}`, "none"},
		{`"plan":{"name":"unlimited","monthlyClaims":5}`, "is built in"},
		{`"tenant":"shop","settings":{"plan":"gold","status":"suspended"}`, "create plan status"},
		{`"tenant":"shop","settings":{"plan":"gold","status":"active"}`, "update status"},
		{`"tenant":"shop","settings":{"auditKeys":"hashed"}`, "none"},
		{`"tenant":"shop","settings":{"auditKeys":"plain"}`, "auditKeys must be"},
		{`"tenant":"shop","key":{"name":"a","secret":"KEY","scopes":["usage:read"]}`, "create scopes secret"},
		{`"tenant":"shop","key":{"name":"a","secret":"KEY","scopes":["events:read"]}`, "scopes cannot be changed"},
		{`"tenant":"shop","key":{"name":"a","secret":"NEXT"}`, "create scopes secret"},
		{`"tenant":"shop","key":{"name":"a","secret":"NEXT","scopes":["*"]}`, "scopes cannot be changed"},
		{`"tenant":"shop","key":{"name":"a","secret":"NEXT","scopes":["*","usage:read"]}`, "scopes must not combine"},
		{`"tenant":"demo","key":{"name":"a","secret":"KEY"}`, "of another tenant"},
		{`"tenant":"shop","key":{"name":"b","secret":"WEAK"}`, "secret is not random"},
		{`"tenant":"shop","key":{"name":"b","secret":"HIDDEN"}`, "secret is not an API key"},
		{source + `"secrets":["HIDDEN"],"callbackUrl":"https://a.example","signingSecret":"SIGN1","headers":{"x-a":"HIDDEN"}}`,
			"create callbackUrl secrets[0] headers signingSecret"},
		{source + `"secrets":["HIDDEN","HIDDEN2"],"headers":{"X-A":"HIDDEN2"}}`, "update secrets[1] headers"},
		{source + `"secrets":["HIDDEN2"]}`, "none"},
		{source + `"callbackUrl":"https://b.example"}`, "would remove the headers X-A"},
		{source + `"callbackUrl":"https://b.example","headers":{"X-A":"HIDDEN2"}}`, "update callbackUrl"},
		{source + `"callbackUrl":"https://b.example?token=HIDDEN"}`, "update callbackUrl"},
		{source + `"callbackUrl":"https://b.example?token=HIDDEN2"}`, "update callbackUrl"},
		{source + `"callbackUrl":"https://user:HIDDEN@b.example"}`, "must not contain a user name or password"},
		{source + `"callbackUrl":"https://b.example"}`, "update callbackUrl"},
		{source + `"signingSecret":"SIGN2"}`, "update signingSecret"},
		{source + `"signingSecret":"SIGN1"}`, "signingSecret is still being rotated"},
		{source + `"signingSecret":"SIGN1","overlapSeconds":0}`, "update signingSecret"},
		{source + `"signingSecret":"whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"}`, "signingSecret must be whsec_"},
		{`"tenant":"shop","source":{"provider":"githob"}`, "did you mean github?"},
		{`"tenant":"shop","destination":{"provider":"github","name":"crm"}`, "callbackUrl is missing"},
		{`"tenant":"shop","destination":{"provider":"github","name":"crm","callbackUrl":"https://c.example?HIDDEN","signingSecret":"SIGN2"}`, "create callbackUrl signingSecret"},
		{`"tenant":"shop","destination":{"provider":"github","name":"crm","eventTypes":[" a.* "]}`, "update eventTypes"},
	} {
		for round, start := range []string{`{"dryRun":true,`, "{", "{"} {
			before := len(n.Proposed())
			w := apitest.Call(t, s, "POST", "/v1/admin/setup", start+strings.NewReplacer(secrets...).Replace(c.body)+"}", apitest.AsAdmin)
			var result types.SetupResult
			if err := json.Unmarshal(w.Body.Bytes(), &result); err != nil {
				t.Fatal(err)
			}
			got, want := result.Action, c.want
			for _, change := range result.Changes {
				got += " " + change.Field
			}
			changes := strings.HasPrefix(want, "create") || strings.HasPrefix(want, "update")
			if changes && round == 2 {
				want = "none"
			}
			refusedAsWanted := w.Code != 200 && !changes && strings.Contains(w.Body.String(), want)
			if got != want && !refusedAsWanted {
				t.Errorf("%s, round %d: got %s, want %s", c.body, round, w.Body, want)
			}
			if proposed := len(n.Proposed()) > before; proposed != (changes && round == 1) {
				t.Errorf("%s, round %d: proposed is %v", c.body, round, proposed)
			}
			for i := 1; i < len(secrets); i += 2 {
				if strings.Contains(w.Body.String(), secrets[i]) {
					t.Errorf("%s: the response has a secret: %s", c.body, w.Body)
				}
			}
		}
	}

	var me types.Whoami
	if err := json.Unmarshal(apitest.Call(t, s, "GET", "/v1/whoami", "", apitest.AsTenant(key)).Body.Bytes(), &me); err != nil || me.Key == nil {
		t.Fatalf("the supplied key does not work: %v", err)
	}
	apitest.Call(t, s, "DELETE", "/v1/admin/tenants/shop/keys/"+me.Key.ID, "", apitest.AsAdmin)
	if w := apitest.Call(t, s, "POST", "/v1/admin/setup", `{"tenant":"shop","key":{"name":"a","secret":"`+key+`"}}`, apitest.AsAdmin); !strings.Contains(w.Body.String(), "belongs to the revoked key") {
		t.Errorf("a revoked key: %s", w.Body)
	}
}

func TestSetUpShowsThatAQueryChanges(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	var got types.SetupResult
	for _, query := range []string{"t=1", "t=2"} {
		w := apitest.Call(t, s, "POST", "/v1/admin/setup", `{"tenant":"demo","source":{"provider":"github","callbackUrl":"https://a.example/in?`+query+`"}}`, apitest.AsAdmin)
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
	}
	const shown = `"https://a.example/[redacted]"`
	if !reflect.DeepEqual(got.Changes, []types.SetupChange{{Field: "callbackUrl", Before: shown, After: shown}}) ||
		!reflect.DeepEqual(got.Notes, []string{"callbackUrl differs only in a part that is not shown"}) {
		t.Errorf("%+v", got)
	}
}

func TestSetUpBringsNoForgottenKeyBack(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	revoked, _ := apikey.New(rand.Reader)
	kept, _ := apikey.New(rand.Reader)
	body := func(secret string, dryRun bool) string {
		return fmt.Sprintf(`{"dryRun":%v,"tenant":"demo","key":{"name":"a","secret":%q}}`, dryRun, secret)
	}
	setUp := func(secret string) (result types.SetupResult) {
		t.Helper()
		w := apitest.Call(t, s, "POST", "/v1/admin/setup", body(secret, false), apitest.AsAdmin)
		if err := json.Unmarshal(w.Body.Bytes(), &result); err != nil || w.Code != 200 {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		return result
	}
	revokeNewest := func() {
		keys := n.Directory().Keys(1)
		apitest.Call(t, s, "DELETE", "/v1/admin/tenants/demo/keys/"+keys[len(keys)-1].PublicID, "", apitest.AsAdmin)
	}
	create := func(i int) {
		n.Apply(fsm.CreateKey{Tenant: 1, PublicID: fmt.Sprint("key_n", i), Hash: [32]byte{1, byte(i)}})
	}
	setUp(revoked)
	revokeNewest()
	for i := len(n.Directory().Keys(1)); i < fsm.MaxKeysPerTenant-1; i++ {
		create(i)
	}
	if got := setUp(kept); got.Action != setup.ActionCreate || got.Available != 1 {
		t.Errorf("the last key that fits: %+v", got)
	}
	create(fsm.MaxKeysPerTenant) // takes the place of the revoked key
	revokeNewest()               // makes room for that key to return
	for _, dryRun := range []bool{true, false} {
		apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/setup", body(revoked, dryRun), apitest.AsAdmin), problem.Conflict)
	}
	if got := setUp(kept); got.Action != setup.ActionNone {
		t.Errorf("a known key: %+v", got)
	}
}

// TestSetUpAcceptsBothDefaultsOfAKey: a file without scopes gave a key all permissions in 0.17.0.
func TestSetUpAcceptsBothDefaultsOfAKey(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	setUp := func(secret, scopes string) (result types.SetupResult) {
		body := `{"tenant":"demo","key":{"name":"a","secret":"` + secret + `"` + scopes + `}}`
		w := apitest.Call(t, s, "POST", "/v1/admin/setup", body, apitest.AsAdmin)
		apitest.MustHaveStatus(t, body, w, 200)
		assert.Must(t, json.Unmarshal(w.Body.Bytes(), &result))
		return result
	}
	for _, c := range []struct {
		createdWith, want string
		extras            int
	}{
		{`,"scopes":["*"]`, "all", 0},
		{``, "records:read records:write usage:read events:read webhooks:write", 0},
		{`,"scopes":["usage:read"]`, "usage:read", 1},
	} {
		secret, _ := apikey.New(rand.Reader)
		setUp(secret, c.createdWith)
		assert.Equal(t, c.want+": the action of the same request", setUp(secret, c.createdWith).Action, "none")
		again := setUp(secret, "")
		assert.Equal(t, c.want+": the action without scopes", again.Action, "none")
		assert.Equal(t, c.want+": extras without scopes", len(again.Extras), c.extras)
		keys := n.Directory().Keys(1)
		assert.Equal(t, "the key's scopes", keys[len(keys)-1].Scopes.String(), c.want)
	}
}

func TestSetUpHidesATokenInAPath(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	for _, token := range []string{"canary1", "canary2&a"} {
		source := `{"provider":"twilio","callbackUrl":"https://a.example/` + token + `","options":{"notificationUrl":"https://b.example/` + token + `"}}`
		w := apitest.Call(t, s, "POST", "/v1/admin/setup", `{"tenant":"demo","source":`+source+`}`, apitest.AsAdmin)
		assert.Contains(t, "plan", w.Body.String(), "https://a.example/[redacted]", "https://b.example/[redacted]")
		assert.Equal(t, "the plan shows the token", strings.Contains(w.Body.String(), "canary"), false)
	}
}
