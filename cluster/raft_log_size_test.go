package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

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
