package secretfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/internal/assert"
)

// unpack writes a file as tar does from a bundle, whose files all have the same date and mode.
func unpack(t *testing.T, path, content string) {
	t.Helper()
	epoch := time.Unix(0, 0)
	assert.Must(t, os.WriteFile(path, []byte(content), 0o600))
	assert.Must(t, os.Chtimes(path, epoch, epoch))
}

// watchedFile is a reloaded file that starts with the content "old".
type watchedFile struct {
	*Reloaded[string]
	path     string
	validate func() error // if set, it may reject a file that was read
}

func watchFile(t *testing.T) *watchedFile {
	t.Helper()
	f := &watchedFile{path: filepath.Join(t.TempDir(), "file")}
	unpack(t, f.path, "old")
	var err error
	f.Reloaded, err = NewReloaded(f.read, f.path)
	assert.Must(t, err)
	return f
}

func (f *watchedFile) read() (string, error) {
	content, err := ReadText(f.path)
	if err == nil && f.validate != nil {
		err = f.validate()
	}
	return string(content), err
}

func (f *watchedFile) wantReload(t *testing.T, what string, wantChanged bool, wantErr error) {
	t.Helper()
	changed, err := f.Reload()
	assert.Equal(t, what+": changed", changed, wantChanged)
	if !errors.Is(err, wantErr) {
		t.Errorf("%s: got the error %v, want %v", what, err, wantErr)
	}
}

func TestReloadComparesContents(t *testing.T) {
	t.Parallel()
	f := watchFile(t)
	unpack(t, f.path, "old")
	f.wantReload(t, "the same content", false, nil)

	unpack(t, f.path, "new")
	f.wantReload(t, "another content with the same date, size and mode", true, nil)
	assert.Equal(t, "the value", f.Current(), "new")
}

// The error about a certificate that is not valid contains the current time.
func TestReloadReportsBrokenFileOnce(t *testing.T) {
	t.Parallel()
	errNotValid := errors.New("not valid")
	seconds := 0
	f := watchFile(t)
	f.validate = func() error {
		seconds++
		return fmt.Errorf("%w at second %d", errNotValid, seconds)
	}

	unpack(t, f.path, "early")
	f.wantReload(t, "a broken file", false, errNotValid)
	f.wantReload(t, "the same file a second later", false, nil)

	unpack(t, f.path, "later")
	f.wantReload(t, "another broken file", false, errNotValid)
	f.Invalidate()
	f.wantReload(t, "the same file after Invalidate", false, errNotValid)
	assert.Equal(t, "the value while the file is broken", f.Current(), "old")

	f.validate = nil
	f.wantReload(t, "the same file once it is valid", true, nil)
	assert.Equal(t, "the value in the end", f.Current(), "later")
}

func TestReloadRejectsEndlessFiles(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		create func(path string) error
		want   string
	}{
		"a pipe without a writer": {
			create: func(path string) error { return syscall.Mkfifo(path, 0o600) },
			want:   "is not a regular file",
		},
		"a large file": {
			create: func(path string) error { return os.WriteFile(path, make([]byte, MaxBytes+1), 0o600) },
			want:   "is larger than",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := watchFile(t)
			assert.Must(t, os.Remove(f.path))
			assert.Must(t, c.create(f.path))
			_, err := f.Reload()
			assert.MustMatch(t, fmt.Sprint(err), c.want)
			assert.Equal(t, "the value", f.Current(), "old")
		})
	}
}
