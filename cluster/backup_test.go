package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
	"github.com/syllecta/syllecta/internal/assert"
)

// TestBackupHasWhatWasAcknowledged: a backup taken from any node holds what was acknowledged before it began.
func TestBackupHasWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	furnish(t, leader)
	for i, n := range append(followers, leader) {
		mustPropose(t, leader, complete(record(fmt.Sprint("more ", i)), "1"))
		held, err := Inspect(bytes.NewReader(backupOf(t, n)))
		s := held.State
		if !assert.NoError(t, n.ID()+": inspect", err) {
			continue
		}
		assert.Equal(t, n.ID()+": records", s.Records, 2+i)
		assert.Equal(t, n.ID()+": locks", s.Locks, 1)
		assert.Equal(t, n.ID()+": tenants", s.Tenants, 1)
		assert.Equal(t, n.ID()+": keys", s.Keys, 1)
		assert.Equal(t, n.ID()+": backup's index", held.Backup.Index, s.Index)
		assert.Equal(t, n.ID()+": backup's clock", held.Backup.ClockMs, s.ClockMs)
		assert.Equal(t, n.ID()+": backup's epoch", held.Backup.Epoch, s.Epoch)
		assert.Equal(t, n.ID()+": backup's feature level", held.Backup.FeatureLevel, s.FeatureLevel)
		assert.Equal(t, n.ID()+": backup's cluster", held.Backup.ClusterID, s.ClusterID)
		assert.AtMost(t, n.ID()+": backup's age", time.Since(held.Backup.TakenAt), time.Hour)
	}
}

// TestBackupNeedsMajority: a node that hears from nobody has nothing to say.
func TestBackupNeedsMajority(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	closeNode(t, leader)
	closeNode(t, followers[0])
	var file bytes.Buffer
	waitFor(t, "the node to be alone", func() bool {
		_, err := followers[1].Backup(t.Context(), &file)
		return errors.Is(err, ErrUnavailable)
	})
}

// TestBackupEndsWithItsCaller: a caller that is gone, or cannot write, is noticed.
func TestBackupEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	n := openNode(t, Config{BootstrapExpect: 1})
	furnish(t, waitForLeader(t, n))
	ctx, cancel := context.WithCancel(t.Context())
	_, err := n.Backup(ctx, writerFunc(func(p []byte) (int, error) {
		cancel()
		return len(p), nil
	}))
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the caller had gone: %v", err)
	}
	_, err = n.Backup(t.Context(), writerFunc(func([]byte) (int, error) { return 0, errHungUp }))
	if !errors.Is(err, errHungUp) {
		t.Errorf("the caller could not write: %v", err)
	}
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// TestInspectDataDirectory: a snapshot that a node keeps for itself can be looked into as well, and restored.
func TestInspectDataDirectory(t *testing.T) {
	t.Parallel()
	dir := portableDir(t)
	b, err := os.ReadFile(filepath.Join(newestIn(t, dir), "state.bin"))
	if err != nil {
		t.Fatal(err)
	}
	held, err := Inspect(bytes.NewReader(b))
	if assert.NoError(t, "inspect", err) {
		assert.Equal(t, "backup info", held.Backup, nil)
		assert.Equal(t, "tenants", held.State.Tenants, 1)
		assert.NotEqual(t, "records", held.State.Records, 0)
	}
	n := openNode(t, Config{BootstrapExpect: 1})
	waitForLeader(t, n)
	if r := restoreInto(t, n, b); r.Records != held.State.Records || r.Backup != nil {
		t.Errorf("%+v", r)
	}
}

func snapshotsIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// TestScheduledBackups keeps the newest of a node's own backups, and touches nothing else.
func TestScheduledBackups(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "deep", "backups")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	cfg := Config{
		NodeID: "n1", ClusterName: "blue", BootstrapExpect: 1,
		BackupDir: dir, BackupEvery: 30 * time.Millisecond, BackupKeep: 2,
	}
	other := openNode(t, Config{NodeID: "b-n1", ClusterName: "a", BootstrapExpect: 1})
	theirs := backupOf(t, waitForLeader(t, other))
	foreign := map[string][]byte{
		"notes.txt":                              []byte("keep"),
		"blue-n2-20200101T000000Z-7.snapshot":    theirs,
		"blue-n1-20200101T000000Z-7.snapshot":    theirs, // by its name ours, by its content another's
		"blue-n1-20200101T000001Z-8.snapshot":    []byte("ours by its name, and damaged"),
		"blue-n1-20200101T000002Z-9.snapshot.gz": theirs,
	}
	for name, content := range foreign {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	left := strings.Replace(autobackup.UnfinishedPattern("blue", "n1"), "*", "77", 1)
	if err := os.WriteFile(filepath.Join(dir, left), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := openNode(t, cfg)
	waitForLeader(t, n)
	tenant := newTenant(t, n)
	seen := map[string]bool{}
	for i := 0; len(seen) < 5; i++ {
		id := record(fmt.Sprint(i))
		id.Tenant = tenant
		mustPropose(t, n, complete(id, "1")) // another index, another name
		waitFor(t, "another backup", func() bool {
			own, err := ownBackups(t, n)
			if err != nil {
				t.Fatal(err)
			}
			before := len(seen)
			for _, b := range own {
				seen[b.Name] = true
			}
			return len(seen) > before
		})
	}
	waitFor(t, "only the newest to be kept", func() bool {
		own, err := ownBackups(t, n)
		return err == nil && len(own) == cfg.BackupKeep
	})
	waitFor(t, "the node's facts to have the time and the size of a stored backup", func() bool {
		facts := n.ownFacts.get()
		own, _ := ownBackups(t, n)
		return slices.ContainsFunc(own, func(b StoredBackup) bool {
			return b.TakenAt.UnixMilli() == facts.BackupAtMs && b.Bytes == facts.BackupBytes
		})
	})
	closeNode(t, n)
	names := snapshotsIn(t, dir)
	for name := range foreign {
		if !slices.Contains(names, name) {
			t.Errorf("%s is gone", name)
		}
	}
	own, err := ownBackups(t, n)
	if assert.NoError(t, "list own backups", err) {
		assert.Equal(t, fmt.Sprint("own backups among ", names), len(own), cfg.BackupKeep)
		assert.Equal(t, fmt.Sprint("number of files in ", names), len(names), len(foreign)+len(own))
	}
	for _, b := range own {
		checkBackupFile(t, filepath.Join(dir, b.Name))
	}
	if got := n.ownFacts.get().BackupEvery; got != cfg.BackupEvery {
		t.Errorf("published interval = %s, want %s", got, cfg.BackupEvery)
	}
	if testutil.ToFloat64(n.schedule.Metrics.LastSuccess) == 0 || testutil.ToFloat64(n.schedule.Metrics.Failures) != 0 {
		t.Errorf("metrics: %v, %v", testutil.ToFloat64(n.schedule.Metrics.LastSuccess), testutil.ToFloat64(n.schedule.Metrics.Failures))
	}
}

// ownBackups lists the backups of a node's cluster in its directory.
func ownBackups(t *testing.T, n *Node) ([]StoredBackup, error) {
	t.Helper()
	all, err := ListBackupDir(n.cfg.BackupDir, "")
	return slices.DeleteFunc(all, func(b StoredBackup) bool { return b.ClusterID != n.Directory().ClusterID }), err
}

func checkBackupFile(t *testing.T, path string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%s: %v, %v", path, info.Mode(), err)
	}
	if _, err := Inspect(f); err != nil {
		t.Errorf("%s: %v", path, err)
	}
}

// TestBackupsWaitForTheirDirectory starts a node whose directory cannot be created. A file is in the way, which stops root, too.
func TestBackupsWaitForTheirDirectory(t *testing.T) {
	t.Parallel()
	disk := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(disk, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(disk, "backups")
	n := openNode(t, Config{NodeID: "n1", BootstrapExpect: 1, BackupDir: dir, BackupEvery: time.Hour})
	cause := func() string { return n.ownFacts.get().Backups.DirectoryError }
	waitFor(t, "the cause", func() bool { return cause() != "" })
	if got, want := cause(), dir+": mkdir "+disk+": not a directory"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "a backup", func() bool { return n.ownFacts.get().BackupAtMs != 0 }, cause)
	if got := cause(); got != "" {
		t.Errorf("got %q after a backup, want no cause", got)
	}
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != 0o700 {
		t.Errorf("the directory has the mode %o, want 700", got)
	}
}

// TestVanishedBackupDirectoryIsReported does not create it again, because that would put the backups on the wrong disk.
func TestVanishedBackupDirectoryIsReported(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "backups")
	n := openNode(t, Config{NodeID: "n1", BootstrapExpect: 1, BackupDir: dir, BackupEvery: 20 * time.Millisecond})
	waitFor(t, "a backup", func() bool { return n.ownFacts.get().BackupAtMs != 0 })
	if err := os.Rename(dir, dir+"-unmounted"); err != nil {
		t.Fatal(err)
	}
	cause := func() string { return n.ownFacts.get().Backups.DirectoryError }
	want := dir + ": cannot create a file: no such file or directory"
	waitFor(t, want, func() bool { return cause() == want }, cause)
}

// TestBackupNeedsRoom stops before the disk is full.
func TestBackupNeedsRoom(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := checkSpaceIn(dir, 1, 1); err != nil {
		t.Errorf("no room for a byte: %v", err)
	}
	if err := checkSpaceIn(dir, 1<<62, 1); !errors.Is(err, ErrStorageFull) {
		t.Errorf("room for everything: %v", err)
	}
}
