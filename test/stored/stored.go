// Package stored gives tests the data directories and backups that the binaries of releases wrote.
// testdata/record_level5.py lists them, and records those of a new release. testdata/record.py recorded the releases before 0.5.0.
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
	"testing"
)

//go:embed testdata/*.tar.gz
var archives embed.FS

// Directories are the names of the data directories of each release.
var Directories = []string{"wal-log", "wal-snapshot", "boltdb-log", "boltdb-snapshot"}

// Unpack returns a temporary directory with what a release stored.
func Unpack(t testing.TB, commit string) string {
	t.Helper()
	dir := t.TempDir()
	if err := unpack(commit, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func unpack(commit, dir string) error {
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
		path, b := filepath.Join(dir, h.Name), make([]byte, h.Size)
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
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
