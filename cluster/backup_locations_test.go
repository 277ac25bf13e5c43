package cluster

import (
	"bytes"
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

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
	"github.com/syllecta/syllecta/test/testcluster"
)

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
			if len(good) == 0 || len(good) > 2 || log.has("another cluster") { // the node may have closed before a rotation
				t.Fatalf("the first cluster keeps %d backups, and logs %v", len(good), log.all())
			}
			for name, content := range good {
				if encrypted {
					content = inverted(content)
				}
				if held, err := Inspect(bytes.NewReader(content)); err != nil || held.State.ClusterID != lostID || strings.HasSuffix(name, ".age") != encrypted {
					t.Errorf("%s is of the cluster %q, %v", name, held.State.ClusterID, err)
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
			if others.Count != int64(len(good)) || good[others.Newest] == nil || others.ClusterID != lostID || others.Place != place ||
				others.Recovered || testutil.ToFloat64(n.schedule.Metrics.Others) != float64(len(good)) || !log.has(others.Newest) {
				t.Errorf("the node reports %+v, and logs %v", others, log.all())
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
	if f := n.ownFacts.get(); f.BackupAtMs != 0 || f.Backups.Bucket != bucket.String() || testutil.ToFloat64(n.schedule.Metrics.LastSuccess) != 0 {
		t.Errorf("the node reports a backup at %d in %q", f.BackupAtMs, f.Backups.Bucket)
	}
	closeNode(t, n)
}
