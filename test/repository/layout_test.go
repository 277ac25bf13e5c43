package repository

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// printedURLs returns the links into the repository that released binaries, manifests and alert rules print.
func printedURLs(t *testing.T) []string {
	t.Helper()
	return strings.Fields(string(readFile(t, "testdata/printed_urls.txt")))
}

// TestPrintedURLsExist does not consult the table of moved links, because GitHub does not either. TestLinks follows the pointers.
func TestPrintedURLsExist(t *testing.T) {
	t.Parallel()
	pages := anchorCache{}
	for _, link := range printedURLs(t) {
		if !pages.exists(link) {
			t.Errorf("a release prints %s, which does not exist", link)
		}
	}
}

func TestAlertsLinkToCurrentSections(t *testing.T) {
	t.Parallel()
	moved := movedLinks(t)
	rules := string(readFile(t, "../../cmd/syllecta/packaging/alerts.yml"))
	links := regexp.MustCompile(`docs/[\w./#-]+`).FindAllString(rules, -1)
	if len(links) == 0 {
		t.Fatal("the alert rules have no link")
	}
	for _, link := range links {
		if current := forward(moved, link); current != link {
			t.Errorf("an alert links to %s, want %s", link, current)
		}
	}
}

// TestLayoutOfTheManual allows a former path or anchor only where a release prints it.
func TestLayoutOfTheManual(t *testing.T) {
	t.Parallel()
	atTheTop := []string{"docs/API.md", "docs/ARCHITECTURE.md", "docs/CHANGELOG.md", "docs/CONCEPTS.md", "docs/UPGRADING.md"}
	inFolder := regexp.MustCompile(`^docs/[a-z]+/[a-z0-9-]+\.md$`)
	printed := printedURLs(t)
	top, _ := fs.Glob(os.DirFS("../.."), "docs/*.md") // the patterns are valid
	below, _ := fs.Glob(os.DirFS("../.."), "docs/*/*.md")
	for _, page := range append(top, below...) {
		fits := inFolder.MatchString(page) || slices.Contains(atTheTop, page) || path.Base(page) == "README.md"
		isPrinted := slices.ContainsFunc(printed, func(link string) bool { return strings.HasPrefix(link, page) })
		if !fits && !isPrinted {
			t.Errorf("%s belongs in the folder of its subject, with a lower-case name", page)
		}
		for _, m := range htmlAnchor.FindAllStringSubmatch(string(readFile(t, "../../"+page)), -1) {
			if !slices.Contains(printed, page+"#"+m[1]) {
				t.Errorf("no release prints %s#%s; move that anchor to docs/moved.json", page, m[1])
			}
		}
	}
}
