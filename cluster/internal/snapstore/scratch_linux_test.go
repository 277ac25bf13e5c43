//go:build !portable

package snapstore

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const nodeUser = 4321

// abandonedScratch returns a data directory with what a killed command has left in it. If root runs the test, the data directory
// is nodeUser's, and the test goes on with the file permissions of that user.
func abandonedScratch(t *testing.T, change func(scratch string) error) (dataDir, scratch string) {
	t.Helper()
	dataDir = t.TempDir()
	dir := filepath.Join(dataDir, Dir)
	err := os.Mkdir(dir, 0o755)
	if os.Geteuid() == 0 {
		err = errors.Join(err, os.Chmod(filepath.Dir(dataDir), 0o755), os.Chown(dataDir, nodeUser, -1), os.Chown(dir, nodeUser, -1))
	}
	if err == nil {
		scratch, err = Scratch(dir)
	}
	if err == nil {
		err = errors.Join(os.WriteFile(filepath.Join(scratch, "LOCK"), nil, 0o600), change(scratch))
	}
	if err == nil && os.Geteuid() == 0 {
		runtime.LockOSThread() // the user is the thread's, which ends with the test
		t.Cleanup(func() { unix.Setfsuid(0) })
		err = unix.Setfsuid(nodeUser)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dataDir, scratch
}

func TestStartRemovesTheScratchOfRoot(t *testing.T) {
	testcluster.NeedRoot(t)
	dataDir, scratch := abandonedScratch(t, func(string) error { return nil })
	if _, _, err := Open(dataDir, slog.New(slog.DiscardHandler), hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(scratch); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is still there: %v", scratch, err)
	}
}

func TestStartGoesOnBesideAScratchThatItCannotRemove(t *testing.T) {
	dataDir, scratch := abandonedScratch(t, func(scratch string) error { return os.Chmod(scratch, 0o500) })
	defer os.Chmod(scratch, 0o700)
	var log bytes.Buffer
	_, _, err := Open(dataDir, slog.New(slog.NewTextHandler(&log, nil)), hclog.NewNullLogger())
	if err != nil {
		t.Fatalf("%v; log: %s", err, &log)
	}
	assert.Contains(t, "log", log.String(), "WARN", scratch)
}
