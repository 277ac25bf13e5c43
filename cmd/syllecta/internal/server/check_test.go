package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

func TestCheckBackupDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "file"), "")
	if err := os.Symlink("unmounted/backups", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{
		"":                            nil,
		dir:                           nil,
		filepath.Join(dir, "new/one"): nil,
		filepath.Join(dir, "file"):    syscall.ENOTDIR,
		filepath.Join(dir, "link"):    fs.ErrNotExist,
	} {
		var s settings.Node
		s.Cluster.BackupDir = path
		if got := CheckBackupDir(s); !errors.Is(got, want) {
			t.Errorf("%q: got %v, want %v", path, got, want)
		}
	}
}
