package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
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

// memoryBucket is a BackupBucket whose calls a test can make fail or hang.
type memoryBucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	refused string // the method that fails
	hangs   bool
	puts    int
}

var errDenied = errors.New("access denied")

func (b *memoryBucket) String() string { return "s3://b/p" }

func (b *memoryBucket) with(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *memoryBucket) call(method string, f func()) (err error) {
	b.with(func() {
		if b.refused == method {
			err = errDenied
			return
		}
		f()
	})
	return err
}

func (b *memoryBucket) List(context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	return sizes, b.call("List", func() {
		for name, content := range b.objects {
			sizes[name] = int64(len(content))
		}
	})
}

func (b *memoryBucket) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	var content bytes.Buffer
	if err := write(&content); err != nil {
		return err
	}
	if b.with(func() { b.puts++ }); b.hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	return b.call("Put", func() { b.objects[name] = content.Bytes() })
}

func (b *memoryBucket) Delete(_ context.Context, name string) error {
	return b.call("Delete", func() { delete(b.objects, name) })
}

func (b *memoryBucket) copy() (objects map[string][]byte, puts int) {
	b.with(func() { objects, puts = maps.Clone(b.objects), b.puts })
	return objects, puts
}

// inverter stands in for encryption.
type inverter struct{ w io.Writer }

func inverted(p []byte) []byte {
	q := make([]byte, len(p))
	for i := range p {
		q[i] = ^p[i]
	}
	return q
}

func invertBackup(w io.Writer) (io.WriteCloser, error) { return inverter{w}, nil }
func (i inverter) Write(p []byte) (int, error)         { return i.w.Write(inverted(p)) }
func (inverter) Close() error                          { return nil }

func contentsOf(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for _, name := range snapshotsIn(t, dir) {
		if content, err := os.ReadFile(filepath.Join(dir, name)); err == nil && !strings.HasSuffix(name, ".tmp") {
			files[name] = content
		}
	}
	return files
}

// awaitBackupsIn waits until a node has saved more backups in a place, each under a name of its own.
func awaitBackupsIn(t *testing.T, n *Node, log *recorder, place string, count int) {
	t.Helper()
	saved := func() int {
		return len(slices.DeleteFunc(log.all(), func(line string) bool {
			return !strings.Contains(line, "saved a scheduled backup") || !strings.Contains(line, place)
		}))
	}
	tenant := newTenant(t, n)
	for i := range count {
		id := record(fmt.Sprint(i))
		id.Tenant = tenant
		mustPropose(t, n, complete(id, "1"))
		before := saved()
		waitFor(t, "a backup in "+place, func() bool { return saved() > before+1 })
	}
}

// TestNewNodeKeepsTheBackupsOfTheLostCluster starts a node twice with an empty data directory.
func TestNewNodeKeepsTheBackupsOfTheLostCluster(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for _, kind := range []string{"directory", "encrypted directory", "bucket", "encrypted bucket"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			cfg := Config{NodeID: "n1", BootstrapExpect: 1, BackupEvery: 20 * time.Millisecond, BackupKeep: 1}
			place, bucket := t.TempDir(), &memoryBucket{objects: map[string][]byte{}}
			stored := func() map[string][]byte { return contentsOf(t, place) }
			remove := func(name string) error { return os.Remove(filepath.Join(place, name)) }
			if cfg.BackupDir = place; strings.Contains(kind, "bucket") {
				cfg.BackupDir, cfg.BackupBucket, place = "", bucket, bucket.String()
				stored = func() map[string][]byte { objects, _ := bucket.copy(); return objects }
				remove = func(name string) error { return bucket.Delete(t.Context(), name) }
			}
			encrypted := strings.Contains(kind, "encrypted")
			if encrypted {
				cfg.EncryptBackup = invertBackup
			}
			start := func() (*Node, *recorder) {
				log := newRecorder()
				cfg.Logger = slog.New(log)
				n := waitForLeader(t, openNode(t, cfg))
				awaitBackupsIn(t, n, log, place, 2)
				return n, log
			}

			lost, log := start()
			lostID := lost.Directory().ClusterID
			closeNode(t, lost)
			good := stored()
			assert.MustNotEqual(t, "backups of the first cluster", len(good), 0)
			if len(good) > 2 { // the node may have closed before a rotation
				t.Fatalf("the first cluster keeps %d backups, want at most 2; it logs %v", len(good), log.all())
			}
			if log.has("another cluster") {
				t.Fatalf("the first cluster reports another cluster: %v", log.all())
			}
			for name, content := range good {
				if encrypted {
					content = inverted(content)
				}
				if held, err := Inspect(bytes.NewReader(content)); assert.NoError(t, "inspect "+name, err) {
					assert.Equal(t, name+": cluster", held.State.ClusterID, lostID)
					assert.Equal(t, name+" ends in .age", strings.HasSuffix(name, ".age"), encrypted)
				}
			}

			n, log := start()
			now := stored()
			for name, content := range good {
				if !bytes.Equal(now[name], content) {
					t.Fatalf("%s is gone or changed", name)
				}
			}
			others := n.ownFacts.get().Backups.Others
			assert.Equal(t, "other backups", others.Count, int64(len(good)))
			if good[others.Newest] == nil {
				t.Errorf("the newest other backup is %q, want one of the lost cluster", others.Newest)
			}
			assert.Equal(t, "their cluster", others.ClusterID, lostID)
			assert.Equal(t, "their place", others.Place, place)
			assert.Equal(t, "recovered", others.Recovered, false)
			assert.Equal(t, "metric of other backups", testutil.ToFloat64(n.schedule.Metrics.Others), float64(len(good)))
			if !log.has(others.Newest) {
				t.Errorf("the log does not name %q: %v", others.Newest, log.all())
			}
			for name := range good {
				if err := remove(name); err != nil {
					t.Fatal(err)
				}
			}
			waitFor(t, "the end of the warning", func() bool { return n.ownFacts.get().Backups.Others == OtherBackups{} })
		})
	}
}

func TestFailingBucket(t *testing.T) {
	t.Parallel()
	log, bucket := newRecorder(), &memoryBucket{objects: map[string][]byte{}}
	n := waitForLeader(t, openNode(t, Config{
		NodeID: "n1", BootstrapExpect: 1, Logger: slog.New(log), BackupBucket: bucket, BackupEvery: 20 * time.Millisecond, BackupKeep: 1,
	}))
	awaitBackupsIn(t, n, log, bucket.String(), 1)
	for _, method := range []string{"Put", "List", "Delete"} {
		// Rotation would delete this backup at once.
		old := autobackup.Config{}.LongName(BackupInfo{ClusterID: n.Directory().ClusterID, ClusterName: DefaultClusterName, NodeID: "n1"})
		bucket.with(func() { bucket.refused = method })
		if method != "Delete" {
			waitFor(t, "a failure of "+method, func() bool { return n.ownFacts.get().Backups.UploadError != "" })
		}
		bucket.with(func() { bucket.objects[old] = []byte("old") })
		failures := testutil.ToFloat64(n.schedule.Metrics.Failures)
		waitFor(t, "more failures of "+method, func() bool {
			return testutil.ToFloat64(n.schedule.Metrics.Failures) > failures+1 && n.ownFacts.get().Backups.UploadError == errDenied.Error()
		})
		_, before := bucket.copy()
		waitFor(t, "an upload while "+method+" fails", func() bool { _, puts := bucket.copy(); return puts > before })
		if objects, _ := bucket.copy(); objects[old] == nil || testutil.ToFloat64(n.schedule.Metrics.UploadFailing) != 1 {
			t.Errorf("while %s fails, an older backup was deleted, or the metric is not set", method)
		}
		bucket.with(func() { bucket.refused = "" })
		waitFor(t, "an upload and a rotation", func() bool {
			objects, _ := bucket.copy()
			return objects[old] == nil && n.ownFacts.get().Backups.UploadError == "" && testutil.ToFloat64(n.schedule.Metrics.UploadFailing) == 0
		})
	}
}

// TestHangingBucket delays neither the backups on the disk, nor writes, nor the shutdown. The backups on the disk do not hide it.
func TestHangingBucket(t *testing.T) {
	t.Parallel()
	dir, log, bucket := t.TempDir(), newRecorder(), &memoryBucket{hangs: true}
	n := waitForLeader(t, openNode(t, Config{
		NodeID: "n1", BootstrapExpect: 1, Logger: slog.New(log), BackupDir: dir, BackupBucket: bucket, BackupEvery: 20 * time.Millisecond,
	}))
	waitFor(t, "an upload", func() bool { _, puts := bucket.copy(); return puts > 0 })
	awaitBackupsIn(t, n, log, dir, 1)
	facts := n.ownFacts.get()
	assert.Equal(t, "time of the last backup", facts.BackupAtMs, 0)
	assert.Equal(t, "bucket", facts.Backups.Bucket, bucket.String())
	assert.Equal(t, "metric of the last success", testutil.ToFloat64(n.schedule.Metrics.LastSuccess), 0)
	closeNode(t, n)
}

// backupsOf returns a series for a running node that makes a backup only when the test asks.
func backupsOf(n *Node, cfg Config) (*scheduleNode, *autobackup.Series) {
	return backupsAt(n, cfg, time.Now)
}

func backupsAt(n *Node, cfg Config, date func() time.Time) (*scheduleNode, *autobackup.Series) {
	cfg.DataDir = n.cfg.DataDir
	cfg = cfg.withDefaults()
	b := &scheduleNode{
		backups: &backups{
			cfg: cfg, log: cfg.Logger, clusterDate: date, clusterView: n.clusterView, state: n.State, disk: &diskState{cfg: cfg}, peers: n.peers,
			leadership: n.leadership,
		},
		facts:     n.peers.facts,
		clusterID: func() string { return cmp.Or(n.Directory().ClusterID, n.handshake.binding.clusterID()) },
	}
	b.schedule = newBackupSchedule(b)
	return b, b.schedule.Series[0]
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
			_, s := backupsAt(n, cfg, func() time.Time { return time.Unix(int64(1e9+i), 0) })
			if _, err := s.Backup(t.Context()); err != nil {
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
	b.disk.compactionSpace.Store(1 << 60)
	if _, err := s.Backup(t.Context()); !errors.Is(err, ErrStorageFull) || len(snapshotsIn(t, b.cfg.BackupDir)) > 0 {
		t.Errorf("a backup into the space that compactions need: %v", err)
	}

	bucket, memory := &partedBucket{Writer: io.Discard}, Memory{70 << 20, 100 << 20}
	b, s = backupsOf(n, Config{BackupBucket: bucket, Memory: func() Memory { return memory }})
	b.disk.store.Store(200e9)
	if _, err := s.Backup(t.Context()); !errors.Is(err, autobackup.ErrYields) || !strings.Contains(err.Error(), "20 MiB of memory") {
		t.Errorf("an upload into the memory that claims need: %v", err)
	}
	memory.Used = 50 << 20
	if _, err := s.Backup(t.Context()); err != nil || bucket.expected < 200e9+5000 {
		t.Errorf("an upload of about %d bytes: %v", bucket.expected, err)
	}
	for _, cause := range []error{errDenied, nil} {
		if bucket.waiting(cause); (n.ownFacts.get().Backups.UploadError == "") != (cause == nil) {
			t.Errorf("waiting for %v, the node reports %+v", cause, n.ownFacts.get().Backups)
		}
	}

	// The disk fills during the first and the second upload, and is still full during the third.
	// The schedule calls EncryptBackup after a backup has begun, and before its first write.
	facts := new(ownFacts)
	fillDisk := func(w io.Writer) (io.WriteCloser, error) {
		facts.update(func(f *Facts) { f.Room.DiskFull = true })
		return invertBackup(w)
	}
	b, s = backupsOf(n, Config{BackupBucket: bucket, EncryptBackup: fillDisk})
	b.facts = facts
	for i, want := range []error{autobackup.ErrYields, nil, nil} {
		facts.update(func(f *Facts) { f.Room.DiskFull = i == 2 })
		if _, err := s.Backup(t.Context()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestBackupsOfARemovedNode(t *testing.T) {
	t.Parallel()
	leader, followers := newCluster(t)
	bucket, gone := &memoryBucket{objects: map[string][]byte{}}, string(followers[0].clusterView.self)
	places := []Config{{BackupDir: t.TempDir()}, {BackupBucket: bucket}, {BackupBucket: bucket, BackupBucketRotates: true}}
	for _, cfg := range places[:2] {
		for _, n := range followers {
			_, s := backupsOf(n, cfg)
			waitFor(t, "a backup", func() bool { _, err := s.Backup(t.Context()); return err == nil })
		}
	}
	bucket.objects[autobackup.Config{}.LongName(BackupInfo{ClusterID: strings.Repeat("a", 32), ClusterName: DefaultClusterName, NodeID: gone})] = nil
	waitFor(t, "the removal", func() bool {
		// On a busy machine, any node may lead by now. A leader that is to be removed hands over first.
		_, _ = waitForLeader(t, leader, followers[0], followers[1]).RemoveNode(t.Context(), gone, RemoveOptions{Force: true})
		return leader.clusterView.isRemoved(followers[0].clusterView.self)
	})
	for i, want := range []int64{1, 1, 0} {
		b, s := backupsOf(leader, places[i])
		own, err := s.Survey(t.Context())
		place := fmt.Sprint("place ", i)
		if !assert.NoError(t, place+": survey", err) {
			continue
		}
		got := leader.ownFacts.get().Backups.Removed
		assert.Equal(t, place+": backups to rotate", len(own), 0)
		assert.Equal(t, place+": backups of removed nodes", got.Count, want)
		if want > 0 {
			assert.Equal(t, place+": removed nodes", got.Nodes, gone)
		} else {
			assert.NotEqual(t, place+": removed nodes", got.Nodes, gone)
		}
		assert.Equal(t, place+": metric", testutil.ToFloat64(b.schedule.Metrics.Removed), float64(want))
	}
}
