package failures

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	backupScope = "backup"
	// bulkBytes is the size of what is written to have a backup take its time.
	bulkBytes = 64 << 20
)

// TestBackup saves and restores clusters of real processes by the command line that operators use.
func TestBackup(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	t.Run("under load, into a fresh cluster", testBackupUnderLoad)
	t.Run("the leader is killed", testRestoreKilled)
	t.Run("memory", testBackupMemory)
}

// mustCommandPeak is harness.MustCommand, and returns the most memory that the process had, as far as it was looked at. What the
// kernel tells in the end is no less than the peak of the process that started it, which is this one.
func mustCommandPeak(t testing.TB, n *harness.Node, args ...string) (peak int64) {
	t.Helper()
	cmd, output := harness.AdminVerb(t.Context(), n, args...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case err := <-ended:
			if err != nil {
				t.Fatalf("syllecta %s: %v\n%s", strings.Join(args, " "), err, output)
			}
			return peak
		case <-time.After(testcluster.PollInterval):
			if now, err := memoryOf(cmd.Process.Pid, "VmHWM"); err == nil { // else it is ending
				peak = max(peak, now)
			}
		}
	}
}

// ledger is what was acknowledged: the body of each key, and the highest fence.
type ledger struct {
	mu     sync.Mutex
	bodies map[string]string
	fence  uint64
}

func (l *ledger) note(key, body string, fence uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bodies[key] = body
	l.fence = max(l.fence, fence)
}

func (l *ledger) copy() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.bodies)
}

func (l *ledger) len() int { return len(l.copy()) }

// write claims and completes keys through one node until ctx ends. The leader may change meanwhile.
func (l *ledger) write(ctx context.Context, c *harness.Client, name string) error {
	for i := 0; ctx.Err() == nil; i++ {
		key := fmt.Sprintf("%s-%d", name, i)
		var granted harness.Claimed
		harness.UntilTold(func() harness.Answer {
			granted = c.Claim(harness.ClaimRequest{Scope: backupScope, Key: key, Owner: key})
			return granted.Answer
		})
		if !granted.Locked {
			return fmt.Errorf("claim %s: %v", key, granted.Answer)
		}
		body := fmt.Sprintf(`{"key":%q,"n":%d.50}`, key, i)
		put := harness.PutRequest{Scope: backupScope, Key: key, Token: granted.Token, Body: []byte(body)}
		if a := harness.UntilTold(func() harness.Answer { return c.Put(put) }); a.Outcome != harness.OK {
			return fmt.Errorf("put %s: %v", key, a)
		}
		l.note(key, body, granted.Fence)
	}
	return nil
}

func testBackupUnderLoad(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, 3)
	key := c.NewTenant("shop", 0).Key
	l := &ledger{bodies: make(map[string]string)}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var load errgroup.Group
	for i := range 6 {
		at := harness.NewClient(c.Nodes[i%3].URL(), key).Following()
		load.Go(func() error { return l.write(ctx, at, fmt.Sprint("worker", i)) })
	}
	var files []string
	var promised []map[string]string // acknowledged before each save began
	for _, n := range c.Nodes {
		before := l.len()
		testcluster.Eventually(t, "some load", func() bool { return l.len() > before+50 })
		promised = append(promised, l.copy())
		file := filepath.Join(t.TempDir(), n.Name+".snapshot")
		harness.MustCommand(t, n, "snapshot", "save", file)
		harness.MustCommand(t, n, "snapshot", "verify", file)
		files = append(files, file)
	}
	stop()
	if err := load.Wait(); err != nil {
		t.Fatalf("load: %v", err)
	}
	c.KillAll()

	fresh := harness.NewCluster(t, 3)
	for i, file := range files {
		at := fresh.Nodes[i] // followers send it on to the leader
		harness.MustCommand(t, at, "snapshot", "restore", file, "--yes", "--other-cluster")
		l.check(t, fresh, key, promised[i])
	}
	fresh.KillAll()
	fresh.RestartAll()
	l.check(t, fresh, key, promised[len(promised)-1])
	t.Logf("%d acknowledged, of which %d before the last save", l.len(), len(promised[len(promised)-1]))
}

// check reads everything that was promised on every node, and that new fences are above all old ones.
func (l *ledger) check(t *testing.T, c *harness.Cluster, key string, promised map[string]string) {
	t.Helper()
	c.WaitConverged()
	c.WaitStaleReads(key)
	for _, n := range c.Nodes {
		at := harness.NewClient(n.URL(), key)
		for k, body := range promised {
			if v := at.GetStale(backupScope, k); string(v.Record.Body) != body {
				t.Fatalf("%s on %s: %v, want %s", k, n.Name, v.Answer, body)
			}
		}
		name := fmt.Sprint("new-", rand.Uint64())
		var granted harness.Claimed
		harness.UntilTold(func() harness.Answer {
			granted = at.Following().Claim(harness.ClaimRequest{Scope: backupScope, Key: name, Owner: name})
			return granted.Answer
		})
		if !granted.Locked || granted.Fence <= l.fence {
			t.Fatalf("through %s: %v, the fence must be above %d", n.Name, granted.Answer, l.fence)
		}
		l.note("", "", granted.Fence)
	}
}

// fillBulk stores records of some size, total bytes in all.
func fillBulk(t testing.TB, n *harness.Node, key string, total int) {
	t.Helper()
	const each = 200 << 10
	body := []byte(`"` + strings.Repeat("x", each-2) + `"`)
	var writers errgroup.Group
	writers.SetLimit(4)
	for i := range total / each {
		writers.Go(func() error {
			put := harness.PutRequest{Scope: "bulk", Key: fmt.Sprint(i), Body: body}
			a := harness.UntilTold(func() harness.Answer { return harness.NewClient(n.URL(), key).Following().Put(put) })
			if a.Outcome != harness.OK {
				return fmt.Errorf("put %d: %v", i, a)
			}
			return nil
		})
	}
	if err := writers.Wait(); err != nil {
		t.Fatal(err)
	}
}

// testRestoreKilled kills the leader at any moment of a restore. Whatever was reached by then, all nodes end up with
// the same state: that from before, or the backup's.
func testRestoreKilled(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 3)
	key := c.NewTenant("shop", 0).Key
	fillBulk(t, c.Leader(), key, bulkBytes/4)
	file := filepath.Join(t.TempDir(), "b.snapshot")
	harness.MustCommand(t, c.Leader(), "snapshot", "save", file)
	began := time.Now()
	harness.MustCommand(t, c.Leader(), "snapshot", "restore", file, "--yes")
	whole := time.Since(began)
	t.Logf("a restore that nobody disturbs takes %s", whole.Round(time.Millisecond))
	outcomes := map[string]int{}
	for round := range *harness.KillsFlag {
		marker := fmt.Sprint("marker-", round)
		leader := c.Leader()
		put := harness.PutRequest{Scope: backupScope, Key: marker, Body: []byte("1")}
		if a := harness.UntilTold(func() harness.Answer { return harness.NewClient(leader.URL(), key).Following().Put(put) }); a.Outcome != harness.OK {
			t.Fatalf("put %s: %v", marker, a)
		}
		restored := killDuringRestore(c, leader, file, whole)
		state := settledState(c, t, key, marker)
		if restored && state == "old" {
			t.Fatal("a restore that had succeeded was lost")
		}
		outcomes[state]++
	}
	t.Logf("after %d kills, by the state that all nodes had: %v", *harness.KillsFlag, outcomes)
}

// killDuringRestore kills the leader some time after a restore has begun, and starts it again. It reports whether the
// command was told that the restore had succeeded.
func killDuringRestore(c *harness.Cluster, leader *harness.Node, file string, whole time.Duration) (restored bool) {
	c.T.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := harness.Command(c.T.Context(), leader, "snapshot", "restore", file, "--yes")
		done <- err
	}()
	time.Sleep(whole/4 + rand.N(whole))
	leader.Kill()
	err := <-done
	c.Leader() // the others go on
	leader.Start()
	return err == nil
}

// settledState waits until all nodes have the same state and returns which one: "new" is the backup's. As a supervisor does,
// it starts a node again that has given up a restored state which came to nothing.
func settledState(c *harness.Cluster, t *testing.T, key, marker string) string {
	t.Helper()
	after := marker + "-settled"
	put := harness.PutRequest{Scope: backupScope, Key: after, Body: []byte("1")}
	testcluster.Eventually(t, "the cluster serves", func() bool {
		return harness.NewClient(c.Leader().URL(), key).Following().Put(put).Outcome == harness.OK
	}, c.LogTails)
	for _, n := range c.Nodes {
		testcluster.Eventually(t, n.Name+" has what came after the restore", func() bool {
			if n.Process.HasExited() {
				n.Start()
			}
			return harness.NewClient(n.URL(), key).GetStale(backupScope, after).Cached
		}, c.LogTails)
	}
	c.WaitConverged()
	c.WaitStaleReads(key)
	seen := map[string]bool{}
	for _, n := range c.Nodes {
		v := harness.NewClient(n.URL(), key).GetStale(backupScope, marker)
		switch {
		case v.Answer.Outcome != harness.OK:
			t.Fatalf("%s: %v", n.Name, v.Answer)
		case v.Cached:
			seen["old"] = true
		default:
			seen["new"] = true
		}
	}
	if len(seen) != 1 {
		t.Fatalf("the nodes differ: %v\n%s", seen, c.LogTails())
	}
	for state := range seen {
		return state
	}
	return ""
}

// testBackupMemory saves a backup that is much larger than what either side may take for it.
func testBackupMemory(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := harness.NewCluster(t, 1)
	n := c.Nodes[0]
	key := c.NewTenant("shop", 0).Key
	fillBulk(t, n, key, 3*bulkBytes)
	mustResetPeak(t, n)
	before := memory(t, n, "VmRSS")
	file := filepath.Join(t.TempDir(), "b.snapshot")
	own := mustCommandPeak(t, n, "snapshot", "save", file)
	grown := memory(t, n, "VmHWM") - before
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("a backup of %d MB: the server's memory grew by %d MB, the command took %d MB",
		info.Size()>>20, grown>>20, own>>20)
	if info.Size() < 3*bulkBytes*9/10 {
		t.Errorf("the backup has %d bytes", info.Size())
	}
	if own == 0 || grown > info.Size()/3 || own > info.Size()/3 {
		t.Errorf("memory grows with the backup, or nobody saw it")
	}
}

// mustResetPeak makes the kernel forget the largest memory that the node's process had.
func mustResetPeak(t *testing.T, n *harness.Node) {
	t.Helper()
	path := fmt.Sprintf("/proc/%d/clear_refs", n.Process.PID())
	if err := os.WriteFile(path, []byte("5"), 0); errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		testcluster.Missing(t, "this kernel keeps no peak that can be reset: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// memory returns a line of the process's status in bytes.
func memory(t *testing.T, n *harness.Node, name string) int64 {
	t.Helper()
	bytes, err := memoryOf(n.Process.PID(), name)
	if err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	return bytes
}

// memoryOf is memory for any process.
func memoryOf(pid int, name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		var kib int64
		if rest, found := strings.CutPrefix(line, name+":"); found {
			_, err := fmt.Sscan(rest, &kib)
			return kib << 10, err
		}
	}
	return 0, fmt.Errorf("there is no %s in the status of process %d", name, pid)
}
