package repository

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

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
