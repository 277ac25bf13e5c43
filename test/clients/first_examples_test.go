package clients

import (
	"html"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/mdtest"
)

// TestFirstExamples checks the examples with which the project's README and /docs begin. It runs the one for the shell. The others
// must be in the clients' READMEs or in an example, whose code other tests run.
func TestFirstExamples(t *testing.T) {
	t.Parallel()
	read := func(path string) string {
		text, err := os.ReadFile("../../" + path)
		assert.Must(t, err)
		return strings.ReplaceAll(html.UnescapeString(string(text)), "\t", "  ")
	}
	tested := read("api/client/README.md") + read("api/client/js/README.md") + read("api/client/python/README.md")
	tested += read("docs/examples/quickstart/main.go") // TestTutorial runs it
	const docsPage = "api/internal/docs/templates/docs.html"
	var inREADME, inDocs []string
	for _, block := range mdtest.FromText(t, "README.md", read("README.md")).Blocks("go", "ts", "python") {
		inREADME = append(inREADME, strings.TrimSuffix(block.Code, "\n"))
	}
	for _, match := range regexp.MustCompile(`(?s)"code (?:go|ts|py)"><pre>(.*?)</pre>`).FindAllStringSubmatch(read(docsPage), -1) {
		inDocs = append(inDocs, match[1])
	}
	for path, examples := range map[string][]string{"README.md": inREADME, docsPage: inDocs} {
		command := strings.Fields(regexp.MustCompile(`syllecta once --[^#<\n]*`).FindString(read(path)))
		if len(examples) != 3 || len(command) == 0 {
			t.Fatalf("%s has %d examples, and the command %q", path, len(examples), command)
		}
		for _, example := range examples {
			if !strings.Contains(tested, example) {
				t.Errorf("%s: no test runs this code:\n%s", path, example)
			}
		}
		command[0] = *binary
		tn := newTenant(t)
		first, err := tn.command(t, command...).Output()
		assert.Must(t, err)
		again, err := tn.command(t, command...).Output()
		if err != nil || len(first) == 0 || string(again) != string(first) {
			t.Errorf("%s: the command printed %q, then %q (%v)", path, first, again, err)
		}
	}
}
