package test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/testcluster"
)

// flip changes a bit of a file in place, so that its other links and its open descriptors see that. A second call repairs it.
func flip(path string, at int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		return err
	}
	b[0] ^= 1
	_, err = f.WriteAt(b[:], at)
	return err
}

// wantExitOver wants the node to have ended with a failure, and its log to name one of the files behind that offset.
func (n *node) wantExitOver(t *testing.T, logged int, paths ...string) {
	t.Helper()
	said := n.logText()[logged:]
	named := slices.ContainsFunc(paths, func(path string) bool { return strings.Contains(said, filepath.Base(path)) })
	if code := n.process.ExitCode(); code != 1 || !named || !strings.Contains(said, "damaged") {
		t.Errorf("%s ended with code %d, want 1 and the name of a damaged file of %v:\n%s", n.name, code, paths, said)
	}
}

// TestDamagedCheckpoint flips a bit in each file of a stopped node's checkpoint. The node has no other copy to turn to.
func TestDamagedCheckpoint(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newCluster(t, 1, frequentSnapshots)
	n := c.leader()
	s := newShelf(c, c.newTenant("shop", 0).key)
	s.save(t, 50, 2000, 0)
	n.term()
	n.args = slices.DeleteFunc(slices.Clone(n.args), func(arg string) bool { return arg == frequentSnapshots }) // this one stays
	noticed := 0
	for _, path := range checkpointFiles(t, n) {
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
			if err := flip(path, at); err != nil {
				t.Fatal(err)
			}
			logged := len(n.logText())
			n.start()
			eventually(t, "the node ends, or replays all results", func() bool {
				status, _, _ := n.readyz()
				return !n.running() || status == http.StatusOK && s.claimAll(t, n)
			}, n.logTail)
			switch {
			case !n.running():
				n.wantExitOver(t, logged, path)
				if table {
					noticed++
				}
			case !table: // a table may have parts that nobody reads
				t.Errorf("%s runs with byte %d of %s changed", n.name, at, path)
			}
			n.kill9()
			if err := flip(path, at); err != nil {
				t.Fatal(err)
			}
		}
	}
	if noticed == 0 {
		t.Error("no damage to a table was noticed")
	}
	n.restart()
	s.wantAll(t)
}

// TestDamagedTable flips a bit among the results in the tables of a running leader. It must end, and the others go on.
func TestDamagedTable(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	const resultBytes = 20_000
	c := newCluster(t, 3, frequentSnapshots)
	s := newShelf(c, c.newTenant("shop", 0).key)
	s.save(t, 30, resultBytes, 0)
	n := c.leader()
	var damaged []string
	for path, size := range n.tables() {
		// A table that is gone meanwhile was replaced by a compaction.
		if size > resultBytes && strings.HasPrefix(path, filepath.Join(n.dir, "rows")) && flip(path, size/2) == nil {
			damaged = append(damaged, path)
		}
	}
	eventually(t, "the leader ends", func() bool {
		s.claimAll(t, n)
		for key, body := range s.bodies { // a stale read reaches its tables even if another node leads by now
			v := newClient(n.url(), s.apiKey).getStale(shelfScope, key)
			if v.told() && !slices.Equal(v.Record.Body, body) {
				t.Fatalf("a read of %s: %.300s", key, v.answer)
			}
		}
		return !n.running()
	}, n.logTail)
	n.wantExitOver(t, 0, damaged...)
	s.wantAll(t)
}
