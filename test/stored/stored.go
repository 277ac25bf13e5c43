// Package stored gives tests the data directories and backups that released binaries wrote. There is one archive for each
// release. The scripts in testdata that made the archives describe their contents: record.py for the releases before 0.5.0,
// record_release.py for 0.5.0 and 0.6.0, and record_levelN.py for the releases of each later feature level N.
package stored

import (
	"archive/tar"
	"compress/gzip"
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

	"github.com/syllecta/syllecta/test/testcluster"
)

// archives is the directory of the archives. Its go.mod keeps them out of the module that users of the Go client download, so
// they cannot be embedded. The path is found at startup, because a test may change the working directory.
var archives = filepath.Join(moduleRoot(), "test", "stored", "testdata")

// moduleRoot searches upward from the working directory, because -trimpath removes the source's path from the binary.
func moduleRoot() string {
	dir, _ := os.Getwd() // after an error, Unpack reports the missing file
	for dir != filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "test", "stored", "stored.go")); err == nil {
			break
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

// Releases are the commits that have an archive, oldest first. The data of the first one can be upgraded only through a
// backup.
var Releases = shortCommits()

func shortCommits() (commits []string) {
	for _, release := range testcluster.ReleasesFrom("early 0.4") {
		commits = append(commits, release.String())
	}
	return commits
}

// Directories are the names of the data directories of each release.
var Directories = []string{"wal-log", "wal-snapshot", "boltdb-log", "boltdb-snapshot"}

// Unpack returns a temporary directory with the files that a release stored. With prefixes, it unpacks only the paths that
// begin with one of them, which avoids writing the large segments of the logs.
func Unpack(t testing.TB, commit string, prefixes ...string) string {
	t.Helper()
	dir := t.TempDir()
	if err := unpack(commit, dir, prefixes); err != nil {
		t.Fatal(err)
	}
	return dir
}

func unpack(commit, dir string, prefixes []string) error {
	f, err := os.Open(filepath.Join(archives, commit+".tar.gz"))
	if err != nil {
		return fmt.Errorf("%w; only a clone or a source archive of the repository includes the stored data", err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	r := tar.NewReader(z)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		wanted := slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(h.Name, "./"+p) })
		if len(prefixes) > 0 && !wanted {
			continue
		}
		if err := extract(r, h, dir); err != nil {
			return err
		}
	}
}

// extract creates the archive's current entry below dir.
func extract(r *tar.Reader, h *tar.Header, dir string) error {
	path := filepath.Join(dir, h.Name)
	switch h.Typeflag {
	case tar.TypeDir:
		return os.MkdirAll(path, 0o700)
	// The data directory of a killed node has hard links, because its row store shares table files with its snapshot.
	case tar.TypeLink:
		return os.Link(filepath.Join(dir, h.Linkname), path)
	}
	content := make([]byte, h.Size)
	if _, err := io.ReadFull(r, content); err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o600)
}

// Listing returns the path, modification time and checksum of everything under dir. Any write changes the listing.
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
