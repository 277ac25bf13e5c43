package repository

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// movedLinks returns the table of moved pages and sections, with paths from the root of the repository.
func movedLinks(t *testing.T) map[string]string {
	t.Helper()
	var table map[string]string
	if err := json.Unmarshal(readFile(t, "../../docs/moved.json"), &table); err != nil {
		t.Fatal(err)
	}
	moved := map[string]string{}
	for former, current := range table {
		moved["docs/"+former] = "docs/" + current
	}
	return moved
}

// anchorCache holds the anchors of the pages that a test has read.
type anchorCache map[string][]string

// exists reports whether the repository has a link's page and, if the link names one, its section.
func (cache anchorCache) exists(link string) bool {
	page, anchor, _ := strings.Cut(link, "#")
	if cache[page] == nil {
		text, err := os.ReadFile("../../" + page)
		if err != nil {
			return false
		}
		cache[page] = anchorsOf(string(text))
	}
	return anchor == "" || slices.Contains(cache[page], anchor)
}

// forward returns the link to which the site sends a reader.
func forward(moved map[string]string, link string) string {
	page, anchor, _ := strings.Cut(link, "#")
	switch {
	case moved[link] != "":
		return moved[link]
	case moved[page] == "":
		return link
	case strings.Contains(moved[page], "#"):
		return moved[page]
	}
	return moved[page] + "#" + anchor
}

// TestMovedLinksLeadToCurrentPages also rejects chains, because `syllecta manual` looks a link up only once.
func TestMovedLinksLeadToCurrentPages(t *testing.T) {
	t.Parallel()
	moved := movedLinks(t)
	pages := anchorCache{}
	for former, current := range moved {
		if !pages.exists(current) || forward(moved, current) != current {
			t.Errorf("moved.json leads from %s to %s, which is missing or has moved, too", former, current)
		}
	}
}

// TestReleasedLinks checks that every page and section of docs since 0.7.0 is still there, or is in the table of moved links.
// Each line of a list has a page and its anchors.
func TestReleasedLinks(t *testing.T) {
	t.Parallel()
	lists, _ := filepath.Glob("testdata/released_links*.txt") // the pattern is valid
	if len(lists) == 0 {
		t.Fatal("testdata has no list of released links")
	}
	moved := movedLinks(t)
	pages := anchorCache{}
	for _, list := range lists {
		for line := range strings.Lines(string(readFile(t, list))) {
			fields := strings.Fields(line)
			page, anchors := fields[0], fields[1:]
			if !strings.HasPrefix(page, "docs/") {
				continue // `syllecta manual` does not print it
			}
			for _, anchor := range anchors {
				hasSubject := anchor != "find-a-topic" // that section only listed moved links
				if hasSubject && !pages.exists(forward(moved, page+"#"+anchor)) {
					t.Errorf("%s has lost #%s; add it to docs/moved.json", page, anchor)
				}
			}
		}
	}
}
