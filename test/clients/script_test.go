package clients

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
)

const (
	httpScope = "http"
	docsURL   = "https://example.com/idempotency"
)

// script tells a server's handler how to respond.
type script struct {
	Status  int         `json:"status"`
	Headers [][2]string `json:"headers"` // each character of a value stands for one byte, as in Node and Python
	Body    []byte      `json:"body"`
	Stream  bool        `json:"stream"`
	Throw   bool        `json:"throw"`
}

// latin1 returns the bytes of a header's value in a script.
func latin1(value string) string {
	var b []byte
	for _, r := range value {
		b = append(b, byte(r))
	}
	return string(b)
}

var created = script{Status: 201, Headers: [][2]string{{"content-type", "application/json; charset=utf-8"}}, Body: []byte(`{"id":1}`)}

// httpRequest says how a request differs from a POST of {"amount":1} with the key k.
type httpRequest struct {
	Method, ContentType, User string
	AcceptEncoding            string
	Suffix                    string   // follows the path
	Keys                      []string // the lines of Idempotency-Key
	KeyBytes                  int      // makes the key that long
	Body                      *string
	Principal                 string // replaces the test's name and User
	Anonymous                 bool   // makes the principal empty
	Padding                   int    // spaces before the body
}

// exchange is a request to a server, and what came of it.
type exchange struct {
	script      script
	recordKey   string // if the key is k
	fingerprint string
	runs        atomic.Int32
	proceed     chan struct{} // the handler responds when this is closed
	done        chan error
	*http.Response
	body []byte
}

// browser opens a connection for each request, because net/http repeats a request with an Idempotency-Key if a used one breaks.
var browser = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

// begin sends a request. Its principal is the test, so tests share no record.
func begin(t *testing.T, url string, r httpRequest, s script) *exchange {
	t.Helper()
	body := strings.Repeat(" ", r.Padding) + *cmp.Or(r.Body, new(`{"amount":1}`))
	x := &exchange{script: s, proceed: make(chan struct{}), done: make(chan error, 1)}
	director := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got, _ := io.ReadAll(r.Body); string(got) != body {
			t.Errorf("the handler read %d bytes %.40q, want %d bytes %.40q", len(got), got, len(body), body)
		}
		x.runs.Add(1)
		select {
		case <-x.proceed:
		case <-t.Context().Done():
		}
		json.NewEncoder(w).Encode(s)
	}))
	t.Cleanup(director.Close)

	req, err := http.NewRequestWithContext(t.Context(), cmp.Or(r.Method, "POST"), url+r.Suffix, strings.NewReader(body))
	assert.Must(t, err)
	if r.Keys == nil {
		r.Keys = []string{strings.Repeat("k", max(1, r.KeyBytes))}
	}
	req.Header = http.Header{"Idempotency-Key": r.Keys, "X-User": {cmp.Or(r.Principal, t.Name()+r.User)}, "X-Script": {director.URL}}
	if body != "" || r.ContentType != "" {
		req.Header.Set("Content-Type", cmp.Or(r.ContentType, "application/json"))
	}
	if r.AcceptEncoding != "" {
		req.Header.Set("Accept-Encoding", r.AcceptEncoding)
	}
	if r.Anonymous {
		req.Header.Set("X-User", "")
	}
	x.recordKey = sha256Hex(req.Header.Get("X-User"))[:32] + ":k"
	x.fingerprint = sha256Hex(req.Method, req.URL.EscapedPath(), req.URL.RawQuery, req.Header.Get("Content-Type"), body[:min(len(body), 1<<20)])
	go func() {
		var err error
		if x.Response, err = browser.RoundTrip(req); err == nil {
			x.body, err = io.ReadAll(x.Body)
			x.Body.Close()
		}
		x.done <- err
	}()
	return x
}

func sha256Hex(lines ...string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(lines, "\n"))))
}

// hold waits until the handler runs.
func (x *exchange) hold(t *testing.T) *exchange {
	t.Helper()
	eventually(t, "the handler runs", func() bool { return x.runs.Load() > 0 })
	return x
}

// finish lets the handler respond, and waits for the response.
func (x *exchange) finish(t *testing.T) *exchange {
	t.Helper()
	close(x.proceed)
	assert.Must(t, receive(t, "the response", x.done))
	return x
}

func (x *exchange) String() string {
	return fmt.Sprintf("%d runs, status %d, %v, %d bytes %.300q", x.runs.Load(), x.StatusCode, x.Header, len(x.body), x.body)
}

func (x *exchange) wantRun(t *testing.T) {
	t.Helper()
	x.want(t, 1, x.script.Body, map[string]string{"idempotent-replayed": ""})
}

// unreplayedHeaders are the headers in the tests that only the first caller gets.
var unreplayedHeaders = []string{
	"set-cookie", "authorization", "ratelimit", "ratelimit-policy", "x-ratelimit-remaining", "x-rate-limit-reset", "syllecta-later",
}

func (x *exchange) wantReplay(t *testing.T, body []byte) {
	t.Helper()
	headers := map[string]string{"idempotent-replayed": "true"}
	for _, name := range unreplayedHeaders {
		headers[name] = ""
	}
	x.want(t, 0, body, headers)
}

// wantNotKept wants the problem that replaces a saved response whose body was not kept.
func (x *exchange) wantNotKept(t *testing.T) {
	t.Helper()
	x.wantProblem(t, 500)
	var p struct{ Code, Detail string }
	assert.Must(t, json.Unmarshal(x.body, &p))
	assert.Equal(t, "the code", p.Code, "value_not_kept")
	if !strings.Contains(p.Detail, strconv.Itoa(x.script.Status)) {
		t.Errorf("the detail is %q, want it to name the status %d", p.Detail, x.script.Status)
	}
	assert.Equal(t, "Idempotent-Replayed", x.Header.Get("Idempotent-Replayed"), "true")
	assert.Equal(t, "Idempotent-Body-Omitted", x.Header.Get("Idempotent-Body-Omitted"), "true")
	for _, h := range x.script.Headers {
		if x.Header.Get(h[0]) == h[1] {
			t.Errorf("the problem has the saved header %s", h[0])
		}
	}
}

// want compares the response with the script, but for the given headers.
func (x *exchange) want(t *testing.T, runs int32, body []byte, headers map[string]string) {
	t.Helper()
	if x.runs.Load() != runs || x.StatusCode != x.script.Status || !bytes.Equal(x.body, body) {
		t.Fatalf("got %s\nwant %d runs, status %d, %d bytes %.300q", x, runs, x.script.Status, len(body), body)
	}
	want := http.Header{"Syllecta-Body": nil, "Syllecta-Request": nil, "Syllecta-Bytes": nil, "Idempotent-Body-Omitted": nil}
	for _, h := range x.script.Headers {
		want.Add(h[0], latin1(h[1]))
	}
	for name, value := range headers {
		want.Set(name, value)
	}
	for name, values := range want {
		if strings.Join(x.Header[name], ", ") != strings.Join(values, ", ") {
			t.Fatalf("got %s\nwant %s: %q", x, name, values)
		}
	}
}

// wantServerError is for mistakes in the server's configuration, which each framework reports in its own way.
func (x *exchange) wantServerError(t *testing.T) {
	t.Helper()
	if x.runs.Load() != 0 || x.StatusCode < 500 {
		t.Fatalf("got %s\nwant no run, and 5xx", x)
	}
}

func (x *exchange) wantProblem(t *testing.T, status int) {
	t.Helper()
	var p struct {
		Type, Title, Detail string
		Status              int
	}
	if x.runs.Load() != 0 || x.StatusCode != status || !strings.HasPrefix(x.Header.Get("Content-Type"), "application/problem+json") ||
		json.Unmarshal(x.body, &p) != nil || !strings.HasPrefix(p.Type, docsURL) || p.Status != status || p.Title == "" || p.Detail == "" {
		t.Fatalf("got %s\nwant no run, and a problem with status %d, type, title and detail", x, status)
	}
	if seconds, _ := strconv.Atoi(x.Header.Get("Retry-After")); seconds < 1 && (status == 409 || status == 503) {
		t.Fatalf("got %s\nwant Retry-After", x)
	}
}

// wantConflict wants a 409 whose code says whether the key is still running, or waits for a person.
func (x *exchange) wantConflict(t *testing.T, code string) {
	t.Helper()
	x.wantProblem(t, 409)
	var p struct{ Code string }
	assert.Must(t, json.Unmarshal(x.body, &p))
	if p.Code != code {
		t.Fatalf("got %s\nwant the code %s", x, code)
	}
}

// wantBlocked wants the response for a key that waits for a person.
func (x *exchange) wantBlocked(t *testing.T) {
	t.Helper()
	x.wantConflict(t, "outcome_unknown")
	assert.Equal(t, "Retry-After", x.Header.Get("Retry-After"), "60")
}
