package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

// backupsOf returns a schedule for a running node that makes a backup only when the test asks.
func backupsOf(n *Node, cfg Config) (*backups, *backupSeries) {
	cfg.DataDir = n.cfg.DataDir
	cfg = cfg.withDefaults()
	b := &backups{
		cfg: cfg, log: cfg.Logger, wall: time.Now, roster: n.roster, state: n.State, disk: &diskState{cfg: cfg}, peers: n.peers,
		leadership: n.leadership, schedule: newBackupSchedule(cfg, cfg.Logger, n.schedule.clusterID),
	}
	return b, b.schedule.series[0]
}

// TestBackupFormsRotateTogether changes the form with each backup.
func TestBackupFormsRotateTogether(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{NodeID: "n1", BootstrapExpect: 1}))
	dir := t.TempDir()
	rotated, left := &memoryBucket{objects: map[string][]byte{}}, &memoryBucket{objects: map[string][]byte{}, refused: "Delete"}
	for i, suffix := range []string{"", ".zst", ".age", ".zst.age", ""} {
		for _, cfg := range []Config{{BackupDir: dir}, {BackupBucket: rotated}, {BackupBucket: left, BackupBucketRotates: true}} {
			if cfg.BackupKeep, cfg.BackupCompress = 1, strings.Contains(suffix, "zst"); strings.Contains(suffix, "age") {
				cfg.EncryptBackup = invertBackup
			}
			b, s := backupsOf(n, cfg)
			b.wall = func() time.Time { return time.Unix(int64(1e9+i), 0) }
			if _, err := b.makeBackup(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		for _, files := range []map[string][]byte{contentsOf(t, dir), rotated.objects} {
			if len(files) != 1 || len(left.objects) != i+1 {
				t.Fatalf("%q: the node keeps %d backups, and leaves %d to the bucket", suffix, len(files), len(left.objects))
			}
			for name, content := range files {
				if strings.Contains(suffix, "age") {
					content = inverted(content)
				}
				var r io.Reader = bytes.NewReader(content)
				if strings.Contains(suffix, "zst") {
					r, _ = zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
				}
				if _, err := Inspect(r); err != nil || !strings.HasSuffix(name, ".snapshot"+suffix) {
					t.Errorf("%q: %s, %v", suffix, name, err)
				}
			}
		}
	}
}

// partedBucket has uploads that take 20 MiB of memory.
type partedBucket struct {
	memoryBucket
	io.Writer
	expected int64
	waiting  func(error)
}

func (p *partedBucket) Put(_ context.Context, _ string, write func(io.Writer) error) error {
	return write(p)
}

func (p *partedBucket) Expect(bytes int64, waiting func(error)) int64 {
	p.expected, p.waiting = bytes, waiting
	return 20 << 20
}

func TestBackupYields(t *testing.T) {
	t.Parallel()
	n := waitForLeader(t, openNode(t, Config{NodeID: "n1", BootstrapExpect: 1}))
	id := record("a")
	id.Tenant = newTenant(t, n)
	mustPropose(t, n, complete(id, strings.Repeat("1", 5000)))

	b, s := backupsOf(n, Config{BackupDir: t.TempDir()})
	b.disk.headroom.Store(1 << 60)
	if _, err := b.makeBackup(t.Context(), s); !errors.Is(err, ErrStorageFull) || len(snapshotsIn(t, b.cfg.BackupDir)) > 0 {
		t.Errorf("a backup into the space that compactions need: %v", err)
	}

	bucket, memory := &partedBucket{Writer: io.Discard}, Memory{70 << 20, 100 << 20}
	b, s = backupsOf(n, Config{BackupBucket: bucket, Memory: func() Memory { return memory }})
	b.disk.store.Store(200e9)
	if _, err := b.makeBackup(t.Context(), s); !errors.Is(err, errBackupYields) || !strings.Contains(err.Error(), "20 MiB of memory") {
		t.Errorf("an upload into the memory that claims need: %v", err)
	}
	memory.Used = 50 << 20
	if _, err := b.makeBackup(t.Context(), s); err != nil || bucket.expected < 200e9+5000 {
		t.Errorf("an upload of about %d bytes: %v", bucket.expected, err)
	}
	for _, cause := range []error{errDenied, nil} {
		if bucket.waiting(cause); (n.ownFacts.get().Backups.UploadError == "") != (cause == nil) {
			t.Errorf("waiting for %v, the node reports %+v", cause, n.ownFacts.get().Backups)
		}
	}

	// The disk fills during the first and the second upload, and is still full during the third.
	b.peers = &peers{facts: new(ownFacts)}
	for i, want := range []error{errBackupYields, nil, nil} {
		b.peers.facts.update(func(f *Facts) { f.Room.DiskFull = i == 2 })
		w, _ := b.yielding(s, io.Discard)
		b.peers.facts.update(func(f *Facts) { f.Room.DiskFull = true })
		if _, err := w.Write([]byte("x")); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestBackupsOfARemovedNode(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	bucket, gone := &memoryBucket{objects: map[string][]byte{}}, string(followers[0].roster.self)
	places := []Config{{BackupDir: t.TempDir()}, {BackupBucket: bucket}, {BackupBucket: bucket, BackupBucketRotates: true}}
	for _, cfg := range places[:2] {
		for _, n := range followers {
			b, s := backupsOf(n, cfg)
			waitFor(t, "a backup", func() bool { _, err := b.makeBackup(t.Context(), s); return err == nil })
		}
	}
	bucket.objects[Config{}.longBackupName(BackupInfo{ClusterID: strings.Repeat("a", 32), ClusterName: DefaultClusterName, NodeID: gone})] = nil
	waitFor(t, "the removal", func() bool {
		// On a busy machine, any node may lead by now. A leader that is to be removed hands over first.
		_, _ = waitForLeader(t, leader, followers[0], followers[1]).RemoveNode(t.Context(), gone, RemoveOptions{Force: true})
		return leader.roster.isRemoved(followers[0].roster.self)
	})
	synctest.Test(t, func(t *testing.T) {
		b, s := backupsOf(leader, places[1])
		if b.awaitBackup(t.Context(), s, backupRetry+time.Second); s.removed.Count != 1 {
			t.Error("the warning waits for the next backup")
		}
	})
	for i, want := range []int64{1, 1, 0} {
		b, s := backupsOf(leader, places[i])
		own, err := b.survey(t.Context(), s)
		if got := leader.ownFacts.get().Backups.Removed; err != nil || len(own) > 0 || got.Count != want || (got.Nodes == gone) != (want > 0) ||
			testutil.ToFloat64(b.schedule.removed) != float64(want) {
			t.Errorf("place %d: the node reports %+v and would rotate %v, %v", i, got, own, err)
		}
	}
}
