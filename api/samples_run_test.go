package api_test

import (
	stdjson "encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/api/internal/apidoc"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const goProgram = `package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"strings"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
)

func main() {
	ctx, server, apiKey, adminToken := context.Background(), os.Getenv("SERVER"), os.Getenv("API_KEY"), os.Getenv("ADMIN_TOKEN")
	for i, sample := range []func() error{%s} {
		if err := sample(); err != nil {
			log.Fatalf("sample %%d: %%v", i, err)
		}
	}
}
`

// samplePrograms run all samples of a language.
var samplePrograms = map[string]struct {
	file string
	each string // what is around a sample
	all  string // what is around all of them
	run  string
}{
	"Shell": {
		"samples.sh", "%s\n",
		"set -e\ncurl() { command curl --fail --silent --show-error \"$@\"; }\n%s", "bash samples.sh",
	},
	"Go": {"samples.go", "func() error {\n%s\n_ = result\nreturn err\n},\n", goProgram, "./samples"},
	"TypeScript": {
		"samples.mjs", "{\n%s\n}\n",
		"const { SERVER: server, API_KEY: apiKey, ADMIN_TOKEN: adminToken } = process.env\n%s", "node samples.mjs",
	},
	"Python": {
		"samples.py", "%s\n",
		"from os import environ\nserver, api_key, admin_token = environ[\"SERVER\"], environ[\"API_KEY\"], environ[\"ADMIN_TOKEN\"]\n%s",
		"python3 samples.py",
	},
}

var typeScriptImport = regexp.MustCompile(`(?m)^import .*\n`)

// TestSamples runs all samples of the description, as one program for each language. They call a follower. Its leader wants exactly
// the requests of the examples, and has the responses to them.
func TestSamples(t *testing.T) {
	testcluster.Long(t)
	testcluster.NotUnderRace(t, "it only drives another program")
	t.Parallel()
	d := describe(t)
	if len(d.Samples) != len(samplePrograms) {
		t.Fatalf("the description has samples in %d languages, want %d", len(d.Samples), len(samplePrograms))
	}
	for lang, expected := range d.Samples {
		t.Run(lang, func(t *testing.T) {
			t.Parallel()
			program := samplePrograms[lang]
			command := strings.Fields(program.run)
			switch lang {
			case "Go":
			case "Shell":
				testcluster.Need(t, "bash", "curl")
			case "Python":
				command[0] = pythonWithRequests(t)
			default:
				testcluster.Need(t, command[0])
			}
			s := &sampleServer{t: t, expected: expected}
			v := startFollowerOf(t, s)
			var samples strings.Builder
			for _, sample := range s.expected {
				fmt.Fprintf(&samples, program.each, sample.Source)
			}
			text := fmt.Sprintf(program.all, samples.String())
			if lang == "TypeScript" { // imports come first
				text = strings.Join(typeScriptImport.FindAllString(text, -1), "") + typeScriptImport.ReplaceAllString(text, "")
			}
			dir := t.TempDir()
			for name, content := range map[string]string{program.file: text, "cluster.backup": "a backup"} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if lang == "Go" { // built here, in the module
				build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", filepath.Join(dir, "samples"), filepath.Join(dir, program.file))
				if out, err := build.CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, problem.Clip(string(out), 2_000))
				}
			}
			run := exec.CommandContext(t.Context(), command[0], command[1:]...)
			run.Dir = dir
			run.Env = append(os.Environ(), "SERVER="+v.URL, "API_KEY=ck_sample", "ADMIN_TOKEN=admin_sample",
				"SYLLECTA_SERVER="+v.URL, "SYLLECTA_API_KEY=ck_sample", "NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1")
			if out, err := run.CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, problem.Clip(string(out), 2_000))
			}
			if s.seen != len(s.expected) {
				t.Errorf("%d requests came, want %d", s.seen, len(s.expected))
			}
		})
	}
}

// pythonWithRequests also tries the system's Python, because only that one sees the system's packages.
func pythonWithRequests(t *testing.T) string {
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(python, "-c", "import requests").Run() == nil {
			return python
		}
	}
	testcluster.Missing(t, "Python's requests is not installed: apt-get install python3-requests")
	return ""
}

// startFollowerOf imitates a follower with the default settings. It forwards webhooks and the admin's requests, and redirects
// all others to another port, with a ticket in place of the API key.
func startFollowerOf(t *testing.T, api http.Handler) *httptest.Server {
	const tenant = "Bearer ck_sample"
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if query := r.URL.Query(); query.Has("ticket") {
			query.Del("ticket")
			r.URL.RawQuery = query.Encode()
			r.Header.Set("Authorization", tenant)
		}
		api.ServeHTTP(w, r)
	}))
	t.Cleanup(leader.Close)

	follower := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isWebhook := strings.HasPrefix(r.URL.Path, "/v1/webhooks/")
		if isWebhook || r.Header.Get("Authorization") != tenant {
			api.ServeHTTP(w, r)
			return
		}
		query := r.URL.Query()
		query.Set("ticket", "sample")
		w.Header().Set("Location", leader.URL+r.URL.Path+"?"+query.Encode())
		w.Header().Set("Syllecta-Leader", leader.URL)
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusTemporaryRedirect)
		fmt.Fprintf(w, `{"status":307,"code":"not_leader","leader":%q}`, leader.URL)
	}))
	t.Cleanup(follower.Close)
	return follower
}

// sampleServer knows which requests come, in which order.
type sampleServer struct {
	t        *testing.T
	expected []apidoc.Sample

	mu   sync.Mutex
	seen int
}

func (s *sampleServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.seen == len(s.expected) {
		s.t.Errorf("one request too many: %s %s", r.Method, r.URL)
		http.NotFound(w, r)
		return
	}
	want := s.expected[s.seen]
	s.seen++
	body, err := io.ReadAll(r.Body)
	if err != nil {
		s.t.Error(err)
	}
	target, err := url.Parse(want.Path)
	if err != nil {
		s.t.Error(err)
	}
	credentials := map[string]string{apidoc.Tenant: "Bearer ck_sample", apidoc.Client: "Bearer ck_sample", apidoc.Admin: "Bearer admin_sample"}[want.Role]
	name, value, _ := strings.Cut(want.Header, ": ")
	what := want.Method + " " + want.Path
	assert.Equal(s.t, what+": method", r.Method, want.Method)
	assert.Equal(s.t, what+": path", r.URL.Path, target.Path)
	assert.DeepEqual(s.t, what+": query", r.URL.Query(), target.Query())
	assert.Equal(s.t, what+": Authorization", r.Header.Get("Authorization"), credentials)
	assert.Equal(s.t, what+": header "+name, r.Header.Get(name), value)
	if !hasBody(want.Example, body) {
		s.t.Errorf("%s: body = %s, want %s", what, body, want.Body)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(want.Status)
	io.WriteString(w, want.Response)
}

// hasBody compares the body of a request with that of the example. That of a webhook is signed, so each byte counts.
func hasBody(e *apidoc.Example, got []byte) bool {
	if e.File || e.Header != "" || len(got) == 0 {
		return string(got) == e.Body
	}
	var sent, want any
	if stdjson.Unmarshal(got, &sent) != nil || stdjson.Unmarshal([]byte(e.Body), &want) != nil {
		return false
	}
	if fields, ok := sent.(map[string]any); ok && fields["name"] == path.Base(e.Path) { // the Go client repeats the name of a plan
		delete(fields, "name")
	}
	return reflect.DeepEqual(withoutDefaults(sent), withoutDefaults(want))
}

// withoutDefaults leaves out what the Go client adds: limits that are 0, and the owners of claims.
func withoutDefaults(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name, value := range v {
			if v[name] = withoutDefaults(value); value == 0.0 || name == "owner" {
				delete(v, name)
			}
		}
	case []any:
		for i := range v {
			v[i] = withoutDefaults(v[i])
		}
	}
	return v
}
