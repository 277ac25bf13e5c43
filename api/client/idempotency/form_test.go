package idempotency

import (
	"io"
	"mime/multipart"
	"net/http"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/assert"
)

// behindCSRFCheck returns a protected handler whose form is parsed before the middleware runs.
func behindCSRFCheck(protected http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.PostFormValue("csrf")
		protected.ServeHTTP(w, r)
	})
}

func echoAmount(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.PostFormValue("amount")) }

func postForm(body string) *http.Request {
	r := post("/", body)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

// postMultipart has a new boundary each time.
func postMultipart(amount, invoice string) *http.Request {
	var body strings.Builder
	form := multipart.NewWriter(&body)
	form.WriteField("amount", amount)
	io.WriteString(assert.MustGet(form.CreateFormFile("invoice", "invoice.txt")), invoice)
	form.Close()
	r := post("/", body.String())
	r.Header.Set("Content-Type", form.FormDataContentType())
	return r
}

func TestAParsedFormIsCompared(t *testing.T) {
	t.Parallel()
	h := behindCSRFCheck(protect(t, fake(t), Config{}, echoAmount))
	expect(t, h, postForm("amount=50&to=bob"), "200 50")
	expect(t, h, postForm("amount=80&to=bob"), "422")
	expect(t, h, postForm(""), "422")
	replay := expect(t, h, postForm("to=bob&amount=50"), "200 replayed 50")
	assert.Equal(t, formHeader, replay.Header.Get(formHeader), "")
}

func TestAParsedMultipartFormIsCompared(t *testing.T) {
	t.Parallel()
	h := behindCSRFCheck(protect(t, fake(t), Config{}, echoAmount))
	expect(t, h, postMultipart("50", "one"), "200 50")
	expect(t, h, postMultipart("80", "one"), "422")
	expect(t, h, postMultipart("50", "two"), "422")
	expect(t, h, postMultipart("50", "one"), "200 replayed 50")
}

func TestAConsumedBodyIsRefused(t *testing.T) {
	t.Parallel()
	behindBodyReader := func(protected http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			protected.ServeHTTP(w, r)
		})
	}
	h := protect(t, fake(t), Config{}, created)
	expect(t, behindBodyReader(h), post("/", `{"amount":50}`), "500")
	expect(t, behindBodyReader(behindCSRFCheck(h)), postForm("amount=50"), "500")
	expect(t, behindBodyReader(h), post("/", ""), "201 paid")

	byPath := func(r *http.Request, _ []byte) string { return r.URL.Path }
	expect(t, behindBodyReader(protect(t, fake(t), Config{Fingerprint: byPath}, created)), post("/", `{"amount":50}`), "201 paid")

	withoutFields := post("/", "--b--\r\n")
	withoutFields.Header.Set("Content-Type", "multipart/form-data; boundary=b")
	expect(t, behindCSRFCheck(protect(t, fake(t), Config{}, created)), withoutFields, "201 paid")
}

func TestAFingerprintDecidesAboutAParsedForm(t *testing.T) {
	t.Parallel()
	byAmount := func(r *http.Request, _ []byte) string { return r.PostForm.Get("amount") }
	h := behindCSRFCheck(protect(t, fake(t), Config{Fingerprint: byAmount}, echoAmount))
	expect(t, h, postForm("amount=50&csrf=a"), "200 50")
	expect(t, h, postForm("amount=80&csrf=a"), "422")
	expect(t, h, postForm("amount=50&csrf=b"), "200 replayed 50")
}

// Releases up to 0.16.0 hashed a parsed form as an empty body. A 422 would tell the retry to pay again with a new key.
func TestAnOlderRecordOfAParsedFormIsReplayed(t *testing.T) {
	t.Parallel()
	c := fake(t)
	sum := hash("POST\n\n\napplication/x-www-form-urlencoded\n")
	_, err := c.CompleteRecord(t.Context(), types.Completion{
		Scope:   "payments",
		Key:     recordKey("alice", "k"),
		Headers: marshal(map[string]string{formatHeader: asJSON, requestHeader: sum}),
		Body:    []byte("50"),
	})
	assert.Must(t, err)
	expect(t, behindCSRFCheck(protect(t, c, Config{}, echoAmount)), postForm("amount=50"), "200 replayed 50")
}
