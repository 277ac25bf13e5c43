//go:build linux

package failures

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	// heldLocks are granted before a disk is full, and completed while it is.
	heldLocks = 100
	// fillerLocks is how many large results take the space that is left: without a lock they would be refused.
	fillerLocks = 300
	// fewTerms is how far the term may grow where nothing is wrong with the leader: a storm of elections takes dozens.
	fewTerms = 3
	// thawAtLatest is when a frozen disk thaws by itself, should this process end before it thaws it.
	thawAtLatest = "120"
)

// diskFaults is what is done to disks. The pulse goes on meanwhile: results without a lock, which a leader refuses that has
// no space.
type diskFaults struct {
	*trial
	claims    int // of new keys, so far
	completed int // of the locks that were held
	fillers   int // of the locks for large results
}

// newClusterOnDisks is harness.NewCluster with a file system of its own for every node's data.
func newClusterOnDisks(t *testing.T, count int, mount func(*testing.T, *harness.Node), args ...string) *harness.Cluster {
	t.Helper()
	c := harness.PlanCluster(t, count, args...)
	for _, n := range c.Nodes {
		if err := os.Mkdir(n.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
		mount(t, n)
	}
	t.Cleanup(c.KillAll) // before the file systems go
	c.RestartAll()
	return c
}

// mountSmall mounts a disk that is soon full.
func mountSmall(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.MountInMemory(t, n, harness.SmallDiskBytes)
}

// mountExt4 mounts a small disk with the file system that most machines have. It can be frozen.
func mountExt4(t *testing.T, n *harness.Node) {
	t.Helper()
	mountImage(t, n, harness.SmallDiskBytes)
}

func mountImage(t *testing.T, n *harness.Node, size int64) {
	t.Helper()
	testcluster.NeedRoot(t)
	image := n.Dir + ".ext4"
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(image, size); err != nil {
		t.Fatal(err)
	}
	for _, command := range [][]string{
		{"mkfs.ext4", "-q", "-F", "-m", "0", image}, {"mount", "-o", "loop,nosuid,nodev", image, n.Dir}, {"chmod", "0700", n.Dir},
	} {
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			testcluster.Missing(t, "ext4 cannot be mounted here: %v: %v: %s", command, err, out)
		}
	}
	t.Cleanup(func() { harness.Unmount(t, n.Dir) }) // the loop device goes with it
}

// fillDisk writes a file that takes the last byte of the node's disk.
func fillDisk(n *harness.Node) {
	n.T.Helper()
	f, err := os.OpenFile(fillerPath(n), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		n.T.Fatal(err)
	}
	defer f.Close()
	for chunk := make([]byte, 1<<20); len(chunk) > 0; {
		if _, err := f.Write(chunk); errors.Is(err, unix.ENOSPC) {
			chunk = chunk[:len(chunk)/2]
		} else if err != nil {
			n.T.Fatal(err)
		}
	}
}

// emptyDisk takes the file away again.
func emptyDisk(n *harness.Node) {
	n.T.Helper()
	if err := os.Remove(fillerPath(n)); err != nil {
		n.T.Fatal(err)
	}
}

func fillerPath(n *harness.Node) string { return filepath.Join(n.Dir, "filler") }

// TestFullDisk fills the leader's disk, and then all disks, to the last byte: the leader hands over, or claims are
// refused. Everything else is stored, nobody campaigns, and it is over when the space is back.
func TestFullDisk(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	leader := func(c *harness.Cluster) []*harness.Node { return []*harness.Node{c.Leader()} }
	follower := func(c *harness.Cluster) []*harness.Node { return c.Followers()[:1] }
	all := func(c *harness.Cluster) []*harness.Node { return c.Nodes }
	for name, test := range map[string]struct {
		mount func(*testing.T, *harness.Node)
		full  func(*harness.Cluster) []*harness.Node
	}{
		"of the leader":            {mountSmall, leader},
		"of a follower":            {mountSmall, follower},
		"of all together":          {mountSmall, all},
		"of all together, on ext4": {mountExt4, all},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClusterOnDisks(t, 3, test.mount)
			testFullDisk(t, c, test.full(c))
		})
	}
}

func testFullDisk(t *testing.T, c *harness.Cluster, full []*harness.Node) {
	f := &diskFaults{trial: newTrial(t, c)}
	stop := f.work(0)
	defer stop()
	held := f.hold(heldScope, heldLocks)
	leader, term := c.Leader(), c.Term()

	for _, n := range full {
		fillDisk(n)
	}
	for _, n := range full {
		testcluster.Eventually(t, n.Name+" falls back on what it had reserved", func() bool {
			return strings.Contains(n.LogText(), "released the reserved disk space")
		}, n.LogTail)
	}
	claimsRefused := len(full) > len(c.Nodes)/2
	if !claimsRefused && slices.Contains(full, leader) {
		testcluster.Eventually(t, "a node with space leads", func() bool { return c.Leader() != leader }, c.LogTails)
		f.awaitClaims("claims are granted", func(a harness.Answer) bool { return a.Outcome == harness.OK })
	}
	if claimsRefused {
		f.awaitClaims("claims are refused", func(a harness.Answer) bool {
			return a.Status == http.StatusInsufficientStorage && a.Code == "storage_full"
		})
	}
	for some := range slices.Chunk(held, heldLocks/4) {
		f.complete(some)
		f.claimWhileFull(claimsRefused)
	}
	for _, n := range c.Nodes {
		if !n.Running() {
			t.Errorf("%s has ended:\n%s", n.Name, n.LogTail())
		}
	}
	if now := c.Term(); now > term+fewTerms {
		t.Errorf("the term grew from %d to %d", term, now)
	}

	for _, n := range full {
		emptyDisk(n)
	}
	freed := time.Now()
	f.awaitClaims("claims are granted again", func(a harness.Answer) bool { return a.Outcome == harness.OK })
	t.Logf("%s after there was space", time.Since(freed).Round(time.Millisecond))
	stop()
	for _, n := range full {
		testcluster.Eventually(t, n.Name+" has reserved space again", func() bool {
			_, err := os.Stat(filepath.Join(n.Dir, "ballast")) // which costs less than the metrics, for ten seconds
			return err == nil && n.Metric("syllecta_disk_reserved_bytes") > 0
		})
	}
	f.verifyHeld(held)
	t.Logf("term %d, before it was %d; %s", c.Term(), term, f.pulse)
	if err := f.pulse.verify(); err != nil {
		t.Error(err)
	}
	c.WaitConverged()
}

// TestExhaustedDisk takes what the nodes had reserved as well. They cannot store anything then, so they end; restarted
// again and again, as a supervisor does, they are back when the space is, and nothing acknowledged is lost.
func TestExhaustedDisk(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	c := newClusterOnDisks(t, 3, mountSmall)
	f := &diskFaults{trial: newTrial(t, c)}
	stop := f.work(0)
	defer stop()
	held := f.hold(heldScope, heldLocks)
	f.complete(held)
	f.hold(fillerScope, fillerLocks)
	for _, n := range c.Nodes {
		fillDisk(n)
	}
	ended := 0
	testcluster.Eventually(t, "nodes have ended for want of space", func() bool {
		f.fillLog()
		for _, n := range c.Nodes {
			fillDisk(n) // what was given up in the meantime
			if !n.Running() {
				ended++
				n.Start()
			}
		}
		return ended >= len(c.Nodes)
	}, c.LogTails)
	for _, n := range c.Nodes {
		emptyDisk(n)
	}
	restartAfterFullDisk(c)
	f.awaitClaims("claims are granted again", func(a harness.Answer) bool { return a.Outcome == harness.OK })
	stop()
	f.verifyHeld(held)
	t.Logf("%d times a node ended; %s", ended, f.pulse)
	if err := f.pulse.verify(); err != nil {
		t.Error(err)
	}
	c.WaitConverged()
}

// restartAfterFullDisk waits until all nodes are ready, and starts each of them at most once. Unlike RestartAll, it also starts a
// node whose write failed just before the space came back, and which has not exited yet.
func restartAfterFullDisk(c *harness.Cluster) {
	c.T.Helper()
	restarted := map[string]bool{}
	testcluster.Eventually(c.T, "all nodes are ready after one restart at most", func() bool {
		ready := 0
		for _, n := range c.Nodes {
			if !n.Running() && !restarted[n.Name] {
				restarted[n.Name] = true
				n.Start()
			}
			if status, _, err := n.Readyz(); err == nil && status == http.StatusOK {
				ready++
			}
		}
		return ready == len(c.Nodes)
	}, c.LogTails)
}

// logFiller is a body so large that a log which has space in reserve is soon full.
var logFiller = []byte(`"` + strings.Repeat("x", 200<<10) + `"`)

// fillLog saves a large result for one of the locks, and deletes records, which no full node refuses. Whether that succeeds is of no matter.
func (f *diskFaults) fillLog() {
	for _, n := range f.c.Nodes {
		c := harness.NewClient(n.URL(), f.apiKey)
		c.Timeout = hungProbe
		c.Put(harness.PutRequest{Scope: fillerScope, Key: fmt.Sprint(f.fillers), Body: logFiller})
		f.fillers++
		c.Bulk = true
		for i := 0; i < 100 && c.Delete(fillerScope, strings.Repeat("k", 512)).Outcome == harness.OK; i++ {
		}
	}
}

const (
	heldScope   = "held"
	fillerScope = "filler"
)

// hold gets locks for keys of their own and returns their tokens.
func (f *diskFaults) hold(scope string, count int) (tokens []string) {
	f.t.Helper()
	anyone := harness.NewClient(f.c.Leader().URL(), f.apiKey).Following()
	for i := range count {
		a := anyone.Claim(harness.ClaimRequest{Scope: scope, Key: fmt.Sprint(i)})
		if !a.Locked {
			f.t.Fatalf("lock %d: %v", i, a.Answer)
		}
		tokens = append(tokens, a.Token)
	}
	return tokens
}

// complete stores a result under each of the locks, through all nodes in turn. Every one must be acknowledged.
func (f *diskFaults) complete(held []string) {
	f.t.Helper()
	for i, token := range held {
		c := harness.NewClient(f.c.Nodes[i%len(f.c.Nodes)].URL(), f.apiKey).Following()
		key := fmt.Sprint(f.completed)
		a := c.Put(harness.PutRequest{Scope: heldScope, Key: key, Token: token, Body: []byte(`"` + key + `"`)})
		if a.Outcome != harness.OK {
			f.t.Errorf("lock %s was not completed: %v", key, a)
		}
		f.completed++
	}
}

// verifyHeld wants all of those results to be there.
func (f *diskFaults) verifyHeld(held []string) {
	f.t.Helper()
	for i := range held {
		v := harness.NewClient(f.c.Leader().URL(), f.apiKey).Following().Get(heldScope, fmt.Sprint(i))
		if want := fmt.Sprintf(`"%d"`, i); string(v.Record.Body) != want {
			f.t.Errorf("lock %d: %v, want %s", i, v.Answer, want)
		}
	}
}

// awaitClaims claims new keys until the answer is as it should be.
func (f *diskFaults) awaitClaims(what string, good func(harness.Answer) bool) {
	f.t.Helper()
	var last harness.Answer
	testcluster.Eventually(f.t, what, func() bool {
		f.claims++
		last = harness.NewClient(f.c.Nodes[f.claims%len(f.c.Nodes)].URL(), f.apiKey).Following().
			Claim(harness.ClaimRequest{Scope: "new", Key: fmt.Sprint(f.claims)}).Answer
		return good(last)
	}, func() string { return last.String() }, f.c.LogTails)
}

// claimWhileFull claims new keys through every node. They are granted, unless no majority has space.
func (f *diskFaults) claimWhileFull(refused bool) {
	f.t.Helper()
	for _, n := range f.c.Nodes {
		f.claims++
		a := harness.NewClient(n.URL(), f.apiKey).Following().Claim(harness.ClaimRequest{Scope: "new", Key: fmt.Sprint(f.claims)})
		if isFull := a.Code == "storage_full"; isFull != refused || !isFull && a.Outcome != harness.OK {
			f.t.Errorf("a claim through %s: %v", n.Name, a.Answer)
		}
	}
}

// freezeDisk has every write to the node's disk hang until thaw is called, as a storage network does that is gone. The
// processes that wait for it cannot even be killed.
func freezeDisk(n *harness.Node) (thaw func()) {
	n.T.Helper()
	rescue := exec.Command("sh", "-c", "sleep "+thawAtLatest+`; exec fsfreeze -u "$0"`, n.Dir)
	if err := rescue.Start(); err != nil {
		n.T.Fatal(err)
	}
	thaw = sync.OnceFunc(func() {
		out, err := exec.Command("fsfreeze", "-u", n.Dir).CombinedOutput()
		_ = rescue.Process.Kill()
		_ = rescue.Wait()
		if err != nil {
			n.T.Errorf("thaw: %v: %s", err, out)
		}
	})
	if out, err := exec.Command("fsfreeze", "-f", n.Dir).CombinedOutput(); err != nil {
		_ = rescue.Process.Kill()
		_ = rescue.Wait()
		testcluster.Missing(n.T, "disks cannot be frozen here: %v: %s", err, out)
	}
	n.T.Cleanup(thaw) // before the processes are killed, and the file system is unmounted
	return thaw
}

// TestHungDisk freezes the leader's disk again and again. The process must end, for raft alone would keep a leader that
// can write nothing; the others go on, and it follows them when its disk is back.
func TestHungDisk(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	f := &diskFaults{trial: newTrial(t, newClusterOnDisks(t, 3, mountExt4))}
	var gaps []time.Duration
	for range *harness.RoundsFlag {
		gaps = append(gaps, f.hangLeader())
	}
	slices.Sort(gaps)
	t.Logf("a leader's disk hung, %d times: no write was acknowledged for %v (min), %v (median), %v (max)",
		len(gaps), gaps[0], gaps[len(gaps)/2], gaps[len(gaps)-1])
	if err := f.pulse.verify(); err != nil {
		t.Error(err)
	}
	f.c.WaitConverged()
}

// hangLeader freezes the leader's disk until others have taken over, and returns how long that took.
func (f *diskFaults) hangLeader() time.Duration {
	f.t.Helper()
	hung, term := f.c.Leader(), f.c.Term()
	others := slices.DeleteFunc(slices.Clone(f.c.Nodes), func(n *harness.Node) bool { return n == hung })
	thaw := freezeDisk(hung)
	frozen := time.Now()
	acknowledged := f.probe(others)
	gap := acknowledged.Sub(frozen).Round(time.Millisecond)
	testcluster.Eventually(f.t, hung.Name+" has said why it ends", func() bool {
		return strings.Contains(hung.LogText(), "the disk is not responding")
	}, hung.LogTail)
	thaw()
	if !hung.Process.AwaitExit() {
		f.t.Fatalf("%s goes on with a disk that hung:\n%s", hung.Name, hung.LogTail())
	}
	if code := hung.Process.ExitCode(); code != 1 {
		f.t.Errorf("%s ended with code %d", hung.Name, code)
	}
	f.t.Logf("%s hung; acknowledged again after %s, in term %d after %d", hung.Name, gap, f.c.Term(), term)
	hung.Restart()
	if f.c.Term() <= term {
		f.t.Error("nobody was elected")
	}
	return gap
}

const (
	probeEvery = 20 * time.Millisecond
	// hungProbe is when a probe is given up that was sent on to the node that hangs.
	hungProbe = 500 * time.Millisecond
)

// probe writes through these nodes, with no regard to writes that hang, until one is acknowledged, and tells when.
func (f *diskFaults) probe(through []*harness.Node) time.Time {
	f.t.Helper()
	acknowledged := make(chan time.Time, 1)
	var sent sync.WaitGroup
	defer sent.Wait()
	ticker := time.NewTicker(probeEvery)
	defer ticker.Stop()
	for deadline := time.Now().Add(testcluster.Patience); time.Now().Before(deadline); {
		select {
		case at := <-acknowledged:
			return at
		case <-ticker.C:
		}
		f.claims++
		key, n := fmt.Sprint("probe ", f.claims), through[f.claims%len(through)]
		sent.Go(func() {
			if f.probeOnce(n, key) {
				select {
				case acknowledged <- time.Now():
				default:
				}
			}
		})
	}
	f.t.Fatal("nobody has taken over")
	return time.Time{}
}

// probeOnce writes once. What is acknowledged must be there in the end.
func (f *diskFaults) probeOnce(n *harness.Node, key string) (acknowledged bool) {
	c := harness.NewClient(n.URL(), f.apiKey).Following()
	c.Timeout = hungProbe
	if c.Put(harness.PutRequest{Scope: pulseScope, Key: key, Body: []byte(`1`)}).Outcome != harness.OK {
		return false
	}
	f.pulse.mu.Lock()
	defer f.pulse.mu.Unlock()
	f.pulse.stored = append(f.pulse.stored, key)
	return true
}
