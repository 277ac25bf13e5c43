package apitest

import (
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/types"
)

// Browser sends requests to the Backoffice of a server, and keeps the session cookie between them.
type Browser struct {
	T      *testing.T
	Server *Server
	Cookie string
}

// Send sends a request as a browser does. Headers are "Name: value" lines.
func (b *Browser) Send(method, path string, form url.Values, headers ...string) *httptest.ResponseRecorder {
	b.T.Helper()
	r := httptest.NewRequest(method, "http://node.example:4000"+path, strings.NewReader(form.Encode()))
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	if b.Cookie != "" {
		r.Header.Set("Cookie", b.Cookie)
	}
	w := httptest.NewRecorder()
	b.Server.ServeHTTP(w, r)
	for _, c := range w.Result().Cookies() {
		b.Cookie = c.Name + "=" + c.Value
		if c.MaxAge < 0 {
			b.Cookie = ""
		}
	}
	return w
}

// SignedIn returns a browser that has signed in with an API key or the admin token.
func SignedIn(t *testing.T, s *Server, secret string) *Browser {
	t.Helper()
	b := &Browser{T: t, Server: s}
	w := b.Send("POST", "/backoffice/sign-in", url.Values{"key": {secret}, "next": {"/backoffice"}})
	if w.Code != http.StatusSeeOther || b.Cookie == "" {
		t.Fatalf("signing in: %d %s", w.Code, w.Body)
	}
	return b
}

// Want checks the status of a page, and that the page contains all texts.
func (b *Browser) Want(w *httptest.ResponseRecorder, status int, texts ...string) {
	b.T.Helper()
	if w.Code != status {
		b.T.Fatalf("got %d %s, want %d", w.Code, w.Body, status)
	}
	for _, text := range texts {
		if !strings.Contains(w.Body.String(), text) {
			b.T.Errorf("%q is not on the page: %s", text, w.Body)
		}
	}
}

const SourcePages = "/backoffice/t/demo/sources"

var hiddenField = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)

// HiddenFields returns the hidden fields of a page.
func HiddenFields(w *httptest.ResponseRecorder) url.Values {
	form := url.Values{}
	for _, field := range hiddenField.FindAllStringSubmatch(w.Body.String(), -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	return form
}

// Submit opens the page at path, and posts its hidden fields together with form, which is written like a URL's query. It
// follows a redirect, and returns the resulting page. That page must have the given status and contain the given texts. It
// must not contain the word "canary", which the tests put into secrets in order to detect leaks.
func (b *Browser) Submit(path, form string, status int, texts ...string) string {
	b.T.Helper()
	typed, err := url.ParseQuery(form)
	if err != nil {
		b.T.Fatal(err)
	}
	values := HiddenFields(b.Send("GET", path, nil))
	maps.Copy(values, typed)
	w := b.Send("POST", path, values)
	if w.Code == http.StatusSeeOther {
		next, _, _ := strings.Cut(w.Header().Get("Location"), "#")
		w = b.Send("GET", next, nil)
	}
	b.Want(w, status, texts...)
	if strings.Contains(w.Body.String(), "canary") {
		b.T.Errorf("%s shows the provider's secret", path)
	}
	return w.Body.String()
}

const (
	AdminLinks = "/v1/admin/sign-in-links"
	OwnLinks   = "/v1/sign-in-links"
	DemoPage   = "/backoffice/t/demo"
)

// NewLink creates a sign-in link by a POST to path. It returns the link's id, and the part of the link's URL that begins
// with "/backoffice/".
func NewLink(t *testing.T, s *Server, path, credentials, body string) (id, link string) {
	t.Helper()
	var made types.SignInLink
	w := Call(t, s, "POST", path, body, credentials)
	mustDecode(t, "POST "+path, w, 201, &made)
	return made.ID, made.URL[strings.Index(made.URL, "/backoffice/"):]
}

// ByLink returns a browser that has signed in with a link.
func ByLink(t *testing.T, s *Server, link string) *Browser {
	t.Helper()
	b := &Browser{T: t, Server: s}
	b.Want(b.Send("POST", link, nil), 303)
	return b
}
