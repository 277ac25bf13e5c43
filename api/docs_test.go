package api_test

import (
	"bytes"
	"compress/gzip"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/api"
	"github.com/syllecta/syllecta/api/internal/apidoc"
	"github.com/syllecta/syllecta/api/internal/apitest"
	"github.com/syllecta/syllecta/api/internal/fakenode"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestProblemTypes follows the type of each problem to its line, at a server that runs.
func TestProblemTypes(t *testing.T) {
	t.Parallel()
	v := httptest.NewServer(apitest.NewServer(t, nil, nil))
	defer v.Close()
	for _, k := range problem.Kinds {
		link := v.URL + k.New("a detail").Document("a request").Type
		resp, err := http.Get(link)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		_, anchor, _ := strings.Cut(link, "#")
		assert.Equal(t, link+": anchor", anchor, k.Code)
		if !assert.NoError(t, "reading "+link, err) || !assert.Equal(t, link+": status", resp.StatusCode, 200) {
			continue
		}
		if !bytes.Contains(page, []byte(`<tr id="`+anchor+`">`)) {
			t.Errorf("%s has no line at %s", k.Code, link)
		}
	}
}

// TestDocs reads the documentation as a browser does that nobody has signed in to.
func TestDocs(t *testing.T) {
	t.Parallel()
	n, _ := fakenode.New(t, "a-node")
	s := apitest.NewServer(t, n, func(c *api.Config) { c.Version = "a-version" })
	get := func(path string) *httptest.ResponseRecorder {
		w := apitest.Call(t, s, "GET", path, "")
		if w.Code != 200 {
			t.Errorf("%s: %d", path, w.Code)
		}
		return w
	}
	pages := make(map[string]string)
	for _, path := range []string{"/docs", "/docs/admin", "/docs/concepts", "/docs/errors"} {
		w := get(path)
		pages[path] = w.Body.String()
		z, err := gzip.NewReader(apitest.Call(t, s, "GET", path, "", "Accept-Encoding: gzip").Body)
		if err != nil {
			t.Fatal(err)
		}
		if plain, err := io.ReadAll(z); err != nil || string(plain) != pages[path] {
			t.Errorf("%s: the compressed page is another one: %v", path, err)
		}
		if slash := apitest.Call(t, s, "GET", path+"/", ""); slash.Code != 301 || slash.Header().Get("Location") != path {
			t.Errorf("%s/: %d to %q", path, slash.Code, slash.Header().Get("Location"))
		}
		for _, secret := range []string{"a-node", "a-version", fakenode.Tenant + "</"} {
			if strings.Contains(pages[path], secret) {
				t.Errorf("%s tells %q", path, secret)
			}
		}
		if !strings.HasPrefix(w.Header().Get("Content-Security-Policy"), "default-src 'none'") || strings.Contains(pages[path], " style=") {
			t.Errorf("%s: the policy is %q", path, w.Header().Get("Content-Security-Policy"))
		}
	}
	for path, page := range pages {
		for _, link := range regexp.MustCompile(`(?:href|src)="(/?[^":]*)"`).FindAllStringSubmatch(page, -1) {
			to, anchor, _ := strings.Cut(html.UnescapeString(link[1]), "#")
			if to == "" {
				to = path
			}
			if strings.HasPrefix(to, "/backoffice") && !strings.Contains(to, "/static/") {
				continue // needs a session
			}
			if pages[to] == "" {
				get(to)
			} else if anchor != "" && !strings.Contains(pages[to], `id="`+anchor+`"`) {
				t.Errorf("%s links to %s#%s, which does not exist", path, to, anchor)
			}
		}
	}
	for _, rt := range s.Routes() {
		handler, _, _ := rt.Endpoint.Description()
		if path := apidoc.URL(rt.Path); handler != nil && !strings.Contains(pages["/docs"]+pages["/docs/admin"], path+"<") {
			t.Errorf("/docs lacks %s %s", rt.Method, path)
		}
	}
}
