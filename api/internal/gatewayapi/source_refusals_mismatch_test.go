package gatewayapi_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"html"
	"maps"
	"net/http/httptest"
	"net/http/httputil"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
)

const (
	senderSecret = "00112233445566778899aabbccddeeff" // also valid as a hexadecimal key
	senderBody   = `{"id":"evt_1"}`
	senderRoute  = "/v1/t/demo/webhooks/generic"
	senderSource = "/v1/sources/src_generic_default"
)

// hmacSender imitates a sender without using Syllecta's own signing code.
type hmacSender struct {
	name    string
	hmac    string // the right value of the option
	headers func(now time.Time) []string
}

func macOf(algorithm func() hash.Hash, text string) []byte {
	mac := hmac.New(algorithm, []byte(senderSecret))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

func hexMAC(text string) string    { return hex.EncodeToString(macOf(sha256.New, text)) }
func base64MAC(text string) string { return base64.StdEncoding.EncodeToString(macOf(sha256.New, text)) }

func sendsHeader(line string) func(time.Time) []string {
	return func(time.Time) []string { return []string{line} }
}

var (
	goCardless  = hmacSender{"GoCardless", `{"header":"Webhook-Signature"}`, sendsHeader("Webhook-Signature: " + hexMAC(senderBody))}
	wooCommerce = hmacSender{"WooCommerce", `{"header":"X-WC-Webhook-Signature","encoding":"base64"}`,
		sendsHeader("X-WC-Webhook-Signature: " + base64MAC(senderBody))}
	paystack = hmacSender{"Paystack", `{"header":"x-paystack-signature","hash":"sha512"}`,
		sendsHeader("x-paystack-signature: " + hex.EncodeToString(macOf(sha512.New, senderBody)))}
	notion = hmacSender{"Notion", `{"header":"X-Notion-Signature","prefix":"sha256="}`,
		sendsHeader("X-Notion-Signature: sha256=" + hexMAC(senderBody))}
	intercom = hmacSender{"Intercom", `{"header":"X-Hub-Signature","prefix":"sha1=","hash":"sha1"}`,
		sendsHeader("X-Hub-Signature: sha1=" + hex.EncodeToString(macOf(sha1.New, senderBody)))}
	pagerDuty = hmacSender{"PagerDuty", `{"header":"X-PagerDuty-Signature","label":"v1"}`,
		sendsHeader("X-PagerDuty-Signature: v1=" + hexMAC("by another secret") + ",v1=" + hexMAC(senderBody))}
	// unusualHeader has a header whose name does not suggest a signature.
	unusualHeader = hmacSender{"an unusual header", `{"header":"X-Digest"}`, sendsHeader("X-Digest: " + hexMAC(senderBody))}

	mux = hmacSender{"Mux", `{"header":"Mux-Signature","label":"v1","timestampLabel":"t","signed":"{timestamp}.{body}"}`,
		func(now time.Time) []string {
			at := strconv.FormatInt(now.Unix(), 10)
			return []string{"Mux-Signature: t=" + at + ",v1=" + hexMAC(at+"."+senderBody)}
		}}
	workOS = hmacSender{"WorkOS", `{"header":"WorkOS-Signature","label":"v1","timestampLabel":"t","signed":"{timestamp}.{body}",` +
		`"separator":", ","timestampFormat":"unix-ms"}`,
		func(now time.Time) []string {
			at := strconv.FormatInt(now.UnixMilli(), 10)
			return []string{"WorkOS-Signature: t=" + at + ", v1=" + hexMAC(at+"."+senderBody)}
		}}
	box = hmacSender{"Box", `{"header":"box-signature-primary","encoding":"base64","signed":"{body}{timestamp}",` +
		`"timestampHeader":"box-delivery-timestamp","timestampFormat":"rfc3339"}`,
		func(now time.Time) []string {
			at := now.Format(time.RFC3339)
			return []string{"box-delivery-timestamp: " + at, "box-signature-primary: " + base64MAC(senderBody+at)}
		}}
	bigCommerce = hmacSender{"BigCommerce", `{"header":"webhook-signature","prefix":"v1,","encoding":"base64",` +
		`"signed":"{id}.{timestamp}.{body}","idHeader":"webhook-id","timestampHeader":"webhook-timestamp"}`,
		func(now time.Time) []string {
			at := strconv.FormatInt(now.Unix(), 10)
			return []string{"webhook-id: msg_1", "webhook-timestamp: " + at, "webhook-signature: v1," + base64MAC("msg_1."+at+"."+senderBody)}
		}}
)

// options returns the sender's right options, with the fields of the JSON object mistake replaced. null removes a field.
func (s hmacSender) options(t *testing.T, mistake string) []byte {
	t.Helper()
	var fields map[string]any
	for _, object := range []string{s.hmac, mistake} {
		if err := json.Unmarshal([]byte(object), &fields); err != nil {
			t.Fatal(err)
		}
	}
	maps.DeleteFunc(fields, func(_ string, value any) bool { return value == nil })
	options, err := json.Marshal(map[string]any{"hmac": fields})
	if err != nil {
		t.Fatal(err)
	}
	return options
}

// gateway returns a gateway that has a source for the sender.
func (s hmacSender) gateway(t *testing.T, mistake, secret string) *apitest.Gateway {
	t.Helper()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "generic", Options: s.options(t, mistake)}, secret)
	return g
}

func (s hmacSender) send(t *testing.T, g *apitest.Gateway) *httptest.ResponseRecorder {
	t.Helper()
	return apitest.Call(t, g.Server, "POST", senderRoute, senderBody, s.headers(g.Server.Config.Now())...)
}

// onlyRefusal returns the source's one reason for rejections.
func onlyRefusal(t *testing.T, g *apitest.Gateway) types.Refusal {
	t.Helper()
	all := apitest.Ask[types.Source](t, g, "GET", senderSource, "").Intake.Refusals
	if len(all) != 1 {
		t.Fatalf("refusals = %+v, want one", all)
	}
	return all[0]
}

// hmacMistakes are wrong options of a source, with the refusal that each causes.
var hmacMistakes = []struct {
	sender                        hmacSender
	mistake, reason, option, text string
}{
	{goCardless, `{"header":"X-Signature"}`, "wrong_signature", "hmac.header", "header is missing"},
	{unusualHeader, `{"header":"X-Hash"}`, "no_signature", "hmac.header", "header is missing"},
	{box, `{"header":"box-delivery-timestamp"}`, "wrong_signature", "hmac.header", "does not contain one"},
	{box, `{"timestampHeader":"box-timestamp"}`, "wrong_signature", "hmac.timestampHeader", "is missing"},
	{bigCommerce, `{"idHeader":"svix-id"}`, "wrong_signature", "hmac.idHeader", "is missing"},

	{notion, `{"prefix":null}`, "wrong_signature", "hmac.prefix", "set hmac.prefix"},
	{bigCommerce, `{"prefix":null}`, "wrong_signature", "hmac.prefix", "set hmac.prefix"},
	{notion, `{"prefix":"sha256"}`, "wrong_signature", "hmac.prefix", "differs"},
	{bigCommerce, `{"prefix":"v1="}`, "wrong_signature", "hmac.prefix", "differs"},
	{goCardless, `{"prefix":"sha256="}`, "wrong_signature", "hmac.prefix", "remove hmac.prefix"},

	{wooCommerce, `{"encoding":null}`, "wrong_signature", "hmac.encoding", "to base64"},
	{bigCommerce, `{"encoding":null}`, "wrong_signature", "hmac.encoding", "to base64"},
	{goCardless, `{"encoding":"base64"}`, "wrong_signature", "hmac.encoding", "to hex"},
	{mux, `{"encoding":"base64"}`, "wrong_signature", "hmac.encoding", "to hex"},

	{paystack, `{"hash":null}`, "wrong_signature", "hmac.hash", "to sha512"},
	{intercom, `{"hash":null}`, "wrong_signature", "hmac.hash", "to sha1"},
	{wooCommerce, `{"hash":"sha1"}`, "wrong_signature", "hmac.hash", "to sha256"},

	{workOS, `{"separator":null}`, "wrong_signature", "hmac.separator", "including any space"},
	{mux, `{"separator":";"}`, "wrong_signature", "hmac.separator", "different separator"},
	{pagerDuty, `{"separator":" "}`, "wrong_signature", "hmac.separator", "different separator"},

	{pagerDuty, `{"label":null}`, "wrong_signature", "hmac.label", "set hmac.label"},
	{pagerDuty, `{"label":null,"prefix":"v1="}`, "wrong_signature", "hmac.label", "without hmac.prefix"},
	{mux, `{"label":null,"timestampLabel":null,"signed":null}`, "wrong_signature", "hmac.label", "set hmac.label"},
	{mux, `{"label":"v0"}`, "wrong_signature", "hmac.label", "configured label"},
	{wooCommerce, `{"label":"v1"}`, "wrong_signature", "hmac.label", "remove hmac.label"},
	{bigCommerce, `{"label":"v1","prefix":null}`, "wrong_signature", "hmac.label", "remove hmac.label"},
	{mux, `{"timestampLabel":"ts"}`, "wrong_signature", "hmac.timestampLabel", "configured label"},

	{workOS, `{"timestampFormat":null}`, "wrong_signature", "hmac.timestampFormat", "to unix-ms"},
	{box, `{"timestampFormat":null}`, "wrong_signature", "hmac.timestampFormat", "to rfc3339"},
	{mux, `{"timestampFormat":"rfc3339"}`, "wrong_signature", "hmac.timestampFormat", "in seconds"},
	{mux, `{"timestampFormat":"unix-ms"}`, "old_timestamp", "hmac.timestampFormat", "in seconds"},
	{bigCommerce, `{"timestampHeader":"webhook-id"}`, "wrong_signature", "hmac.timestampFormat", "hmac.timestampHeader"},

	// These two mistakes leave the form of a request as it is.
	{goCardless, `{"key":"hex"}`, "wrong_signature", "", "hmac.key"},
	{box, `{"signed":"{timestamp}{body}"}`, "wrong_signature", "", "hmac.signed"},
}

func TestMistakeInHMACIsExplained(t *testing.T) {
	t.Parallel()
	for _, c := range hmacMistakes {
		t.Run(c.sender.name+" "+c.mistake, func(t *testing.T) {
			t.Parallel()
			g := c.sender.gateway(t, c.mistake, senderSecret)
			assert.Equal(t, "status", c.sender.send(t, g).Code, 400)
			got := onlyRefusal(t, g)
			assert.Equal(t, "reason", got.Reason, c.reason)
			assert.Equal(t, "option", got.Option, c.option)
			assert.Contains(t, "text", got.Text, c.text)
			assert.Contains(t, "text", got.Text, c.option)

			apitest.Ask[types.Source](t, g, "PATCH", senderSource, `{"options":`+string(c.sender.options(t, "{}"))+`}`)
			assert.Equal(t, "status with the right options", c.sender.send(t, g).Code, 200)
		})
	}
}

func TestWrongSecretIsNotBlamedOnAnOption(t *testing.T) {
	t.Parallel()
	for _, sender := range []hmacSender{goCardless, wooCommerce, paystack, notion, intercom, pagerDuty, mux, workOS, box, bigCommerce} {
		g := sender.gateway(t, "{}", "another secret")
		sender.send(t, g)
		got := onlyRefusal(t, g)
		assert.Equal(t, sender.name+": option", got.Option, "")
		assert.Contains(t, sender.name+": text", got.Text, "the signature matches no secret")
	}
}

func TestLateWebhookIsNotBlamedOnAnOption(t *testing.T) {
	t.Parallel()
	for _, age := range []time.Duration{time.Hour, 3 * 365 * 24 * time.Hour} {
		g := mux.gateway(t, "{}", senderSecret)
		apitest.Call(t, g.Server, "POST", senderRoute, senderBody, mux.headers(g.Server.Config.Now().Add(-age))...)
		got := onlyRefusal(t, g)
		assert.Equal(t, "option", got.Option, "")
		assert.Equal(t, "text", got.Text, "the signature is valid, but its timestamp is outside the tolerance")
	}
}

func TestScannerIsNotBlamedOnAnOption(t *testing.T) {
	t.Parallel()
	g := goCardless.gateway(t, "{}", senderSecret)
	goCardless.send(t, g)
	apitest.Call(t, g.Server, "POST", senderRoute, "{}")
	assert.Equal(t, "text", onlyRefusal(t, g).Text, "no signature")
}

func TestMissingHMACOptionIsExplained(t *testing.T) {
	t.Parallel()
	g := apitest.NewGateway(t, nil)
	g.AddSource(t, fsm.Source{Provider: "generic"}, senderSecret)
	goCardless.send(t, g)
	assert.Equal(t, "option", onlyRefusal(t, g).Option, "hmac")
}

// wireForm returns a response's status, headers and body, without the request's id.
func wireForm(t *testing.T, w *httptest.ResponseRecorder) string {
	t.Helper()
	dump, err := httputil.DumpResponse(w.Result(), true)
	if err != nil {
		t.Fatal(err)
	}
	var doc types.Problem
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil || doc.RequestID == "" {
		t.Fatalf("got %s and %v, want a problem with a request id", w.Body, err)
	}
	return string(bytes.ReplaceAll(dump, []byte(doc.RequestID), []byte("ID")))
}

func TestSenderLearnsNothingAboutAMistake(t *testing.T) {
	t.Parallel()
	want := wireForm(t, goCardless.send(t, goCardless.gateway(t, "{}", "another secret")))
	assert.Contains(t, "the response to a wrong secret", want, `"the signature matches no secret of the source, or it is too old; nothing was accepted"`)
	for _, c := range hmacMistakes {
		got := wireForm(t, c.sender.send(t, c.sender.gateway(t, c.mistake, senderSecret)))
		assert.Equal(t, "the response to "+c.sender.name+" with "+c.mistake, got, want)
	}
}

func TestMistakeIsInTheWarningAndTheBackoffice(t *testing.T) {
	t.Parallel()
	g := wooCommerce.gateway(t, `{"encoding":null}`, senderSecret)
	for range 3 {
		wooCommerce.send(t, g)
	}
	const text = "the signature is in base64; set hmac.encoding to base64"
	apitest.WantWarnings(t, g.Server, "/v1/warnings", apitest.AsTenant(g.Key),
		"error source_refusing: generic/default has rejected 3 webhooks, and accepted none since: "+text)
	assert.Equal(t, "refusing.option", apitest.Ask[types.Source](t, g, "GET", senderSource, "").Intake.Refusing.Option, "hmac.encoding")

	b := apitest.SignedIn(t, g.Server, fakenode.AdminToken)
	b.Want(b.Send("GET", apitest.SourcePages, nil), 200, html.EscapeString(text))
	b.Want(b.Send("GET", apitest.SourcePages+"/src_generic_default", nil), 200, html.EscapeString(text), "Change the options")

	g.Node.Advance(time.Second)
	apitest.Ask[types.Source](t, g, "PATCH", senderSource, `{"options":`+string(wooCommerce.options(t, "{}"))+`}`)
	wooCommerce.send(t, g)
	page := b.Send("GET", apitest.SourcePages+"/src_generic_default", nil).Body.String()
	assert.Equal(t, "the page asks for a change after the correction", strings.Contains(page, "Change the options"), false)
}

func TestNextMistakeReplacesACorrectedOne(t *testing.T) {
	t.Parallel()
	g := workOS.gateway(t, `{"separator":null,"timestampFormat":null}`, senderSecret)
	for range 5 {
		workOS.send(t, g)
	}
	assert.Equal(t, "the first option", onlyRefusal(t, g).Option, "hmac.separator")

	apitest.Ask[types.Source](t, g, "PATCH", senderSource, `{"options":`+string(workOS.options(t, `{"timestampFormat":null}`))+`}`)
	workOS.send(t, g)
	got := onlyRefusal(t, g)
	assert.Equal(t, "the second option", got.Option, "hmac.timestampFormat")
	assert.Equal(t, "count", got.Count, 6)
}

func TestVariedRequestsShareOneRowWithoutTheirContent(t *testing.T) {
	t.Parallel()
	g := goCardless.gateway(t, "{}", senderSecret)
	for _, value := range []string{"canary", "canary=" + hexMAC(""), "t=canary,v1=" + hexMAC(""), base64MAC(""), strings.Repeat("canary,", 1_000)} {
		apitest.Call(t, g.Server, "POST", senderRoute, senderBody, "Webhook-Signature: "+value)
		rows := g.Server.Facts().Refusals
		assert.Equal(t, "rows", len(rows), 1)
		kept := fmt.Sprint(rows, onlyRefusal(t, g))
		assert.Equal(t, "a part of the request is in "+kept, strings.Contains(kept, "canary"), false)
	}
}
