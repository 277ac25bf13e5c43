package failures

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// datedBackup is an entry of `snapshot list`.
type datedBackup struct {
	File    string
	TakenAt time.Time
}

// isCurrent reports whether the backup's date is near the real time. The tests set clocks off by several hours.
func (b datedBackup) isCurrent() bool { return time.Since(b.TakenAt).Abs() < time.Hour }

// TestBackupsOfNodeWithWrongClock checks that backups and their metric have the date of the majority.
func TestBackupsOfNodeWithWrongClock(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	c := harness.PlanCluster(t, 3)
	n := c.Nodes[0]
	n.Args = slices.Concat(n.Args, []string{"--backup-dir=" + dir, "--backup-every=1s", "--backup-keep=1000"})
	n.SetClock(0)
	c.RestartAll()

	for _, offset := range []time.Duration{5 * time.Hour, -5 * time.Hour} {
		for _, leader := range c.Nodes[:2] {
			c.MakeLeader(leader)
			n.SetClock(offset)
			count := len(listDatedBackups(t, dir))
			testcluster.Eventually(t, "two more backups are saved", func() bool { return len(listDatedBackups(t, dir)) >= count+2 })

			lastSuccess := time.Unix(int64(n.Metric("syllecta_backup_last_success_timestamp_seconds")), 0)
			if age := time.Since(lastSuccess); age.Abs() > time.Hour {
				t.Errorf("with a clock that is %s off, the metric gives the last backup an age of %s", offset, age)
			}
		}
	}
	for _, b := range listDatedBackups(t, dir) {
		if !b.isCurrent() {
			t.Errorf("%s has a wrong date", b.File)
		}
	}
}

// TestBackupsAfterClockCorrection fills backup_keep with backups from the future. A single node has no majority that could
// outvote its clock, so those backups are dated like the ones that older releases have left behind.
func TestBackupsAfterClockCorrection(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	const keep = 3
	dir := t.TempDir()
	c := harness.PlanCluster(t, 1, "--backup-dir="+dir, "--backup-every=1s", fmt.Sprint("--backup-keep=", keep))
	n := c.Nodes[0]
	n.SetClock(5 * time.Hour)
	c.RestartAll()
	c.NewTenant("first", 0)
	early := filepath.Join(t.TempDir(), "early.snapshot")
	harness.MustCommand(t, n, "snapshot", "save", early)
	epochBefore, err := epochOfBackup(t, n, early)
	if err != nil {
		t.Fatal(err)
	}
	testcluster.Eventually(t, "backups fill the directory", func() bool { return len(listDatedBackups(t, dir)) >= keep })

	n.SetClock(0)
	c.NewTenant("second", 0)
	testcluster.Eventually(t, "only backups with the correct date are left", func() bool {
		isMisdated := func(b datedBackup) bool { return !b.isCurrent() }
		return !slices.ContainsFunc(listDatedBackups(t, dir), isMisdated)
	})

	// The restored state is older, and so is the date. Still, the backups after the restore are the newest.
	n.SetClock(-5 * time.Hour)
	harness.MustCommand(t, n, "snapshot", "restore", early, "--yes")
	testcluster.Eventually(t, "the list ends with a backup of the restored state", func() bool {
		all := listDatedBackups(t, dir)
		epoch, err := epochOfBackup(t, n, all[len(all)-1].File) // fails if the node has rotated the file meanwhile
		return err == nil && epoch > epochBefore
	})
}

func epochOfBackup(t *testing.T, n *harness.Node, file string) (uint64, error) {
	out, err := harness.Command(t.Context(), n, "snapshot", "inspect", file, "--json")
	if err != nil {
		return 0, fmt.Errorf("snapshot inspect: %w: %s", err, out)
	}
	var inspected struct{ Epoch uint64 }
	err = json.Unmarshal([]byte(out), &inspected)
	return inspected.Epoch, err
}

func listDatedBackups(t *testing.T, dir string) []datedBackup {
	t.Helper()
	var list struct{ Backups []datedBackup }
	out := harness.RunBinary(t, "snapshot", "list", dir, "--json")
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Fatalf("snapshot list: %v\n%s", err, out)
	}
	return list.Backups
}
