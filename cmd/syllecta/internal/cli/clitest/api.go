package clitest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api/client"
)

// These are the credentials of the tests.
const (
	Token  = "0123456789abcdef-token"
	APIKey = "ck_0123456789abcdef"
)

// NewNode starts an HTTP server for a test.
func NewNode(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	node := httptest.NewServer(handler)
	t.Cleanup(node.Close)
	return node
}

// BodyOf reads what a test server was sent.
func BodyOf(t *testing.T, r *http.Request) string {
	t.Helper()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Error(err)
	}
	return string(body)
}

// NewClient returns a client with the admin token.
func NewClient(t *testing.T, url string) *client.Client {
	t.Helper()
	c, err := client.New(client.WithServers(url), client.WithAdminToken(Token), client.WithFailFast())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// AdminAPI plays the admin API of a node. What it was asked is recorded as "METHOD path body".
type AdminAPI struct {
	*httptest.Server
	Requests []string
	Tokens   []string // the Authorization header of each request
}

// NewAdminAPI answers each "METHOD path" with a canned body; a body that is a problem sets the status.
func NewAdminAPI(t *testing.T, answers map[string]string) *AdminAPI {
	t.Helper()
	a := &AdminAPI{}
	a.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		a.Requests = append(a.Requests, strings.TrimSpace(r.Method+" "+r.URL.RequestURI()+" "+string(body)))
		a.Tokens = append(a.Tokens, r.Header.Get("Authorization"))
		answer, ok := answers[r.Method+" "+r.URL.RequestURI()]
		if !ok {
			answer = `{"title":"Not found","status":404,"detail":"no such thing","code":"not_found"}`
		}
		var p struct {
			Status any // a number in a problem, and a word in a tenant
		}
		if err := json.Unmarshal([]byte(answer), &p); err != nil {
			t.Errorf("the test's answer: %v", err)
		}
		if status, ok := p.Status.(float64); ok {
			w.WriteHeader(int(status))
		}
		io.WriteString(w, answer)
	}))
	t.Cleanup(a.Close)
	return a
}

// Env is an environment in which the verbs talk to a.
func (a *AdminAPI) Env() map[string]string {
	return map[string]string{"SYLLECTA_SERVER": a.URL, "SYLLECTA_ADMIN_TOKEN": Token}
}
