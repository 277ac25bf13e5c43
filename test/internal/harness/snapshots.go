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

// SnapshotEvery is the smallest threshold that the server takes, so that a few writes are enough for a snapshot and
// for the log behind it to be dropped.
const SnapshotEvery = 16

// AwaitCheckpoints writes a little until every running node has a checkpoint with all that was written before.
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
			client.Put(PutRequest{Scope: "padding", Key: rand.Text(), Body: []byte("1")}) // the next one will do as well
		}
		return !slices.ContainsFunc(c.Nodes, func(n *Node) bool {
			if !n.Running() {
				return false
			}
			path := NewestSnapshot(t, n)
			return path == "" || uint64(snapshotOrder(t, path)[1]) < s.AppliedIndex || len(CheckpointFiles(t, n)) == 0
		})
	}, c.LogTails)
}

// CheckpointFiles returns the paths of the files with the rows of a node's newest snapshot.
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
	// Names are term-index-time, with numbers of any length.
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
