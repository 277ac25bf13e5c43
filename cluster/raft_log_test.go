package cluster

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// logStoreFlag is how nodes keep their log in tests that do not say.
var logStoreFlag = flag.String("log-store", logstore.Auto, "log `store` of nodes in tests that are not about one")

// storeKinds are the log stores that there are to choose from.
var storeKinds = []string{logstore.Bolt, logstore.WAL}

// testSegmentBytes is the size of log segments in tests, which open hundreds of logs and read each to its end.
const testSegmentBytes = 4 * mib

// openLog opens a node's log store.
func openLog(t *testing.T, dir, kind string) logstore.Store {
	t.Helper()
	store, err := logstore.Open(dir, logstore.Options{Kind: kind, Logger: hclog.NewNullLogger(), SegmentBytes: testSegmentBytes})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// guarded returns the store's log as a node uses it.
func guarded(store logstore.Store, f *fatals) *logstore.Logs {
	logs, _ := logstore.Guard{Deadline: time.Hour, Fatal: f.report, VerifyCommand: verifyCommand}.Watch(store, store)
	return logs
}

// damageEntry changes a log entry behind its checksum's back.
func damageEntry(t *testing.T, dir string, index uint64, damage func(data []byte)) {
	t.Helper()
	store := openLog(t, dir, logstore.Auto)
	defer store.Close()
	last, err := store.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for i := index; i <= last; i++ {
		entry := new(raft.Log)
		if err := store.GetLog(i, entry); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, entry)
	}
	damage(entries[0].Data)
	if err := errors.Join(store.DeleteRange(index, last), store.StoreLogs(entries)); err != nil {
		t.Fatal(err)
	}
}

// fatals collects what a node would end for.
type fatals struct {
	mu   sync.Mutex
	errs []error
}

func (f *fatals) report(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errs = append(f.errs, err)
}

// only returns the one error that was reported, if its text has the words.
func (f *fatals) only(t *testing.T, words ...string) error {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.errs) != 1 {
		t.Fatalf("%d fatal errors instead of one: %v", len(f.errs), f.errs)
	}
	for _, w := range words {
		if !strings.Contains(f.errs[0].Error(), w) {
			t.Errorf("%q does not say %q", f.errs[0], w)
		}
	}
	return f.errs[0]
}

func (f *fatals) none(t *testing.T) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.errs) != 0 {
		t.Fatalf("fatal: %v", f.errs)
	}
}

// TestUnsupportedEntryPasses: an entry of a newer version is whole, so reading it back is no failure of the store.
func TestUnsupportedEntryPasses(t *testing.T) {
	t.Parallel()
	f := &fatals{}
	store := openLog(t, t.TempDir(), *logStoreFlag)
	defer store.Close()
	logs, entry := guarded(store, f), newerEntry(t)
	if err := logs.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogCommand, Data: entry}); err != nil {
		t.Fatal(err)
	}
	var got raft.Log
	if err := logs.GetLog(1, &got); err != nil || string(got.Data) != string(entry) {
		t.Fatalf("%v, %q", err, got.Data)
	}
	f.none(t)
}

// TestDirectoryInUse: a second node on the same directory says so instead of waiting for ever.
func TestDirectoryInUse(t *testing.T) {
	t.Parallel()
	for _, kind := range storeKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			openNode(t, Config{DataDir: dir, LogStore: kind})
			_, open := Open(t.Context(), Config{DataDir: dir, RaftAddr: freeAddr(t)})
			_, survey := SurveyDirectory(dir)
			for _, err := range []error{open, survey} {
				if err == nil || !strings.Contains(err.Error(), "another process is using this data directory") {
					t.Errorf("got %v", err)
				} else if !strings.Contains(err.Error(), dir) {
					t.Errorf("%q does not name the directory", err)
				}
			}
		})
	}
}

// TestDamagedStore cuts the store's file off and blanks it, page by page, as a file system does that lost writes. A
// node on it must not panic: it starts, since the page was in no use, or refuses with words.
func TestDamagedStore(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	intact, _, _ := snapshottedDirOf(t, logstore.Bolt)
	const page = 4096
	size := fileSize(t, filepath.Join(intact, "raft.db"))
	dir := copyDir(t, intact)
	path := filepath.Join(dir, "raft.db")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	refused := 0
	check := func(what string, damaged []byte) {
		t.Helper()
		remove(t, path) // with the lock on it that a panic left behind
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		err := reopen(t, dir)
		if err == nil {
			return
		}
		refused++
		if strings.Contains(err.Error(), "another process") {
			t.Errorf("%s: %q", what, err)
		}
		if !strings.Contains(err.Error(), "raft.db") && !strings.Contains(err.Error(), "log entry") {
			t.Errorf("%s: %q does not say where the damage is", what, err)
		}
	}
	for at := 0; at < size; at += page {
		check(fmt.Sprintf("cut off at page %d", at/page), whole[:at])
		check(fmt.Sprintf("cut off within page %d", at/page), whole[:at+page/2])
		zero := bytes.Clone(whole)
		clear(zero[at : at+page])
		check(fmt.Sprintf("page %d zeroed", at/page), zero)
	}
	if refused == 0 {
		t.Error("no damage was noticed")
	}
}

// reopen starts raft on a data directory, as Open does but without a network, and stops it again.
func reopen(t *testing.T, dir string) error {
	t.Helper()
	store, err := logstore.Open(dir, logstore.Options{Kind: logstore.Auto, Logger: hclog.NewNullLogger()})
	if err != nil {
		return err
	}
	defer store.Close()
	snapshots, err := openSnapshots(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport("127.0.0.1:1")
	defer transport.Close()
	cfg := Config{DataDir: dir, RaftAddr: "127.0.0.1:1"}.withDefaults()
	n, err := assemble(cfg, deps{
		handshake: newHandshake(cfg, "n0", "", &clusterBinding{}),
		logs:      store, stable: store, snapshots: snapshots, transport: transport, wall: time.Now,
	})
	if err != nil {
		return err
	}
	defer n.closeRows()
	return n.raft.Shutdown().Error()
}

// TestRestIsNoted: a node makes its log note where it ends, while nothing is written.
func TestRestIsNoted(t *testing.T) {
	t.Parallel()
	inSimulation(t, 1, 1, func(t *testing.T, c *simCluster) {
		c.eventually(time.Minute, "note of the end of the log", func() bool { return c.nodes[0].log.rests.Load() > 0 })
	})
}

// TestLogSize: whatever the sizes of results, the log stays within its bounds, here for a state
// that stays small because every result is deleted again.
func TestLogSize(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const (
		enough  = 4 * mib
		written = 8 * enough
		// Two stretches between snapshots, and the segments at both ends, of 4 MB in tests.
		most = 2*enough + 2*4*mib
	)
	for name, sizes := range map[string][]int{
		"large": {250_000}, "medium": {10_000}, "mixed": {100, 250_000, 10, 5_000, 100_000},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := Config{BootstrapExpect: 1, DataDir: t.TempDir(), LogStore: logstore.WAL, logBytes: enough}
			n := openNode(t, cfg)
			waitForLeader(t, n)
			tenant := newTenant(t, n)
			for i, sum := 0, 0; sum < written; i++ {
				var calls []Call
				for j := 0; j < MaxCallsPerProposal && sum < written && (j == 0 || sum%mib < mib*3/4); j += 2 {
					id := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: fmt.Sprint(i, "-", j)}
					body := bytes.Repeat([]byte("x"), sizes[(i+j/2)%len(sizes)])
					calls = append(calls, Call{Command: complete(id, string(body))}, Call{Command: fsm.Delete{ID: id}})
					sum += len(body)
				}
				if _, _, err := n.Propose(t.Context(), calls...); err != nil {
					t.Fatal(err)
				}
			}
			var size int64
			waitFor(t, "the log to be compacted", func() bool { size = bytesIn(t, filepath.Join(cfg.DataDir, logstore.WALDir)); return size <= most })
		})
	}
}

// TestLogServesFollowers: a follower that has missed less than what makes a snapshot due gets it from the log, though the
// leader has taken a snapshot meanwhile.
func TestLogServesFollowers(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	hosts := newHosts(t, 3, 3)
	for _, h := range hosts {
		h.cfg.logBytes = mib
	}
	leader, followers := formed(t, startAll(t, hosts))
	tenant := newTenant(t, leader)
	written := 0
	write := func(bytes int) {
		t.Helper()
		for ; bytes > 0; bytes -= 10_000 {
			written++
			id := fsm.RecordID{Tenant: tenant, Scope: "orders", Key: fmt.Sprint(written)}
			mustPropose(t, leader, complete(id, strings.Repeat("x", 10_000)))
		}
	}
	snapshotBehind := func(index uint64) (taken uint64) {
		t.Helper()
		waitFor(t, "a snapshot", func() bool { taken = snapshotIndex(t, leader); return taken > index })
		return taken
	}
	write(mib + mib/10)
	first := snapshotBehind(0)
	write(mib / 2)
	late := followers[0]
	if err := late.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	closeNode(t, late)
	before := max(late.raft.LastIndex(), snapshotIndex(t, late))
	write(mib/2 + mib/10)
	snapshotBehind(first)
	for _, h := range hosts {
		if h.cfg.NodeID == late.ID() {
			late = h.start(t)
		}
	}
	waitFor(t, "the follower to catch up", func() bool { return late.applier.applied.get() >= leader.applier.applied.get() })
	var loaded uint64
	late.read(func(*fsm.Machine) { loaded = late.digests.from })
	if loaded > before {
		t.Errorf("it was at entry %d, and was sent a snapshot of entry %d", before, loaded)
	}
}

// snapshotIndex returns the last index that a node's newest snapshot covers; 0 without one.
func snapshotIndex(t *testing.T, n *Node) uint64 {
	t.Helper()
	path, err := snapstore.Newest(filepath.Join(n.cfg.DataDir, snapstore.Dir))
	if err != nil {
		t.Fatal(err)
	}
	if path == "" {
		return 0
	}
	order, _ := snapstore.Order(filepath.Base(path))
	return order[1]
}

// bytesIn returns how large the files in a directory are, some of which may go meanwhile.
func bytesIn(t *testing.T, dir string) (sum int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			sum += info.Size()
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return sum
}
