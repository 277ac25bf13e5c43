package apitest

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/testhook"
	"github.com/syllecta/syllecta/api/openapicheck"
)

// Call makes one request. Headers are "Name: value" lines.
func Call(t testing.TB, h http.Handler, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	return Respond(t, h, r)
}

// Respond has a server respond to a request, and compares both with the description of the API.
func Respond(t testing.TB, h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	t.Helper()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	wantDescribed(t, &openapicheck.Exchange{
		Method: r.Method, Target: r.RequestURI, Request: body, Status: w.Code, Header: w.Header(), Response: w.Body.Bytes(),
	})
	return w
}

// RewritesDescription turns the comparison with openapi.json off, while that file is generated.
var RewritesDescription bool

var readDescription = sync.OnceValues(func() (*openapicheck.Description, error) { return openapicheck.Parse(testhook.OpenAPI) })

// wantDescribed checks that the API's description allows a request and its response.
func wantDescribed(t testing.TB, x *openapicheck.Exchange) {
	t.Helper()
	if RewritesDescription {
		return // the description is about to change
	}
	description, err := readDescription()
	if err != nil {
		t.Fatal(err)
	}
	if err := description.Check(x); err != nil {
		t.Errorf("not as openapi.json describes it: %v", err)
	}
}

// AsTenant is the header line with an API key.
func AsTenant(apiKey string) string { return "Authorization: Bearer " + apiKey }

// AsAdmin is the header line with the admin token.
const AsAdmin = "Authorization: Bearer " + fakenode.AdminToken

// WantProblem checks an answer's status and code, and returns the document.
func WantProblem(t testing.TB, w *httptest.ResponseRecorder, kind *problem.Kind) string {
	t.Helper()
	body, _ := io.ReadAll(w.Body)
	if w.Code != kind.Status || !bytes.Contains(body, []byte(`"code":"`+kind.Code+`"`)) {
		t.Fatalf("got %d %s, want %d %s", w.Code, body, kind.Status, kind.Code)
	}
	if got := w.Header().Get("Content-Type"); got != "application/problem+json" {
		t.Fatalf("content type %q", got)
	}
	return string(body)
}

// WantBody checks a whole answer, byte for byte.
func WantBody(t testing.TB, w *httptest.ResponseRecorder, status int, body string) {
	t.Helper()
	if w.Code != status || w.Body.String() != body {
		t.Fatalf("got  %d %s\nwant %d %s", w.Code, w.Body, status, body)
	}
}

// Must returns the result of a call that succeeds.
func Must[Out any](t *testing.T) func(*Out, error) *Out {
	return func(out *Out, err error) *Out {
		t.Helper()
		if err != nil {
			t.Fatalf("%T: %v", out, err)
		}
		return out
	}
}

// From makes a request from that address.
func From(t testing.TB, s *Server, remote, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.RemoteAddr = remote
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	return Respond(t, s, r)
}

// Attempt reads a record from that address.
func Attempt(t testing.TB, s *Server, remote string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return From(t, s, remote, "GET", "/v1/record?scope=s&key=k", "", headers...)
}

// CallWithUnknown is Call for a request that is meant to differ from the description. Its response must not.
func CallWithUnknown(t *testing.T, h http.Handler, method, target, body, auth string) *httptest.ResponseRecorder {
	t.Helper()
	r, w := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	name, value, _ := strings.Cut(auth, ": ")
	r.Header.Set(name, value)
	h.ServeHTTP(w, r)
	wantDescribed(t, &openapicheck.Exchange{Method: method, Target: r.URL.Path, Status: w.Code, Header: w.Header(), Response: w.Body.Bytes()})
	return w
}
