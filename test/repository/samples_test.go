package repository

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/mdtest"
)

var (
	// curlCommand includes the lines that continue a command.
	curlCommand = regexp.MustCompile(`\bcurl (?:.*\\\n)*.*`)
	curlFollows = regexp.MustCompile(`\s(-[a-zA-Z]*L|--location)`)
	callsAPI    = regexp.MustCompile(`/v1/|SYLLECTA_API_KEY`)
	// forwardedPath matches the requests that a follower forwards with any settings.
	forwardedPath = regexp.MustCompile(`/v1/(admin|webhooks|t)/`)
)

// redirectOptions has the libraries that do not follow a 307 by default. A sample that uses one must contain the value, which
// is the library's option or, if there is none, the header that the sample must read itself.
var redirectOptions = map[string]string{
	"HttpClient.new": "followRedirects",
	"httpx.":         "follow_redirects=True",
	"curl_init":      "CURLOPT_FOLLOWLOCATION",
	"urlopen":        "Location",
	"http.client":    "Location",
	"node:http":      "headers.location",
	"Net::HTTP":      "Location",
	"ureq::":         "Location",
}

// TestSamplesFollowRedirects reads everything that can show a sample to a user: pages, templates, scripts and messages. A sample
// that ignores redirects works at the leader, so its author would rarely notice.
func TestSamplesFollowRedirects(t *testing.T) {
	t.Parallel()
	extensions := []string{".md", ".tmpl", ".html", ".go", ".sh", ".yaml", ".yml", ".toml", ".java", ".py", ".js", ".ts", ".rb", ".php", ".rs"}
	commands := 0
	err := fs.WalkDir(os.DirFS("../.."), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name == "test" || entry.IsDir() && slices.Contains(installedDirs, entry.Name()) {
			return fs.SkipDir
		}
		if strings.HasSuffix(name, "_test.go") || !slices.Contains(extensions, path.Ext(name)) {
			return nil
		}
		text := string(readFile(t, "../../"+name))
		commands += len(curlCommand.FindAllString(text, -1))
		for _, sample := range samplesIgnoringRedirects(name, text) {
			t.Errorf("%s has a sample that fails at a follower; see docs/idempotency/http-api.md:\n%s", name, sample)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if commands == 0 {
		t.Error("found no curl commands")
	}
}

func samplesIgnoringRedirects(file, text string) (found []string) {
	for _, command := range curlCommand.FindAllString(text, -1) {
		redirected := callsAPI.MatchString(command) && !forwardedPath.MatchString(command)
		if redirected && !curlFollows.MatchString(command) {
			found = append(found, command)
		}
	}

	var programs []string
	for _, block := range mdtest.Scan(text) {
		programs = append(programs, block.Code)
	}
	isExample := strings.HasPrefix(file, "docs/") && path.Ext(file) != ".md"
	if isExample || path.Ext(file) == ".html" {
		programs = []string{text}
	}
	for _, program := range programs {
		if !strings.Contains(forwardedPath.ReplaceAllString(program, ""), "/v1/") {
			continue
		}
		for library, option := range redirectOptions {
			if strings.Contains(program, library) && !strings.Contains(program, option) {
				found = append(found, library+" without "+option)
			}
		}
	}
	return found
}

func TestSamplesIgnoringRedirectsAreFound(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"curl --fail \\\n  $SERVER/v1/record":                            1,
		"curl $URL -H \"Authorization: Bearer $SYLLECTA_API_KEY\"":       1,
		"curl -L $SERVER/v1/record\ncurl $SERVER/v1/batch":               1,
		"curl $SERVER/v1/record \\\n  -fsSL":                             0,
		"curl $SERVER/v1/t/shop/webhooks/generic":                        0,
		"curl $SERVER/readyz":                                            0,
		"```python\nurlopen(server + '/v1/record')\n```":                 1,
		"```python\nhttpx.put('/v1/record')\n```":                        1,
		"```python\nhttpx.put('/v1/record', follow_redirects=True)\n```": 0,
	} {
		if got := samplesIgnoringRedirects("page.md", text); len(got) != want {
			t.Errorf("%q: got %q, want %d samples", text, got, want)
		}
	}
}
