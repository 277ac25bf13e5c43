package cluster

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestBackupAboveTheLimit keeps the newest backup and no other, and warns once.
func TestBackupAboveTheLimit(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), newRecorder()
	n := openNode(t, Config{
		NodeID: "n1", BootstrapExpect: 1, Logger: slog.New(log), BackupDir: dir, BackupEvery: 30 * time.Millisecond, BackupKeepBytes: 1,
	})
	waitForLeader(t, n)
	tenant := newTenant(t, n)
	waitFor(t, "a backup", func() bool { return log.has("saved a scheduled backup") })
	id := record("a")
	id.Tenant = tenant
	mustPropose(t, n, complete(id, "1")) // another index, another name
	lines := func(part string) int {
		return len(slices.DeleteFunc(log.all(), func(line string) bool { return !strings.Contains(line, part) }))
	}
	before := lines("saved a scheduled backup")
	waitFor(t, "more backups", func() bool { return lines("saved a scheduled backup") > before+2 })
	closeNode(t, n)
	names := snapshotsIn(t, dir)
	if len(names) != 1 || lines("the newest backup alone exceeds the limit") != 1 {
		t.Fatalf("kept %v, and logged %v", names, log.all())
	}
	f, err := os.Open(filepath.Join(dir, names[0]))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if held, err := Inspect(f); err != nil || held.State.Records != 1 {
		t.Errorf("the backup that stayed has %d records, %v", held.State.Records, err)
	}
}
