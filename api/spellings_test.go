package api_test

import (
	"encoding/binary"
	"encoding/json"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

// wantTyped sends a request whose spelling the schemas do not describe. The response must have the status and the text.
func wantTyped(t *testing.T, s *apitest.Server, key, method, target, body string, status int, text string) *httptest.ResponseRecorder {
	t.Helper()
	w := apitest.CallWithUnknown(t, s, method, target, body, apitest.AsTenant(key))
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		t.Errorf("%s %s %q: got %d %s, want %d %s", method, target, body, w.Code, w.Body, status, text)
	}
	return w
}

func inUTF16(order binary.ByteOrder, text string) string {
	b, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(b)
}

func TestBodyWithAByteOrderMark(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	marked := func(body string) string { return "\ufeff" + body + "\r\n" }
	const id = `{"scope":"s","key":"é😀"`
	wantTyped(t, s, key, "POST", "/v1/record", marked(id+"}"), 200, `"locked":true`)
	wantTyped(t, s, key, "PUT", "/v1/record", marked(id+`,"body":"ß"}`), 200, `"ok":true`)
	wantTyped(t, s, key, "POST", "/v1/record", id+"}", 200, `"body":"ß"`)
	wantTyped(t, s, key, "POST", "/v1/batch", marked(`{"operations":[{"claim":`+id+`}}]}`), 200, `"body":"ß"`)
	wantTyped(t, s, key, "POST", "/v1/keys", marked(`{"name":"ß"}`), 201, `"name":"ß"`)
}

func TestBodyMustBeUTF8(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	const claim = `{"scope":"s","key":"k"}`
	for _, body := range []string{
		inUTF16(binary.LittleEndian, claim),
		inUTF16(binary.BigEndian, claim),
		inUTF16(binary.LittleEndian, "\ufeff"+claim),
		inUTF16(binary.BigEndian, "\ufeff"+claim),
		"\xff\xfe\x00\x00{\x00\x00\x00",
	} {
		wantTyped(t, s, key, "POST", "/v1/record", body, 400, "UTF-16 or UTF-32; send it as UTF-8")
	}
	wantTyped(t, s, key, "POST", "/v1/record", "{\"scope\":\"s\",\"key\":\"caf\xe9\"}", 400, "UTF-8")

	for _, charset := range []string{"UTF-16", "utf-16le", "iso-8859-1"} {
		w := apitest.Call(t, s, "POST", "/v1/record", claim, apitest.AsTenant(key), "Content-Type: application/json; charset="+charset)
		assert.Equal(t, "status for "+charset, w.Code, 415)
		if want := "send the body as UTF-8"; !strings.Contains(w.Body.String(), want) {
			t.Errorf("response for %s = %s, want %q", charset, w.Body, want)
		}
	}
}

func TestValuesInAnySpelling(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	for _, c := range []struct {
		method, target, body string
		status               int
		text                 string
	}{
		{"POST", "/v1/record", `{"scope":"s","key":2001,"ttlSeconds":3600.0,"lockMs":2e3}`, 200, `"leaseMs":2000`},
		{"PUT", "/v1/record", `{"scope":"s","key":2001,"status":201.0,"ifState":"LOCKED"}`, 200, `"ok":true`},
		{"POST", "/v1/record", `{"scope":"s","key":"2001"}`, 200, `"status":201`},
		{"POST", "/v1/record", `{"scope":"s","key":" 2001"}`, 200, `"locked":true`},
		{"DELETE", "/v1/record", `{"scope":"s","key":2001}`, 200, `"ok":true`},
		{"GET", "/v1/record?scope=s&key=2001", "", 200, `"absent"`},
		{"PUT", "/v1/record", `{"scope":"s","key":123456789012345678901234567890}`, 200, `"ok":true`},
		{"GET", "/v1/record?scope=s&key=123456789012345678901234567890", "", 200, `"completed"`},
		{"POST", "/v1/record", `{"scope":"s","key":20.10}`, 400, "put it in quotes"},
		{"DELETE", "/v1/record", `{"scope":"s","key":1e3}`, 400, "put it in quotes"},
		{"POST", "/v1/record", `{"scope":"s","key":"k","ttlSeconds":30.000}`, 400, "three digits is ambiguous"},
		{"POST", "/v1/keys", `{"expiresAt":"2100-12-25 10:00"}`, 201, `"expiresAt":"2100-12-25T10:00:00.000Z"`},
		{"GET", "/v1/events?from=12/01/2026", "", 400, "put the year first"},
		{"GET", "/v1/usage?from=2026/1/2&to=2026/1/3", "", 200, `"days":[]`},
	} {
		wantTyped(t, s, key, c.method, c.target, c.body, c.status, c.text)
	}
}

func TestFiltersInAnySpelling(t *testing.T) {
	t.Parallel()
	n := apitest.NewEventNode(t)
	last := time.UnixMilli(n.Events["i1"].ReceivedAtMs).UTC()
	for query, want := range map[string]struct{ ids, note string }{
		"provider=Stripe&counts=False":                                   {"s2 s1", ""},
		"source=CI+&status=Failed":                                       {"g1", ""},
		"status=delivered":                                               {"s1", ""},
		"from=" + url.QueryEscape(last.Format(time.DateTime)):            {"i1", ""},
		"from=" + last.In(time.FixedZone("", 3600)).Format(time.RFC3339): {"i1", ""},
		"provider=stripe&status=held":                                    {"", ""},
		"provider=strpie":                                                {"", `unknown provider "strpie"`},
		"provider=stripe&source=ci":                                      {"", `the tenant has no source "ci" for the provider stripe`},
	} {
		var page types.EventPage
		w := wantTyped(t, n.Server, n.Key, "GET", "/v1/events?"+query, "", 200, "")
		if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil {
			t.Fatal(err)
		}
		var ids []string
		for _, e := range page.Events {
			ids = append(ids, e.ID)
		}
		if note, _, _ := strings.Cut(page.Note, ";"); strings.Join(ids, " ") != want.ids || note != want.note {
			t.Errorf("%s: %q, %q", query, ids, page.Note)
		}
	}
	wantTyped(t, n.Server, n.Key, "POST", "/v1/replays", `{"provider":"strpie","status":"failed"}`, 200, "unknown provider")
}

func TestSecretsAsTheyArePasted(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	post := func(source, secret string) int {
		body := apitest.StripeEvent("evt_1", "x")
		signature := apitest.StripeHeader + webhook.SignStripe(secret, []byte(body), g.Server.Config.Now())
		return apitest.Call(t, g.Server, "POST", "/v1/t/demo/webhooks/stripe?source="+source, body, signature).Code
	}
	for i, pasted := range []string{"\ufeff" + apitest.Secret, apitest.Secret + " ", `"` + apitest.Secret + `"`, "\ufeff '" + apitest.Secret + "'\r\n"} {
		name := "new-" + strconv.Itoa(i)
		body, _ := json.Marshal(types.NewSource{Provider: "Stripe", Name: name, Secrets: []string{pasted}})
		wantTyped(t, g.Server, g.Key, "POST", "/v1/sources", string(body), 201, `"hint":"`+apitest.Secret[len(apitest.Secret)-4:]+`"`)
		stored := g.AddSource(t, fsm.Source{Provider: "stripe", Name: "old-" + strconv.Itoa(i)}, pasted)
		what := strconv.Quote(pasted)
		assert.Equal(t, what+": status for a new source", post(name, apitest.Secret), 200)
		assert.Equal(t, what+": status for a stored source", post(stored.Name, apitest.Secret), 200)
		assert.Equal(t, what+": status if signed as pasted", post(stored.Name, pasted), 200)
	}
	g.AddSource(t, fsm.Source{Provider: "stripe", Name: "blank"}, `""`, " ")
	if post("blank", "") == 200 {
		t.Error("an empty secret verifies")
	}
	wantTyped(t, g.Server, g.Key, "POST", "/v1/sources", `{"provider":"adyen","secrets":["\"00112233445566778899aabbccddeeff\" "]}`, 201, `"hint":"eeff"`)
}

func TestWebhookURLWithASlash(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	body := apitest.StripeEvent("evt_1", "x")
	apitest.WantBody(t, g.Post(t, "/v1/t/demo/webhooks/stripe/", body), 200, apitest.AcceptedReceipt)
	apitest.WantBody(t, g.Post(t, "/v1/t/demo/webhooks/Stripe/?source=default", body), 200, apitest.CachedReceipt)
	apitest.WantBody(t, g.Post(t, "/v1/t/demo/webhooks/stripe?source=default/", body), 200, apitest.CachedReceipt)
	apitest.WantBody(t, g.Post(t, "/v1/webhooks/stripe/", body, apitest.AsTenant(g.Key)), 200, apitest.CachedReceipt)
}

func TestPagesShowControls(t *testing.T) {
	t.Parallel()
	n, key := fakenode.New(t, "n1")
	s := apitest.NewServer(t, n, nil)
	wantTyped(t, s, key, "POST", "/v1/keys", `{"name":"shop\u202etxt"}`, 201, "")
	b := apitest.SignedIn(t, s, "\ufeff "+key+"\r\n")
	b.Want(b.Send("GET", "/backoffice/t/demo/keys", nil), 200, `shop<span class="control" title="U+202E">`)
}
