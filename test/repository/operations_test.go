package repository

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestLinksOfReleases keeps the sections of OPERATIONS.md that the alerts and warnings of released binaries name.
func TestLinksOfReleases(t *testing.T) {
	t.Parallel()
	anchors := anchorsOf(string(readFile(t, "../../docs/OPERATIONS.md")))
	for _, anchor := range []string{
		"back-up-and-restore", "disk-full-or-hung", "failed-deliveries", "health-and-alerts", "keys-and-certificates", "majority-lost",
		"memory-full", "replace-a-machine", "sizing", "the-lock-listener", "webhooks", "wrong-clocks",
	} {
		if !slices.Contains(anchors, anchor) {
			t.Errorf("OPERATIONS.md has lost #%s", anchor)
		}
	}
}

// TestReleasedLinks keeps every page and anchor since 0.7.0, because alerts, messages and other sites link to them.
// Each line of a list has a page and its anchors.
func TestReleasedLinks(t *testing.T) {
	t.Parallel()
	lists, _ := filepath.Glob("testdata/released_links*.txt") // the pattern is valid
	if len(lists) == 0 {
		t.Fatal("testdata has no list of released links")
	}
	for _, list := range lists {
		checkReleasedLinks(t, list)
	}
}

func checkReleasedLinks(t *testing.T, list string) {
	t.Helper()
	for line := range strings.Lines(string(readFile(t, list))) {
		fields := strings.Fields(line)
		page, released := fields[0], fields[1:]
		anchors := anchorsOf(string(readFile(t, "../../"+page)))
		for _, anchor := range released {
			if !slices.Contains(anchors, anchor) {
				t.Errorf("%s has lost #%s", page, anchor)
			}
		}
	}
}

func TestPagesOfWarningsExist(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("../../api/internal/warnings/*.go") // the pattern is valid
	found := 0
	for _, file := range files {
		for _, m := range regexp.MustCompile(`(?:runbook|eachNode)\("([^"]*)"`).FindAllSubmatch(readFile(t, file), -1) {
			found++
			if _, err := os.Stat("../../docs/" + string(m[1])); err != nil {
				t.Errorf("a warning in %s: %v", file, err)
			}
		}
	}
	if found == 0 {
		t.Error("no warning names a page")
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
