package durable

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestReplaceIsAllOrNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	for _, c := range []struct {
		content string
		err     error
		want    string
	}{{"first", nil, "first"}, {"half", errors.New("disk full"), "first"}, {"2", nil, "2"}} {
		err := Replace(path, func(f *os.File) error {
			_, err := f.WriteString(c.content)
			return errors.Join(err, c.err)
		})
		got, _ := os.ReadFile(path)
		if files, _ := os.ReadDir(dir); !errors.Is(err, c.err) || string(got) != c.want || len(files) != 1 {
			t.Errorf("writing %q: got %q, %v and the files %v", c.content, got, err, files)
		}
	}
}

func TestFailedRenameLeavesNoFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "taken")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	err := Replace(path, func(*os.File) error { return nil })
	if files, _ := os.ReadDir(dir); err == nil || len(files) != 1 {
		t.Errorf("got %v and the files %v", err, files)
	}
}
