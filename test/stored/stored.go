// Package stored gives tests the data directories and backups that the binaries of releases wrote.
// The recorders in testdata list them: record.py before 0.5.0, record_release.py for 0.5.0 and 0.6.0, and record_level7.py for 0.7.0.
package stored

import (
	"archive/tar"
	"compress/gzip"
	"embed"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

//go:embed testdata/*.tar.gz
var archives embed.FS

// Releases are the commits that have an archive, oldest first. The first one's data moves only by a backup.
var Releases = []string{"581cd29", "55f02ef", "50d1910", "9b7e554", "1dc4285"}

// Directories are the names of the data directories of each release.
var Directories = []string{"wal-log", "wal-snapshot", "boltdb-log", "boltdb-snapshot"}

// Unpack returns a temporary directory with what a release stored. With prefixes, it has only the paths that begin with one of them,
// which saves writing the large segments of the logs.
func Unpack(t testing.TB, commit string, prefixes ...string) string {
	t.Helper()
	dir := t.TempDir()
	if err := unpack(commit, dir, prefixes); err != nil {
		t.Fatal(err)
	}
	return dir
}

func unpack(commit, dir string, prefixes []string) error {
	f, err := archives.Open("testdata/" + commit + ".tar.gz")
	if err != nil {
		return err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(h.Name, "./"+p) }) {
			continue
		}
		path, b := filepath.Join(dir, h.Name), make([]byte, h.Size)
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else if h.Typeflag == tar.TypeLink { // the rows of a killed node share tables with its checkpoint
			err = os.Link(filepath.Join(dir, h.Linkname), path)
		} else if _, err = io.ReadFull(r, b); err == nil {
			err = os.WriteFile(path, b, 0o600)
		}
		if err != nil {
			return err
		}
	}
}

// Listing describes everything under dir, so that any write changes it.
func Listing(t testing.TB, dir string) (text string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		var b []byte
		if err == nil && !info.IsDir() {
			b, err = os.ReadFile(path)
		}
		if err == nil {
			text += fmt.Sprintln(path, info.ModTime(), crc32.ChecksumIEEE(b))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}
