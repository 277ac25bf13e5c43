package failures

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const restartScope = "restart"

// TestRestart restarts nodes in every combination that keeps the data: from the log, from snapshots and the log, and
// one that was away for so long that the others have dropped the log it would need.
func TestRestart(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3, fmt.Sprintf("--snapshot-threshold=%d", harness.SnapshotEvery))
	b := &book{c: c, key: c.NewTenant("restart", 0).Key}

	b.write(t, harness.SnapshotEvery/2)
	t.Run("one node after the other", func(t *testing.T) {
		for _, n := range c.Nodes {
			n.Terminate()
			if code := n.Process.ExitCode(); code != 0 {
				t.Errorf("%s ended with code %d after SIGTERM", n.Name, code)
			}
			b.write(t, 1)
			n.Restart()
		}
		b.check(t)
	})
	t.Run("all nodes in good order", func(t *testing.T) {
		for _, n := range c.Nodes {
			n.Terminate()
		}
		c.RestartAll()
		b.check(t)
	})
	t.Run("all nodes from snapshots and the log", func(t *testing.T) {
		b.writeUntilSnapshots(t, c.Nodes...)
		b.write(t, 3)
		c.KillAll()
		c.RestartAll()
		b.check(t)
	})
	t.Run("a node that was away for long", func(t *testing.T) { testLongAbsence(t, b) })
	t.Run("a damaged snapshot", func(t *testing.T) { testDamagedSnapshot(t, b) })
}

// book remembers what was acknowledged.
type book struct {
	c       *harness.Cluster
	key     string
	records int      // stored under keys 0 to records-1
	tokens  []string // of locks under keys "lock 0" and so on
}

func bookBody(i int) string { return fmt.Sprintf(`{"i": %d.0, "pad": %q}`, i, strings.Repeat("x", 40)) }

func bookKey(i int) string { return fmt.Sprint(i) }

// write stores records, and takes a lock that is kept.
func (b *book) write(t *testing.T, count int) {
	t.Helper()
	client := harness.NewClient(b.c.Leader().URL(), b.key).Following()
	for range count {
		i := b.records
		body := fmt.Sprintf(`{"scope":%q,"key":%q,"body":%s}`, restartScope, bookKey(i), bookBody(i))
		var a harness.Answer
		testcluster.Eventually(t, "a record is stored", func() bool {
			a = client.Call(http.MethodPut, "/v1/record", []byte(body))
			return a.Outcome == harness.OK
		}, func() string { return a.String() })
		b.records++
	}
	endless := int64(0)
	var granted harness.Claimed
	testcluster.Eventually(t, "a lock is granted", func() bool {
		granted = client.Claim(harness.ClaimRequest{
			Scope: restartScope, Key: fmt.Sprintf("lock %d", len(b.tokens)), Owner: "book", LockMs: &endless,
		})
		return granted.Locked
	}, func() string { return granted.String() })
	b.tokens = append(b.tokens, granted.Token)
}

// check reads everything back, through each node and as each node has it, and proves that the locks are still held. It
// returns what all nodes agree on.
func (b *book) check(t *testing.T) harness.Status {
	t.Helper()
	agreed := b.c.WaitConverged()
	for _, n := range b.c.Nodes {
		client := harness.NewClient(n.URL(), b.key).Following()
		for i := range b.records {
			for _, v := range []harness.View{b.get(t, client, bookKey(i)), client.GetStale(restartScope, bookKey(i))} {
				if string(v.Record.Body) != bookBody(i) {
					t.Errorf("record %d through %s: %v", i, n.Name, v.Answer)
				}
			}
		}
		for i, token := range b.tokens {
			endless := int64(0)
			lock := harness.LockRequest{Scope: restartScope, Key: fmt.Sprintf("lock %d", i), Token: token, LockMs: &endless}
			var a harness.Answer
			testcluster.Eventually(t, "a lock is renewed", func() bool {
				a = client.Renew(lock)
				return a.Status != http.StatusServiceUnavailable
			}, func() string { return a.String() })
			if a.Outcome != harness.OK {
				t.Errorf("lock %d through %s: %v", i, n.Name, a)
			}
		}
	}
	return agreed
}

// get reads linearizably, and again while no leader can prove that it leads.
func (b *book) get(t *testing.T, client *harness.Client, key string) (v harness.View) {
	t.Helper()
	testcluster.Eventually(t, "a record is read", func() bool {
		v = client.Get(restartScope, key)
		return v.Status != http.StatusServiceUnavailable
	}, func() string { return v.String() })
	return v
}

// writeUntilSnapshots writes enough for a snapshot and waits until each of the nodes has one that it had not before.
func (b *book) writeUntilSnapshots(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	before := make([]string, len(nodes))
	for i, n := range nodes {
		before[i] = harness.NewestSnapshot(t, n)
	}
	b.write(t, 2*harness.SnapshotEvery)
	testcluster.Eventually(t, "all have a new snapshot", func() bool {
		for i, n := range nodes {
			if harness.NewestSnapshot(t, n) == before[i] {
				return false
			}
		}
		return true
	}, b.c.LogTails)
}

// testLongAbsence keeps a follower away until the others have dropped the entries it would need next.
func testLongAbsence(t *testing.T, b *book) {
	away := b.c.Followers()[0]
	away.Kill()
	last := harness.NewestSnapshot(t, away)
	var others []*harness.Node
	for _, n := range b.c.Nodes {
		if n != away {
			others = append(others, n)
		}
	}
	// The log behind a snapshot keeps as many entries as lie between two. If the leader has seen this follower catch up after
	// its last restart, it keeps the follower's entries for four more snapshots.
	for range 2 + 4 {
		b.writeUntilSnapshots(t, others...)
	}
	away.Restart()
	b.check(t)
	if !strings.Contains(away.LogText(), "installed a snapshot from the leader") {
		t.Errorf("%s caught up without a snapshot: its newest was %s, those of the others are %s and %s",
			away.Name, last, harness.NewestSnapshot(t, others[0]), harness.NewestSnapshot(t, others[1]))
	}
}

// testDamagedSnapshot changes one byte of a stopped node's newest snapshot, somewhere at each of several places.
func testDamagedSnapshot(t *testing.T, b *book) {
	n := b.c.Followers()[0]
	b.writeUntilSnapshots(t, n)
	n.Terminate()
	path := harness.NewestSnapshot(t, n)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{0, len(good) / 2, len(good) - 1} {
		damaged := bytes.Clone(good)
		damaged[at] ^= 1
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		n.Start()
		if !n.Process.AwaitExit() {
			t.Fatalf("%s runs on a snapshot with byte %d of %d changed", n.Name, at, len(good))
		}
		if code, tail := n.Process.ExitCode(), n.LogTail(); code != 1 || !strings.Contains(tail, "damaged") {
			t.Errorf("byte %d of %d changed: code %d, want 1 and words:\n%s", at, len(good), code, tail)
		}
		b.write(t, 1) // the others go on
	}
	if err := os.WriteFile(path, good, 0o600); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	b.check(t)
}
