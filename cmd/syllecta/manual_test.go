package main

import (
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/docs"
)

func TestManualPrintsPages(t *testing.T) {
	t.Parallel()
	links := map[string]string{
		"../tasks/keys.md#your-own-ca": "tasks/keys.md", "node-down.md": "emergencies/node-down.md", "disk-full": "emergencies/disk-full.md",
		"https://github.com/syllecta/syllecta/blob/main/docs/SETTINGS.md#equal-settings": "tasks/configure.md",
		"WEBHOOKS.md#sign-afresh": "webhooks/receiving.md", "WEBHOOKS.md#delivery": "WEBHOOKS.md", "WEBHOOKS.md#unknown": "WEBHOOKS.md",
	}
	list, _, _ := program.Run(t, nil, "manual")
	for page := range strings.FieldsSeq(list) {
		links[page] = page
	}
	if links["reference/settings.md"] == "" {
		t.Errorf("the list of pages is %q", list)
	}
	for link, page := range links {
		want, err := os.ReadFile("../../docs/" + page)
		if got, errText, code := program.Run(t, nil, "manual", link); err != nil || code != cli.ExitOK || got != string(want) {
			t.Errorf("%s does not print %s (%v): exit code %d, %s", link, page, err, code, errText)
		}
	}
	for _, link := range []string{"", "full.md", "tasks", "../api/client/README.md"} {
		if out, errText, code := program.Run(t, nil, "manual", link); code != cli.ExitUsage || out != "" || !strings.Contains(errText, "list the pages") {
			t.Errorf("%q: exit code %d, %s", link, code, errText)
		}
	}
}

// TestMovedSectionsOpen follows every moved anchor. The command compares only the ends of paths, so a new page with the name of
// another one could capture a link.
func TestMovedSectionsOpen(t *testing.T) {
	t.Parallel()
	list, _, _ := program.Run(t, nil, "manual")
	pages := strings.Fields(list)
	moved := 0
	for _, name := range pages {
		page, _ := docs.Pages.ReadFile(name) // the command has listed it
		for _, item := range movedSection.FindAllStringSubmatch(string(page), -1) {
			moved++
			oldLink := name + "#" + strings.Split(item[1], `"`)[1]
			newPage, _, _ := strings.Cut(item[2], "#")
			want, err := docs.Pages.ReadFile(path.Join(path.Dir(name), newPage))
			if err != nil {
				t.Errorf("%s: %v", oldLink, err)
				continue
			}
			if got, err := readSection(pages, oldLink); err != nil || string(got) != string(want) {
				t.Errorf("%s does not print %s (%v)", oldLink, newPage, err)
			}
		}
	}
	if moved == 0 {
		t.Error("found no moved section")
	}
}

// TestPointersOpen checks the rule for every text that names a page: it gives the command that prints the page, or a URL that
// the command takes, too.
func TestPointersOpen(t *testing.T) {
	t.Parallel()
	pointer := regexp.MustCompile(`(syllecta manual )?([\w:/.-]*\w\.md)\b(?:#([\w-]+))?`)
	found := 0
	check := func(file, text string) {
		for _, m := range pointer.FindAllStringSubmatch(text, -1) {
			command, link, anchor := m[1], m[2], m[3]
			isURL := strings.HasPrefix(link, "https://")
			if isURL && !strings.Contains(link, "syllecta") {
				continue
			}
			found++
			forRunbook := text == link && strings.Contains(file, "/warnings/") // that function adds the command
			if command == "" && !isURL && !forRunbook {
				t.Errorf("%s names %s without the command syllecta manual", file, link)
			}
			if page, errText, code := program.Run(t, nil, "manual", link); code != cli.ExitOK || anchor != "" && !hasAnchor(page, anchor) {
				t.Errorf("%s: %s does not open: %s", file, m[0], errText)
			}
		}
	}
	inspectProduct(t, func(file string, n ast.Node) {
		if _, ok := n.(*ast.BasicLit); ok {
			check(file, stringOf(n))
		}
	})
	for _, pattern := range []string{
		"packaging/alerts.yml", "packaging/compose.yaml", "packaging/dashboard.json", "packaging/kubernetes*", "packaging/p*.sh",
		"packaging/syllecta.*", "../../api/backoffice/templates/*.html",
	} {
		files, _ := filepath.Glob(pattern) // the patterns are valid
		if files == nil {
			t.Errorf("no file matches %s", pattern)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			check(file, string(text))
		}
	}
	if found < 50 {
		t.Errorf("found only %d pointers", found)
	}
}

func hasAnchor(page, anchor string) bool {
	plain := regexp.MustCompile(`[^\w\n# -]`).ReplaceAllString(strings.ToLower(page), "")
	return strings.Contains(strings.ReplaceAll(plain, " ", "-"), "#-"+anchor+"\n") || strings.Contains(page, `<a id="`+anchor+`">`)
}
