package harness

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// SnapshotEvery is the smallest snapshot threshold that the server accepts. With it, a few writes make a node take a
// snapshot and drop the older log.
const SnapshotEvery = 16

// AwaitCheckpoints writes small records until every running node has a checkpoint that includes all writes made before the
// call. A checkpoint is a snapshot that keeps the stored results and events in separate files (see CheckpointFiles). The
// small records make the log grow, which causes the nodes to take snapshots.
func (c *Cluster) AwaitCheckpoints(t *testing.T, apiKey string) {
	t.Helper()
	var s Status
	testcluster.Eventually(t, "the leader tells its index", func() bool {
		var err error
		s, err = c.Leader().Status()
		return err == nil
	})
	client := NewClient(c.Leader().URL(), apiKey).Following()
	testcluster.Eventually(t, "every node has a new checkpoint", func() bool {
		for range SnapshotEvery / 4 {
			client.Put(PutRequest{Scope: "padding", Key: rand.Text(), Body: []byte("1")}) // if this write fails, a later one serves as well
		}
		return !slices.ContainsFunc(c.Nodes, func(n *Node) bool {
			if !n.Running() {
				return false
			}
			path := NewestSnapshot(t, n)
			if path == "" {
				return true
			}
			index := uint64(snapshotOrder(t, path)[1])
			return index < s.AppliedIndex || len(CheckpointFiles(t, n)) == 0
		})
	}, c.LogTails)
}

// CheckpointFiles returns the paths of the files in which a node's newest snapshot keeps its rows.
func CheckpointFiles(t *testing.T, n *Node) []string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(filepath.Dir(NewestSnapshot(t, n)), "rows", "*")) // the pattern is valid
	return paths
}

// NewestSnapshot returns the path of a node's newest snapshot, or "".
func NewestSnapshot(t *testing.T, n *Node) string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(n.Dir, "snapshots", "*", "state.bin"))
	if err != nil {
		t.Fatal(err)
	}
	all = slices.DeleteFunc(all, func(path string) bool { return strings.Contains(path, ".tmp") })
	if len(all) == 0 {
		return ""
	}
	// A snapshot's directory is named term-index-time. The numbers vary in length, so the names cannot be compared as text.
	return slices.MaxFunc(all, func(x, y string) int { return slices.Compare(snapshotOrder(t, x), snapshotOrder(t, y)) })
}

func snapshotOrder(t *testing.T, path string) []int {
	t.Helper()
	var term, index, at int
	name := filepath.Base(filepath.Dir(path))
	if _, err := fmt.Sscanf(name, "%d-%d-%d", &term, &index, &at); err != nil {
		t.Fatalf("snapshot %s: %v", name, err)
	}
	return []int{term, index, at}
}
