package gatewayapi_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/codec/codectest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/gatewayapi"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/purpose"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

func TestSources(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	const admins = "/v1/admin/tenants/demo/sources"
	const room = `,"room":{"events":3333332,"bytes":1073741824,"disk":true}` // of each of two sources
	apitest.WantBody(t, apitest.Call(t, s, "GET", apitest.SourcesPath, "", apitest.AsTenant(key)), 200, `{"sources":[]}`)
	made := apitest.MakeSource(t, s, key, `{"provider":"stripe","callbackUrl":"https://shop.example/hooks","secrets":["`+apitest.StripeKey+`"]}`)
	one := `{"id":"` + made.ID + `","provider":"stripe","name":"default","callbackUrl":"https://shop.example/hooks",` +
		`"enabled":true,"raw":false,"options":{},"dedupe":"auto","dedupeWindowSeconds":604800,"retryDelaysSeconds":[],"maxConcurrency":0,` +
		`"maxPerSecond":0,"secrets":[{"id":"` + made.Secrets[0].ID + `","hint":"6789","createdAt":"2026-11-20T12:00:00.000Z"}],` +
		`"signingSecretCreatedAt":"2026-11-20T12:00:00.000Z","ingressPath":"/v1/t/demo/webhooks/stripe","createdAt":"2026-11-20T12:00:00.000Z","updatedAt":"2026-11-20T12:00:00.000Z",` +
		`"delivery":{"breaker":"closed","inFlight":0,"queued":0}` + room + `}`
	assert.MustMatch(t, made.ID, `^src_[0-9A-Za-z]{22}$`)
	assert.MustMatch(t, made.Secrets[0].ID, `^sec_[0-9A-Za-z]{22}$`)
	assert.MustMatch(t, made.SigningSecret, `^whsec_[0-9A-Za-z+/]{43}=$`)
	second := apitest.Call(t, s, "POST", admins, `{"provider":"svix","name":"eu","enabled":false,"raw":true,"options":{"toleranceSeconds": 60},`+
		`"dedupeWindowSeconds":60,"retryDelaysSeconds":[0,604800],"maxConcurrency":100,"maxPerSecond":10000}`, apitest.AsAdmin)
	var two apitest.SourceAnswer
	if err := json.Unmarshal(second.Body.Bytes(), &two); err != nil {
		t.Fatal(err)
	}
	other := `{"id":"` + two.ID + `","provider":"standardwebhooks","name":"eu","callbackUrl":"","enabled":false,"raw":true,` +
		`"options":{"toleranceSeconds":60},"dedupe":"auto","dedupeWindowSeconds":60,"retryDelaysSeconds":[0,604800],"maxConcurrency":100,` +
		`"maxPerSecond":10000,"secrets":[],"signingSecretCreatedAt":"2026-11-20T12:00:00.000Z",` +
		`"ingressPath":"/v1/t/demo/webhooks/standardwebhooks?source=eu",` +
		`"createdAt":"2026-11-20T12:00:00.000Z","updatedAt":"2026-11-20T12:00:00.000Z",` +
		`"disabledAt":"2026-11-20T12:00:00.000Z","delivery":{"breaker":"closed","inFlight":0,"queued":0,"held":true}` + room
	apitest.WantBody(t, second, 201, other+`,"signingSecret":"`+two.SigningSecret+`"}`)
	if two.SigningSecret == made.SigningSecret {
		t.Error("two sources sign with one key")
	}
	for _, as := range []struct{ path, credentials string }{{apitest.SourcesPath, apitest.AsTenant(key)}, {admins, apitest.AsAdmin}} {
		apitest.WantBody(t, apitest.Call(t, s, "GET", as.path, "", as.credentials), 200, `{"sources":[`+one+`,`+other+`}]}`)
		apitest.WantBody(t, apitest.Call(t, s, "GET", as.path+"/"+made.ID, "", as.credentials), 200, one)
		apitest.WantProblem(t, apitest.Call(t, s, "POST", as.path, `{"provider":"stripe"}`, as.credentials), problem.Conflict)
		apitest.WantProblem(t, apitest.Call(t, s, "POST", as.path, `{"provider":"standard-webhooks","name":"eu"}`, as.credentials), problem.Conflict)
	}
	for range 2 {
		apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/"+made.ID, `{"callbackUrl":""}`, apitest.AsTenant(key))
	}
	apitest.WantBody(t, apitest.Call(t, s, "GET", apitest.SourcesPath+"/"+made.ID, "", apitest.AsTenant(key)), 200,
		strings.Replace(one, "https://shop.example/hooks", "", 1))
	apitest.WantBody(t, apitest.Call(t, s, "DELETE", apitest.SourcesPath+"/"+made.ID, "", apitest.AsTenant(key)), 200, `{"ok":true}`)
	apitest.WantProblem(t, apitest.Call(t, s, "DELETE", apitest.SourcesPath+"/"+made.ID, "", apitest.AsTenant(key)), problem.NotFound)
	apitest.WantProblem(t, apitest.Call(t, s, "GET", "/v1/admin/tenants/nobody/sources", "", apitest.AsAdmin), problem.UnknownTenant)
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/admin/tenants/nobody/sources", `{"provider":"stripe"}`, apitest.AsAdmin), problem.UnknownTenant)
}

func TestSourceChanges(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	made := apitest.MakeSource(t, s, key, `{"provider":"generic","secrets":["00ff00ff00ff00ff"]}`)
	path := apitest.SourcesPath + "/" + made.ID
	for _, c := range []struct{ body, answer string }{
		{`{}`, `"callbackUrl":"","enabled":true,"raw":false,"options":{},"dedupe":"auto","dedupeWindowSeconds":604800,`},
		{`{"callbackUrl":null,"options":null,"raw":null,"enabled":null,"retryDelaysSeconds":null,"maxPerSecond":null}`,
			`"callbackUrl":"","enabled":true,"raw":false,"options":{},"dedupe":"auto","dedupeWindowSeconds":604800,`},
		{`{"callbackUrl":"http://10.0.0.1:8080/a?b=c"}`, `"callbackUrl":"http://10.0.0.1:8080/a?b=c","enabled":true`},
		{`{"enabled":false}`, `"enabled":false,"raw":false`},
		{`{"raw":true}`, `"enabled":false,"raw":true`},
		{`{"enabled":true}`, `"enabled":true,"raw":true`},
		{`{"options":{"hmac": {"header": "X-Sig", "key": "hex"}}}`, `"options":{"hmac":{"header":"X-Sig","key":"hex"}},`},
		{`{"maxConcurrency":7}`, `"options":{"hmac":{"header":"X-Sig","key":"hex"}},`},
		{`{"options":{}}`, `"options":{},`},
		{`{"retryDelaysSeconds":[5,300]}`, `"retryDelaysSeconds":[5,300],"maxConcurrency":7,"maxPerSecond":0`},
		{`{"retryDelaysSeconds":[],"maxConcurrency":0,"maxPerSecond":3}`,
			`"retryDelaysSeconds":[],"maxConcurrency":0,"maxPerSecond":3`},
		{`{"dedupeWindowSeconds":2592000}`, `"dedupeWindowSeconds":2592000,`},
	} {
		w := apitest.Call(t, s, "PATCH", path, c.body, apitest.AsTenant(key))
		apitest.CheckStatus(t, c.body, w, 200)
		assert.Contains(t, c.body+": response", w.Body.String(), c.answer)
		assert.Lacks(t, c.body+": response", w.Body.String(), `"signingSecret"`)
		if shown := apitest.Call(t, s, "GET", path, "", apitest.AsTenant(key)); shown.Body.String() != w.Body.String() {
			t.Errorf("%s: then shown as %s", c.body, shown.Body)
		}
	}
	// A reason lasts until somebody enables the source.
	src := *n.Directory().Source(1, made.ID)
	src.Disabled, src.DisabledReason = true, "410 Gone"
	n.Apply(fsm.PutSource{Source: src, IfRevision: src.Revision})
	for _, c := range []struct{ body, answer string }{
		{`{"raw":false}`, `"enabled":false,"disabledReason":"410 Gone","raw":false`},
		{`{"enabled":false}`, `"enabled":false,"disabledReason":"410 Gone","raw":false`},
		{`{"enabled":true}`, `"enabled":true,"raw":false`},
		{`{"enabled":false}`, `"enabled":false,"raw":false`},
	} {
		if w := apitest.Call(t, s, "PATCH", path, c.body, apitest.AsTenant(key)); !strings.Contains(w.Body.String(), c.answer) {
			t.Errorf("%s: %s", c.body, w.Body)
		}
	}
}

// TestOptionsMustFitTheSecrets: those that are kept cannot be given again, so they must stay good.
func TestOptionsMustFitTheSecrets(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	made := apitest.MakeSource(t, s, key, `{"provider":"generic","secrets":["no hexadecimal"]}`)
	w := apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/"+made.ID, `{"options":{"hmac":{"header":"X-Sig","key":"hex"}}}`, apitest.AsTenant(key))
	doc := apitest.WantProblem(t, w, problem.InvalidField)
	if !strings.Contains(doc, "options are incompatible with the secret "+made.Secrets[0].ID+", which is not hexadecimal") ||
		strings.Contains(doc, "no hexadecimal") {
		t.Error(doc)
	}
}

func TestSourcesMalformed(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	made := apitest.MakeSource(t, s, key, `{"provider":"generic","name":"one"}`)
	long := strings.Repeat("a", 2_049)
	both := []codectest.Refusal{ // of POST, with a provider, and of PATCH
		{"", `"callbackUrl":1`, problem.InvalidField, "callbackUrl is not a string"},
		{"", `"callbackUrl":"shop.example"`, problem.InvalidField, "callbackUrl is not an absolute URL such as https://"},
		{"", `"callbackUrl":"ftp://shop.example"`, problem.InvalidField, "callbackUrl is not an absolute URL"},
		{"", `"callbackUrl":"https://:443/"`, problem.InvalidField, "callbackUrl is not an absolute URL"},
		{"", `"callbackUrl":"https:/shop"`, problem.InvalidField, "callbackUrl is not an absolute URL"},
		{"", `"callbackUrl":"https://u:canary@shop.example/"`, problem.InvalidField, "callbackUrl must not contain a user name or password"},
		{"", `"callbackUrl":"https://shop.example/#x"`, problem.InvalidField, "callbackUrl must not contain a fragment"},
		{"", `"callbackUrl":"https://shop.example/%zz"`, problem.InvalidField, "callbackUrl is not a URL"},
		{"", `"callbackUrl":"https://shop.example/\u0000"`, problem.InvalidField, "callbackUrl contains a control character"},
		{"", `"callbackUrl":"https://shop.example/` + long + `"`, problem.InvalidField, "callbackUrl is not 1 to 2048 bytes long"},
		{"", `"options":[]`, problem.InvalidField, "options is not an object"},
		{"", `"options":"{}"`, problem.InvalidField, "options is not an object"},
		{"", `"options":{"secret":"canary"}`, problem.UnknownField, "`options.secret` is not a field of this request; valid fields are toleranceSeconds, "},
		{"", `"options":{"hmac":{"Header":"X"}}`, problem.UnknownField, "`options.hmac.Header` is not a field of this request; did you mean `header`?"},
		{"", `"options":{"toleranceSeconds":"60"}`, problem.InvalidField, "options.toleranceSeconds is not an integer"},
		{"", `"options":{"toleranceSeconds":1e99}`, problem.InvalidField, "options.toleranceSeconds is not an integer"},
		{"", `"options":{"toleranceSeconds":-1}`, problem.InvalidField, "options.toleranceSeconds must be between 0 and 86400"},
		{"", `"options":{"toleranceSeconds":86401}`, problem.InvalidField, "options.toleranceSeconds must be between 0 and 86400"},
		{"", `"options":{"notificationUrl":"/hook"}`, problem.InvalidField, "options.notificationUrl is not an absolute URL"},
		{"", `"options":{"notificationUrl":"ftp://a/b"}`, problem.InvalidField, "options.notificationUrl is not an absolute URL"},
		{"", `"options":{"notificationUrl":"https://a b/"}`, problem.InvalidField, "options.notificationUrl is not a URL"},
		{"", `"options":{"notificationUrl":"https://u@a/"}`, problem.InvalidField, "options.notificationUrl must not contain a user"},
		{"", `"options":{"notificationUrl":"https://a/#"}`, problem.InvalidField, "options.notificationUrl must not contain a fragment"},
		{"", `"options":{"notificationUrl":"https://a/` + long + `"}`, problem.InvalidField, "options.notificationUrl is not 1 to 2048 bytes"},
		{"", `"options":{"webhookId":"a\n"}`, problem.InvalidField, "options.webhookId contains a control character"},
		{"", `"options":{"webhookId":"` + long[:129] + `"}`, problem.InvalidField, "options.webhookId is longer than 128 bytes"},
		{"", `"options":{"webhookId":"a","webhookId":"b"}`, problem.InvalidJSON, ""},
		{"", `"options":{"hmac":{"header":"X","salt":1}}`, problem.UnknownField, "`options.hmac.salt` is not a field of this request; valid fields are header, "},
		{"", `"options":{"hmac":{"header":"X","hash":"md5"}}`, problem.InvalidField, "options.hmac.hash must be one of sha1, sha256, sha512"},
		{"", `"options":{"hmac":{"header":"X","key":"canary"}}`, problem.InvalidField, "options.hmac.key must be one of raw, hex, base64"},
		{"", `"options":{"hmac":{"header":"X","hash":"whsec_0123456789_canary"}}`, problem.InvalidField, "whsec_01…"},
		{"", `"options":{"hmac":{}}`, problem.InvalidField, "options: hmac: header is missing; set it to the header that contains the signature"},
		{"", `"options":{"hmac":{"header":"X","signed":"x"}}`, problem.InvalidField, "leaves the body unsigned"},
		{"", `"options":{"a":"` + strings.Repeat("a", 4_096) + `"}`, problem.InvalidField, "options is longer than 4096 bytes"},
		{"", `"options":{"a":1,"a":1}`, problem.InvalidJSON, ""},
		{"", `"raw":"true"`, problem.InvalidField, "raw is not true or false"},
		{"", `"enabled":1`, problem.InvalidField, "enabled is not true or false"},
		{"", `"dedupeWindowSeconds":59`, problem.InvalidField, "dedupeWindowSeconds must be between 60 and 2592000"},
		{"", `"dedupeWindowSeconds":2592001`, problem.InvalidField, "dedupeWindowSeconds must be between 60 and 2592000"},
		{"", `"dedupeWindowSeconds":"60"`, problem.InvalidField, "dedupeWindowSeconds is not an integer"},
		{"", `"retryDelaysSeconds":{}`, problem.InvalidField, "retryDelaysSeconds is not an array"},
		{"", `"retryDelaysSeconds":[604801]`, problem.InvalidField, "retryDelaysSeconds[0] must be between 0 and 604800"},
		{"", `"retryDelaysSeconds":[1,-1]`, problem.InvalidField, "retryDelaysSeconds[1] must be between 0 and 604800"},
		{"", `"retryDelaysSeconds":[null]`, problem.InvalidField, "retryDelaysSeconds[0] is not an integer"},
		{"", `"retryDelaysSeconds":[1.5]`, problem.InvalidField, "retryDelaysSeconds[0] is not an integer"},
		{"", `"retryDelaysSeconds":[` + strings.Repeat("1,", 20) + `1]`, problem.InvalidField, "retryDelaysSeconds has more than 20 elements"},
		{"", `"retryDelaysSeconds":[1`, problem.InvalidJSON, ""},
		{"", `"retryDelaysSeconds":[1 2]`, problem.InvalidJSON, ""},
		{"", `"maxConcurrency":101`, problem.InvalidField, "maxConcurrency must be between 0 and 100"},
		{"", `"maxPerSecond":10001`, problem.InvalidField, "maxPerSecond must be between 0 and 10000"},
		{"", `"maxPerSecond":-1`, problem.InvalidField, "maxPerSecond must be between 0 and 10000"},
	}
	posts := slices.Concat(codectest.NotJSON, []codectest.Refusal{
		{"", `{}`, problem.MissingField, "provider is missing"},
		{"", `{"provider":null}`, problem.MissingField, "provider is missing"},
		{"", `{"provider":""}`, problem.InvalidField, "provider is not 1 to 64 bytes"},
		{"", `{"provider":"str ipe"}`, problem.InvalidField, "provider may contain only"},
		{"", `{"provider":"clerk"}`, problem.InvalidField, "choose standardwebhooks"},
		{"", `{"provider":"nobody"}`, problem.InvalidField, "is unknown; use one of adyen, braintree, "},
		{"", `{"provider":"stripe","name":"a b"}`, problem.InvalidField, "name may contain only"},
		{"", `{"provider":"stripe","name":""}`, problem.InvalidField, "name is not 1 to 64 bytes"},
		{"", `{"provider":"stripe","secrets":"canary"}`, problem.InvalidField, "secrets is not an array"},
		{"", `{"provider":"stripe","secrets":[1]}`, problem.InvalidField, "secrets[0] is not a string"},
		{"", `{"provider":"stripe","secrets":["canary",null]}`, problem.InvalidField, "secrets[1] is not a string"},
		{"", `{"provider":"stripe","secrets":[""]}`, problem.InvalidField, "secrets[0] is not 1 to 2048 bytes"},
		{"", `{"provider":"stripe","secrets":["canary\nx"]}`, problem.InvalidField, "secrets[0] contains a control character"},
		{"", `{"provider":"stripe","secrets":["canary","canary"]}`, problem.InvalidField, "secrets contains a duplicate element"},
		{"", `{"provider":"stripe","secrets":["canary` + long + `"]}`, problem.InvalidField, "secrets[0] is not 1 to 2048 bytes"},
		{"", `{"provider":"stripe","secrets":["1","2","3","4","5","6","7","8","9"]}`, problem.InvalidField, "secrets has more than 8 elements"},
		{"", `{"provider":"adyen","secrets":["canary"]}`, problem.InvalidField, "secrets[0] is not hexadecimal"},
		{"", `{"provider":"standardwebhooks","secrets":["whsec_MTIz","canary!"]}`, problem.InvalidField, "secrets[1] is not base64"},
		{"", `{"provider":"stripe","options":{"hmac":{"header":"X"}}}`, problem.InvalidField, "options: hmac is supported only by the provider generic, not by stripe"},
		{"", `{"provider":"paypal"}`, problem.InvalidField, "options: webhookId is missing"},
		{"", `{"provider":"paypal","options":{"webhookId":"1"},"secrets":["canary"]}`, problem.InvalidField,
			"secrets[0] is not allowed: the provider paypal does not use secrets"},
		{"", `{"provider":"stripe","secrets":["canary"`, problem.InvalidJSON, ""},
		{"", `{"provider":"stripe","secrets":["canary" "x"]}`, problem.InvalidJSON, ""},
		{"", `{"provider":"stripe","secrets":["canary"],"secrets":["canary"]}`, problem.InvalidJSON, ""},
	})
	patches := slices.Concat(codectest.NotJSON, []codectest.Refusal{
		{"", `{"provider":"stripe"}`, problem.InvalidField, "provider cannot be changed"},
		{"", `{"name":"x"}`, problem.InvalidField, "name cannot be changed"},
		{"", `{"secrets":[]}`, problem.InvalidField, "secrets cannot be changed here"},
		{"", `{"secrets":["canary"]}`, problem.InvalidField, "secrets cannot be changed here"},
	})
	for _, r := range both {
		end := "}"
		if strings.HasSuffix(r.Body, "[1") {
			end = ""
		}
		posts = append(posts, codectest.Refusal{"", `{"provider":"generic",` + r.Body + end, r.Kind, r.Detail})
		patches = append(patches, codectest.Refusal{"", `{` + r.Body + end, r.Kind, r.Detail})
	}
	adds := append(slices.Clone(codectest.NotJSON),
		codectest.Refusal{"", `{}`, problem.MissingField, "secret is missing"},
		codectest.Refusal{"", `{"secret":""}`, problem.InvalidField, "secret is not 1 to 2048 bytes"},
		codectest.Refusal{"", `{"secret":["canary"]}`, problem.InvalidField, "secret is not a string"},
		codectest.Refusal{"", `{"secret":"canary\u0000"}`, problem.InvalidField, "secret contains a control character"},
	)
	before := len(n.Proposed())
	for _, list := range []struct {
		method, path string
		refusals     []codectest.Refusal
	}{
		{"POST", apitest.SourcesPath, posts}, {"PATCH", apitest.SourcesPath + "/" + made.ID, patches},
		{"POST", apitest.SourcesPath + "/" + made.ID + "/secrets", adds},
	} {
		for _, r := range list.refusals {
			doc := apitest.WantProblem(t, apitest.Call(t, s, list.method, list.path, r.Body, apitest.AsTenant(key)), r.Kind)
			if !strings.Contains(doc, r.Detail) || strings.Contains(doc, "canary") {
				t.Errorf("%s %s: %s", list.method, shortBody(r.Body), doc)
			}
		}
	}
	if got := len(n.Proposed()); got != before {
		t.Errorf("what was refused reached the log: %+v", n.Proposed()[before:])
	}
}

func shortBody(s string) string { return s[:min(len(s), 200)] }

// TestEveryProviderCanBeASource: with what it needs and no secret, which it may tell later.
func TestEveryProviderCanBeASource(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	for _, name := range gatewayapi.ProviderNames() {
		made := apitest.MakeSource(t, s, key, `{"provider":"`+name+`","options":{"webhookId":"1","notificationUrl":"https://in.example/"}}`)
		if len(made.Secrets) != 0 || made.IngressPath != "/v1/t/demo/webhooks/"+name {
			t.Errorf("%+v", made)
		}
	}
}

func TestCallbacksAreGuarded(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	vault := apitest.KeyedVault(t)
	s := apitest.NewServer(t, n, func(c *api.Config) {
		c.Vault = vault
		c.CheckCallback = func(url string) error {
			if strings.Contains(url, "10.0.0.1") {
				return errors.New("10.0.0.1 is a private address")
			}
			return nil
		}
	})
	made := apitest.MakeSource(t, s, key, `{"provider":"stripe","callbackUrl":"https://shop.example"}`)
	for _, w := range []struct{ method, path, body string }{
		{"POST", apitest.SourcesPath, `{"provider":"github","callbackUrl":"https://10.0.0.1/"}`},
		{"PATCH", apitest.SourcesPath + "/" + made.ID, `{"callbackUrl":"https://10.0.0.1/"}`},
	} {
		doc := apitest.WantProblem(t, apitest.Call(t, s, w.method, w.path, w.body, apitest.AsTenant(key)), problem.InvalidField)
		if !strings.Contains(doc, "callbackUrl is not allowed: 10.0.0.1 is a private address") {
			t.Error(doc)
		}
	}
	if n := len(n.Directory().Sources(1)); n != 1 {
		t.Errorf("%d sources", n)
	}
}

func TestSourceSecrets(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	made := apitest.MakeSource(t, s, key, `{"provider":"github","secrets":["short","`+apitest.StripeKey+`"]}`)
	path := apitest.SourcesPath + "/" + made.ID
	if made.Secrets[0].Hint != "" || made.Secrets[1].Hint != "6789" {
		t.Errorf("%+v", made.Secrets)
	}
	n.Advance(1_000_000_000)
	w := apitest.Call(t, s, "POST", path+"/secrets", `{"secret":"a third secret, ending in ende"}`, apitest.AsTenant(key))
	id := n.Directory().Source(1, made.ID).Secrets[2].PublicID
	apitest.WantBody(t, w, 201, `{"id":"`+id+`","hint":"ende","createdAt":"2026-11-20T12:00:01.000Z"}`)
	apitest.WantBody(t, apitest.Call(t, s, "DELETE", path+"/secrets/"+made.Secrets[0].ID, "", apitest.AsTenant(key)), 200, `{"ok":true}`)
	apitest.WantProblem(t, apitest.Call(t, s, "DELETE", path+"/secrets/"+made.Secrets[0].ID, "", apitest.AsTenant(key)), problem.NotFound)
	wantSecrets(t, s, n, made.ID, apitest.StripeKey, "a third secret, ending in ende")
	if got := n.Directory().Source(1, made.ID).Secrets[0].CreatedAtMs; got != n.NowMs-1_000 {
		t.Errorf("a secret that stayed is dated %d", got)
	}
	for i := range fsm.MaxSourceSecrets - 2 {
		apitest.Call(t, s, "POST", path+"/secrets", fmt.Sprintf(`{"secret":"%d"}`, i), apitest.AsTenant(key))
	}
	doc := apitest.WantProblem(t, apitest.Call(t, s, "POST", path+"/secrets", `{"secret":"x"}`, apitest.AsTenant(key)), problem.LimitReached)
	if !strings.Contains(doc, `"limit":8`) {
		t.Error(doc)
	}

	var rolled apitest.SourceAnswer
	w = apitest.Call(t, s, "POST", path+"/signing-secret", "", apitest.AsTenant(key))
	if err := json.Unmarshal(w.Body.Bytes(), &rolled); err != nil || w.Code != 200 {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	if rolled.SigningSecret == made.SigningSecret || len(rolled.SigningSecret) != len(made.SigningSecret) {
		t.Errorf("%q was rolled to %q", made.SigningSecret, rolled.SigningSecret)
	}
	src := n.Directory().Source(1, made.ID)
	opened, err := dataKeyOf(t, s, n).Open("source/"+made.ID+"/signing", src.SigningSecret)
	if err != nil || string(opened) != rolled.SigningSecret {
		t.Errorf("sealed: %q, %v", opened, err)
	}
}

func dataKeyOf(t *testing.T, s *apitest.Server, n *fakenode.Node) *envelope.DataKey {
	t.Helper()
	tenant := n.Directory().Tenant(1)
	key, err := s.Gateway.Vault.DataKey(tenant.PublicID, []byte(tenant.DataKey))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// wantSecrets opens a source's secrets as whoever verifies a webhook does.
func wantSecrets(t *testing.T, s *apitest.Server, n *fakenode.Node, id string, want ...string) {
	t.Helper()
	var got []string
	for _, kept := range n.Directory().Source(1, id).Secrets {
		plain, err := dataKeyOf(t, s, n).Open("source/"+id+"/secret", kept.Sealed)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(plain))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the secrets are %q, want %q", got, want)
	}
}

// sourceCalls are all changes of sources, each of which works on a new fake node with the source src_1.
var sourceCalls = []struct{ method, path, body, action string }{
	{"POST", "", `{"provider":"github","secrets":["` + apitest.StripeKey + `"]}`, "source.create"},
	{"PATCH", "/src_1", `{"callbackUrl":"https://shop.example/"}`, "source.update"},
	{"PATCH", "/src_1", `{"enabled":false}`, "source.update"},
	{"POST", "/src_1/secrets", `{"secret":"` + apitest.StripeKey + `"}`, "source.update"},
	{"DELETE", "/src_1/secrets/sec_1", "", "source.update"},
	{"POST", "/src_1/signing-secret", "", "source.update"},
	{"POST", "/src_1/signing-secret", `{"overlapSeconds":3600}`, "source.update"},
	{"DELETE", "/src_1", "", "source.delete"},
}

// AddSource gives a tenant of a fake node a source with a secret, without asking the API.
func addSource(t *testing.T, n *fakenode.Node, vault *envelope.Vault, tenant fsm.TenantID, id string) {
	t.Helper()
	owner := n.Directory().Tenant(tenant)
	wrapped, err := vault.NewDataKey(owner.PublicID)
	if err != nil {
		t.Fatal(err)
	}
	by := fsm.Actor{Name: "a", Role: "a"}
	wrapped = []byte(n.Apply(fsm.Audited{By: by, Command: fsm.PutDataKey{Tenant: tenant, Wrapped: wrapped}})[0].Tenant.DataKey)
	key, err := vault.DataKey(owner.PublicID, wrapped)
	if err != nil {
		t.Fatal(err)
	}
	n.Apply(fsm.Audited{By: by, Command: fsm.PutSource{Source: fsm.Source{
		Tenant: tenant, PublicID: id, Provider: "stripe", Name: "default", DedupeWindowMs: fsm.DefaultDedupeWindowMs,
		Secrets:       []fsm.SourceSecret{{PublicID: "sec_1", Sealed: key.Seal(purpose.Secret(id), []byte("whsec_1"))}},
		SigningSecret: key.Seal(purpose.Signing(id), []byte(gatewayapi.NewSigningSecret())),
	}}})
}

// newSourceNode returns a fake node with the source src_1, and a server on it.
func newSourceNode(t *testing.T) (n *fakenode.Node, s *apitest.Server, key string) {
	n, key = fakenode.New(t, "n1")
	s = apitest.NewSourceServer(t, n)
	addSource(t, n, s.Gateway.Vault, 1, "src_1")
	return n, s, key
}

func TestSourceChangesAreAudited(t *testing.T) {
	t.Parallel()
	for _, c := range sourceCalls {
		for _, as := range []struct{ under, credentials, actor, role string }{
			{"/v1/sources", "", "key_1", "tenant"}, {"/v1/admin/tenants/demo/sources", apitest.AsAdmin, "admin", "admin"},
		} {
			n, s, key := newSourceNode(t)
			credentials := cmp.Or(as.credentials, apitest.AsTenant(key))
			before := apitest.ReadAudit(t, s, "").Total
			w := apitest.Call(t, s, c.method, as.under+c.path, c.body, credentials)
			page := apitest.ReadAudit(t, s, fmt.Sprintf("?after=%d", before))
			if w.Code/100 != 2 || len(page.Entries) != 1 {
				t.Errorf("%s %s %s: %d %s, audited %+v", c.method, c.path, c.body, w.Code, w.Body, page.Entries)
				continue
			}
			e := page.Entries[0]
			what := c.method + " " + c.path
			assert.Equal(t, what+": Action", e.Action, c.action)
			assert.Equal(t, what+": Actor", e.Actor, as.actor)
			assert.Equal(t, what+": Role", e.Role, as.role)
			assert.Equal(t, what+": Address", e.Address, "192.0.2.1")
			assert.Equal(t, what+": RequestID", e.RequestID, w.Header().Get(apitest.RequestIDHeader))
			apitest.CheckNoSecrets(t, n, apitest.Call(t, s, "GET", apitest.AuditPath, "", apitest.AsAdmin), key, apitest.StripeKey, "whsec_")
		}
	}
}

func TestSourceFailures(t *testing.T) {
	t.Parallel()
	for _, c := range sourceCalls {
		for err, kind := range map[error]*problem.Kind{
			cluster.ErrOutcomeUnknown: problem.OutcomeUnknown, cluster.ErrBusy: problem.Busy, cluster.ErrStorageFull: problem.StorageFull,
		} {
			n, s, key := newSourceNode(t)
			n.Failure = []error{nil, err} // CatchUp succeeds
			apitest.WantProblem(t, apitest.Call(t, s, c.method, apitest.SourcesPath+c.path, c.body, apitest.AsTenant(key)), kind)
			if len(n.Proposed()) != 1 {
				t.Errorf("%s %s after %v was tried %d times", c.method, c.path, err, len(n.Proposed()))
			}
		}
	}
}

// TestTenantsChangeSlowly: what they change is in the audit log for ever. An admin may change as much as it likes.
func TestTenantsChangeSlowly(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	const path = "/v1/admin/tenants/demo/sources/src_1"
	for i := range apitest.ChangeWindow * apitest.ChangesPerSecond {
		body := fmt.Sprintf(`{"maxConcurrency":%d}`, i)
		if w := apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", body, apitest.AsTenant(key)); w.Code != 200 {
			t.Fatalf("change %d: %d %s", i, w.Code, w.Body)
		}
	}
	before := len(n.Proposed())
	w := apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", `{"raw":true}`, apitest.AsTenant(key))
	apitest.WantQuota(t, w, `"changes";q=60;w=60`, `"changes";r=0;t=1`)
	apitest.WantProblem(t, w, problem.RateLimited)
	apitest.WantProblem(t, apitest.Call(t, s, "POST", "/v1/keys", `{}`, apitest.AsTenant(key)), problem.RateLimited)
	if len(n.Proposed()) != before {
		t.Error("something was changed")
	}
	if w := apitest.Call(t, s, "PATCH", path, `{"raw":true}`, apitest.AsAdmin); w.Code != 200 {
		t.Errorf("an admin: %d %s", w.Code, w.Body)
	}
}

// TestNothingIsStoredWithoutAKEK: neither by a node without keys, nor by one that lacks the tenant's.
func TestNothingIsStoredWithoutAKEK(t *testing.T) {
	t.Parallel()
	for name, vault := range map[string]*envelope.Vault{"none": nil, "another": apitest.KeyedVault(t)} {
		n, key := fakenode.New(t, "n1")
		addSource(t, n, apitest.KeyedVault(t), 1, "src_1")
		s := apitest.NewServer(t, n, func(c *api.Config) { c.Vault = vault })
		for _, c := range []struct{ method, path, body string }{
			{"POST", "", `{"provider":"github"}`},
			{"POST", "", `{"provider":"github","secrets":["x"]}`},
			{"POST", "/src_1/secrets", `{"secret":"x"}`},
			{"POST", "/src_1/signing-secret", ""},
			{"PATCH", "/src_1", `{"options":{"toleranceSeconds":60}}`},
		} {
			w := apitest.Call(t, s, c.method, apitest.SourcesPath+c.path, c.body, apitest.AsTenant(key))
			if name == "another" { // of the same id: the data key cannot be opened
				apitest.WantProblem(t, w, problem.Internal)
				continue
			}
			// The tenant has a data key, so a new key-encryption key would be of no use.
			doc := apitest.WantProblem(t, w, problem.NoKEK)
			assert.Contains(t, name+": problem", doc, "encrypted under k1, which is missing on this node", "--kek-file")
			assert.Lacks(t, name+": problem", doc, "kek generate")
		}
		if calls := n.Proposed(); len(calls) != 0 {
			t.Errorf("%s: %+v", name, calls)
		}
		// What needs no key works all the same.
		if w := apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", `{"enabled":false}`, apitest.AsTenant(key)); w.Code != 200 {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
		if w := apitest.Call(t, s, "DELETE", apitest.SourcesPath+"/src_1/secrets/sec_1", "", apitest.AsTenant(key)); w.Code != 200 {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	n, key := fakenode.New(t, "n1") // a tenant without a data key
	doc := apitest.WantProblem(t, apitest.Call(t, apitest.NewServer(t, n, nil), "POST", apitest.SourcesPath, `{"provider":"github"}`, apitest.AsTenant(key)), problem.NoKEK)
	if !strings.Contains(doc, "syllecta kek generate") {
		t.Error(doc)
	}
	if n.Directory().Tenant(1).DataKey != "" || len(n.Proposed()) != 0 {
		t.Error("something was stored")
	}
}

// TestTheFirstDataKeyStays: two nodes may make one at the same time.
func TestTheFirstDataKeyStays(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewSourceServer(t, n)
	first, err := s.Gateway.Vault.NewDataKey("ten_1")
	if err != nil {
		t.Fatal(err)
	}
	n.Rivals = []fsm.Command{fsm.PutDataKey{Tenant: 1, Wrapped: first}}
	made := apitest.MakeSource(t, s, key, `{"provider":"stripe","secrets":["`+apitest.StripeKey+`"]}`)
	if got := n.Directory().Tenant(1).DataKey; got != string(first) {
		t.Error("the first data key did not stay")
	}
	wantSecrets(t, s, n, made.ID, apitest.StripeKey)
}

// TestRivalsOfAChange has a source changed by somebody else between reading and writing it.
func TestRivalsOfAChange(t *testing.T) {
	t.Parallel()
	rival := func(src fsm.Source, callback string, revision uint64) fsm.Command {
		src.CallbackURL = callback
		return fsm.PutSource{Source: src, IfRevision: revision}
	}
	n, s, key := newSourceNode(t)
	src := *n.Directory().Source(1, "src_1")
	n.Rivals = []fsm.Command{rival(src, "https://rival.example/", src.Revision)}
	w := apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", `{"raw":true}`, apitest.AsTenant(key))
	if !strings.Contains(w.Body.String(), `"callbackUrl":"https://rival.example/","enabled":true,"raw":true`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	// Somebody who is always faster.
	src = *n.Directory().Source(1, "src_1")
	revision := src.Revision
	for i := range gatewayapi.MaxSourceTries {
		n.Rivals = append(n.Rivals, rival(src, fmt.Sprintf("https://%d.example/", i), revision))
		revision = n.Index + 1 + 2*uint64(i)
	}
	before := len(n.Proposed())
	doc := apitest.WantProblem(t, apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", `{"raw":false}`, apitest.AsTenant(key)), problem.Busy)
	assert.Contains(t, "problem", doc, "nothing was changed")
	assert.Equal(t, "tries", len(n.Proposed())-before, gatewayapi.MaxSourceTries)
	assert.Equal(t, "Raw", n.Directory().Source(1, "src_1").Raw, true)
	// Somebody who deletes it.
	n.Rivals = []fsm.Command{fsm.DeleteSource{Tenant: 1, PublicID: "src_1"}}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", apitest.SourcesPath+"/src_1/secrets", `{"secret":"x"}`, apitest.AsTenant(key)), problem.NotFound)
	// Somebody who takes the name.
	n.Rivals = []fsm.Command{fsm.PutSource{Source: src}}
	apitest.WantProblem(t, apitest.Call(t, s, "POST", apitest.SourcesPath, `{"provider":"stripe"}`, apitest.AsTenant(key)), problem.Conflict)
}

func TestSourceLimit(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	src := *n.Directory().Source(1, "src_1")
	for i := 1; i < fsm.MaxSourcesPerTenant; i++ {
		src.PublicID, src.Name = fmt.Sprintf("src_%d", i+1), fmt.Sprintf("n%d", i)
		n.Apply(fsm.PutSource{Source: src})
	}
	doc := apitest.WantProblem(t, apitest.Call(t, s, "POST", apitest.SourcesPath, `{"provider":"github"}`, apitest.AsTenant(key)), problem.LimitReached)
	if !strings.Contains(doc, `"limit":100`) {
		t.Error(doc)
	}
}

// TestWaitingEventsKeepTheirSource: what waits to be delivered is not forgotten by accident.
func TestWaitingEventsKeepTheirSource(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	apitest.Call(t, s, "PATCH", apitest.SourcesPath+"/src_1", `{"callbackUrl":"https://shop.example/"}`, apitest.AsTenant(key))
	for i := range 3 {
		n.Apply(fsm.AcceptEvent{Tenant: 1, Source: n.Directory().Source(1, "src_1").ID, Nonce: 7, ProviderID: fmt.Sprint(i)})
	}
	doc := apitest.WantProblem(t, apitest.Call(t, s, "DELETE", apitest.SourcesPath+"/src_1", "", apitest.AsTenant(key)), problem.Conflict)
	if !strings.Contains(doc, "3 undelivered events") {
		t.Error(doc)
	}
}

// TestForeignSourcesAreAbsent wants the same answer for another tenant's source as for none.
func TestForeignSourcesAreAbsent(t *testing.T) {
	t.Parallel()
	n, s, key := newSourceNode(t)
	n.Apply(fsm.CreateTenant{PublicID: "ten_2", Slug: "other"})
	addSource(t, n, s.Gateway.Vault, 2, "src_2")
	for _, c := range append(slices.Clone(sourceCalls[1:]), struct{ method, path, body, action string }{"GET", "/src_1", "", ""}) {
		for _, as := range []struct{ under, credentials string }{
			{apitest.SourcesPath, apitest.AsTenant(key)}, {"/v1/admin/tenants/demo/sources", apitest.AsAdmin},
		} {
			before := len(n.Proposed())
			var docs []string
			for _, id := range []string{"src_2", "src_9", "SRC_1", strings.Repeat("s", 5000)} {
				w := apitest.Call(t, s, c.method, as.under+strings.Replace(c.path, "src_1", id, 1), c.body, as.credentials)
				docs = append(docs, strings.Replace(apitest.WantProblem(t, w, problem.NotFound), w.Header().Get(apitest.RequestIDHeader), "", 1))
			}
			if docs = slices.Compact(docs); len(docs) != 1 || len(n.Proposed()) != before {
				t.Errorf("%s %s: %q", c.method, c.path, docs)
			}
		}
	}
	foreign := n.Directory().Source(2, "src_2")
	assert.MustNotEqual(t, "another tenant's source", foreign, nil)
	assert.Equal(t, "another tenant's callback URL", foreign.CallbackURL, "")
	assert.Equal(t, "another tenant's secrets", len(foreign.Secrets), 1)
}

// TestSecretsAreShownNowhere looks for secrets in answers, the log, what is proposed, and the state.
func TestSecretsAreShownNowhere(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	var logged bytes.Buffer
	vault := apitest.KeyedVault(t)
	s := apitest.NewServer(t, n, func(c *api.Config) {
		c.Vault = vault
		c.Logger = slog.New(slog.NewJSONHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	made := apitest.MakeSource(t, s, key, `{"provider":"stripe","secrets":["`+apitest.StripeKey+`"]}`)
	path := apitest.SourcesPath + "/" + made.ID
	var shown strings.Builder
	for _, c := range []struct{ method, path, body string }{
		{"POST", path + "/secrets", `{"secret":"` + apitest.StripeKey + `2"}`},
		{"POST", path + "/secrets", `{"secret":"` + apitest.StripeKey + `3","secret":1}`},
		{"POST", path + "/secrets", `{"secret":"` + apitest.StripeKey + `\u0000"}`},
		{"PATCH", path, `{"secrets":["` + apitest.StripeKey + `"],"raw":true}`},
		{"PATCH", path, `{"callbackUrl":"https://shop.example/"}`},
		{"GET", path, ""}, {"GET", apitest.SourcesPath, ""},
	} {
		shown.WriteString(apitest.Call(t, s, c.method, c.path, c.body, apitest.AsTenant(key)).Body.String())
	}
	for _, target := range []string{apitest.AuditPath, "/v1/admin/tenants/demo", "/v1/admin/tenants/demo/sources", "/metrics"} {
		shown.WriteString(apitest.Call(t, s, "GET", target, "", apitest.AsAdmin).Body.String())
	}
	for _, c := range n.Proposed() {
		shown.Write(fsm.Encode(c.Command))
	}
	fmt.Fprintf(&shown, "%s", logged.Bytes())
	signing := strings.TrimPrefix(made.SigningSecret, "whsec_")
	for _, secret := range []string{apitest.StripeKey, "canary", signing, string(unbase64(t, signing))} {
		if strings.Contains(shown.String(), secret) {
			t.Errorf("%q is shown", secret)
		}
	}
	if logged.Len() == 0 {
		t.Error("nothing was logged at all")
	}
}

func unbase64(t *testing.T, text string) []byte {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestSourcesThroughAFollower: a follower sends on what it is asked, as for any other change.
func TestSourcesThroughAFollower(t *testing.T) {
	t.Parallel()
	for _, mode := range []api.FollowerMode{api.FollowersRedirect, api.FollowersForward} {
		p := apitest.NewPair(t, mode)
		p.LeaderAPI.Gateway.Vault = apitest.KeyedVault(t)
		const body = `{"provider":"stripe","secrets":["` + apitest.StripeKey + `"]}`
		w := apitest.Call(t, p.FollowerAPI, "POST", apitest.SourcesPath, body, apitest.AsTenant(p.Key))
		if w.Code != 201 || !strings.Contains(w.Body.String(), `"signingSecret":"whsec_`) {
			t.Errorf("%s: %d %s", mode, w.Code, w.Body)
		}
		if len(p.Leader.Directory().Sources(1)) != 1 || len(p.Follower.Proposed()) != 0 {
			t.Errorf("%s: the follower has decided", mode)
		}
	}
}

func TestIngressURL(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	n.Server.Config.PublicURL = &url.URL{Scheme: "https", Host: "in.example"}
	w := apitest.Call(t, n.Server, "GET", "/v1/sources", "", apitest.AsTenant(n.Key))
	if !strings.Contains(w.Body.String(), `"ingressUrl":"https://in.example/v1/t/demo/webhooks/github?source=ci"`) {
		t.Error(w.Body)
	}
}
