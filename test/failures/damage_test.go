package failures

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// wantExitOver wants the node to have ended with a failure, and its log to name one of the files behind that offset.
func wantExitOver(n *harness.Node, t *testing.T, logged int, paths ...string) {
	t.Helper()
	said := n.LogText()[logged:]
	named := slices.ContainsFunc(paths, func(path string) bool { return strings.Contains(said, filepath.Base(path)) })
	if code := n.Process.ExitCode(); code != 1 || !named || !strings.Contains(said, "damaged") {
		t.Errorf("%s ended with code %d, want 1 and the name of a damaged file of %v:\n%s", n.Name, code, paths, said)
	}
}

// TestDamagedCheckpoint flips a bit in each file of a stopped node's checkpoint. The node has no other copy to turn to.
func TestDamagedCheckpoint(t *testing.T) {
	testcluster.Nightly(t)
	t.Parallel()
	c := harness.NewCluster(t, 1, frequentSnapshots)
	n := c.Leader()
	s := newShelf(c, c.NewTenant("shop", 0).Key)
	s.save(t, 50, 2000, 0)
	n.Terminate()
	n.Args = slices.DeleteFunc(slices.Clone(n.Args), func(arg string) bool { return arg == frequentSnapshots }) // this one stays
	noticed := 0
	for _, path := range harness.CheckpointFiles(t, n) {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		size, table := info.Size(), filepath.Ext(path) == ".sst"
		if size == 0 {
			continue
		}
		places := []int64{size / 2}
		if table {
			places = []int64{0, size / 2, size * 3 / 4, size - 1} // its rows come first, and then what describes them
		}
		for _, at := range places {
			if err := harness.FlipBit(path, at); err != nil {
				t.Fatal(err)
			}
			logged := len(n.LogText())
			n.Start()
			testcluster.Eventually(t, "the node ends, or replays all results", func() bool {
				status, _, _ := n.Readyz()
				return !n.Running() || status == http.StatusOK && s.claimAll(t, n)
			}, n.LogTail)
			switch {
			case !n.Running():
				wantExitOver(n, t, logged, path)
				if table {
					noticed++
				}
			case !table: // a table may have parts that nobody reads
				t.Errorf("%s runs with byte %d of %s changed", n.Name, at, path)
			}
			n.Kill()
			if err := harness.FlipBit(path, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	if noticed == 0 {
		t.Error("no damage to a table was noticed")
	}
	n.Restart()
	s.wantAll(t)
}

// TestDamagedTable flips a bit among the results in the tables of a running leader. It must end, and the others go on.
func TestDamagedTable(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const resultBytes = 20_000
	c := harness.NewCluster(t, 3, frequentSnapshots)
	s := newShelf(c, c.NewTenant("shop", 0).Key)
	s.save(t, 30, resultBytes, 0)
	n := c.Leader()
	var damaged []string
	for path, size := range tableSizes(n) {
		// A table that is gone meanwhile was replaced by a compaction.
		if size > resultBytes && strings.HasPrefix(path, filepath.Join(n.Dir, "rows")) && harness.FlipBit(path, size/2) == nil {
			damaged = append(damaged, path)
		}
	}
	testcluster.Eventually(t, "the leader ends", func() bool {
		s.claimAll(t, n)
		for key, body := range s.bodies { // a stale read reaches its tables even if another node leads by now
			v := harness.NewClient(n.URL(), s.apiKey).GetStale(shelfScope, key)
			if v.Told() && !slices.Equal(v.Record.Body, body) {
				t.Fatalf("a read of %s: %.300s", key, v.Answer)
			}
		}
		return !n.Running()
	}, n.LogTail)
	wantExitOver(n, t, 0, damaged...)
	s.wantAll(t)
}
