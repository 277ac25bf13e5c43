package clitest

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/internal/secretfile"
)

// ReadCert reads the first certificate of a file.
func ReadCert(t *testing.T, dir, name string) *x509.Certificate {
	t.Helper()
	certs, err := secretfile.ReadCertificates(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return certs[0]
}

// ReadFiles returns the content of each file in a directory, by name.
func ReadFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	content := map[string]string{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		raw, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		content[e.Name()] = string(raw)
	}
	return content
}

// SavedAs returns an ASCII text in the forms in which editors and shells save it: with extra spaces and CRLF, with a byte
// order mark, and as UTF-16.
func SavedAs(text string) []string {
	text = strings.ReplaceAll(text, "\n", " \r\n")
	wide := strings.Join(strings.Split(text, ""), "\x00")
	return []string{" " + text, "\ufeff" + text, "\xff\xfe" + wide + "\x00", "\xfe\xff\x00" + wide}
}

// WriteFile writes a temporary file, and returns its path.
func WriteFile(t *testing.T, content string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

// Pipe returns the path of a pipe that delivers content, like the path that a shell passes for <(command).
func Pipe(t *testing.T, content string) string {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() }) // also ends a write that nobody reads
	go func() {
		defer w.Close()
		w.WriteString(content)
	}()
	return fmt.Sprint("/dev/fd/", r.Fd())
}
