package apitest

import (
	"bytes"
	"encoding/json"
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

// Call sends one request to h, as Respond does. Headers are "Name: value" lines.
func Call(t testing.TB, h http.Handler, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	return Respond(t, h, r)
}

// Respond passes a request to h, and returns the response. It checks both against openapi.json.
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

// RewritesDescription turns off the checks against openapi.json. It is set while that file is being generated.
var RewritesDescription bool

var readDescription = sync.OnceValues(func() (*openapicheck.Description, error) {
	return openapicheck.Parse(testhook.OpenAPI)
})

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

// WantProblem checks that a response is a problem of the given kind, and returns its body. It consumes w.Body.
func WantProblem(t testing.TB, w *httptest.ResponseRecorder, kind *problem.Kind) string {
	t.Helper()
	body, _ := io.ReadAll(w.Body)
	if w.Code != kind.Status || !bytes.Contains(body, []byte(`"code":"`+kind.Code+`"`)) {
		t.Fatalf("got %d %s, want %d %s", w.Code, body, kind.Status, kind.Code)
	}
	const want = "application/problem+json"
	if got := w.Header().Get("Content-Type"); got != want {
		t.Fatalf("Content-Type = %q, want %q", got, want)
	}
	return string(body)
}

// WantBody checks the status of a response, and its body byte for byte.
func WantBody(t testing.TB, w *httptest.ResponseRecorder, status int, body string) {
	t.Helper()
	if w.Code != status || w.Body.String() != body {
		t.Fatalf("got  %d %s\nwant %d %s", w.Code, w.Body, status, body)
	}
}

// CheckStatus checks the status of a response, and returns whether it is the wanted one. request names the request in a failure.
func CheckStatus(t testing.TB, request string, w *httptest.ResponseRecorder, want int) bool {
	t.Helper()
	if w.Code != want {
		t.Errorf("%s: status = %d, want %d; body: %s", request, w.Code, want, w.Body)
	}
	return w.Code == want
}

// MustHaveStatus is CheckStatus, but ends the test.
func MustHaveStatus(t testing.TB, request string, w *httptest.ResponseRecorder, want int) {
	t.Helper()
	if !CheckStatus(t, request, w, want) {
		t.FailNow()
	}
}

// mustDecode is MustHaveStatus, and also decodes the JSON body into out.
func mustDecode(t testing.TB, request string, w *httptest.ResponseRecorder, status int, out any) {
	t.Helper()
	MustHaveStatus(t, request, w, status)
	if err := json.Unmarshal(w.Body.Bytes(), out); err != nil {
		t.Fatalf("%s: decoding %s: %v", request, w.Body, err)
	}
}

// Must returns a function that takes a value and an error, as a call returns them. That function stops the test if the error
// is not nil, and otherwise returns the value.
func Must[Out any](t *testing.T) func(*Out, error) *Out {
	return func(out *Out, err error) *Out {
		t.Helper()
		if err != nil {
			t.Fatalf("%T: %v", out, err)
		}
		return out
	}
}

// From works like Call, but the request comes from the client address in the parameter remote.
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

// Attempt sends a request that reads a record. The request comes from the client address in the parameter remote.
func Attempt(t testing.TB, s *Server, remote string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return From(t, s, remote, "GET", "/v1/record?scope=s&key=k", "", headers...)
}

// CallWithUnknown is Call for a request that deliberately violates openapi.json. The request's query and body are not
// checked, but the response is. auth is one header line.
func CallWithUnknown(t *testing.T, h http.Handler, method, target, body, auth string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	w := httptest.NewRecorder()
	name, value, _ := strings.Cut(auth, ": ")
	r.Header.Set(name, value)
	h.ServeHTTP(w, r)
	wantDescribed(t, &openapicheck.Exchange{
		Method: method, Target: r.URL.Path, Status: w.Code, Header: w.Header(), Response: w.Body.Bytes(),
	})
	return w
}
