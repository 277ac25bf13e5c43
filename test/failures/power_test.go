//go:build linux

package failures

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/logstore"
	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	powerScope   = "power"
	powerWorkers = 8
	// maxStagings is how often a test tries to cut the power at one exact point. On a busy machine an election, or a flush
	// of something else, may come in between.
	maxStagings = 10
	// silentRounds is how often clients look for an unflushed entry. The rounds are pollInterval apart, and the leader
	// sends its commit index at least every 100 ms.
	silentRounds = 12
	// slowestFlush and longestStall bound how much longer a flush takes under load, and how long a leader outlives its disk.
	slowestFlush = 4 * time.Millisecond
	longestStall = 200 * time.Millisecond
)

// flushesPerWrite is how many flushes make an entry durable. bbolt flushes its pages, and then the page that points to them.
var flushesPerWrite = map[string]int{logstore.WAL: 1, logstore.Bolt: 2}

// powerFaults is a cluster of three nodes on volatile disks, and what is done to their power.
type powerFaults struct {
	*trial
	store string
	disks map[*harness.Node]*faults.Disk
}

// onEachStore runs a test on a cluster for each log store.
func onEachStore(t *testing.T, test func(*testing.T, *powerFaults), args ...string) {
	for store := range flushesPerWrite {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			// A held flush must not end the process before the test does. A vote takes several flushes, and on a busy machine
			// these disks need longer for them than the usual election timeout.
			common := []string{"--log-store=" + store, "--store-deadline=5m", "--raft-multiplier=2"}
			disks := map[*harness.Node]*faults.Disk{}
			c := newClusterOnDisks(t, 3, func(t *testing.T, n *harness.Node) {
				disks[n] = faults.NewDisk(t, n.Dir)
				n.Within = disks[n].Do
			}, append(common, args...)...)
			test(t, &powerFaults{newTrial(t, c), store, disks})
		})
	}
}

// cutPower ends the nodes at once and loses what they have not flushed.
func (f *powerFaults) cutPower(nodes ...*harness.Node) {
	f.t.Helper()
	for _, n := range nodes {
		f.disks[n].Stall()
	}
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		f.disks[n].CutPower()
	}
	f.kills += len(nodes)
}

// roles returns the leader, and the followers in random order.
func (f *powerFaults) roles() (leader, witness, third *harness.Node) {
	f.t.Helper()
	leader = f.c.Leader()
	others := slices.DeleteFunc(slices.Clone(f.c.Nodes), func(n *harness.Node) bool { return n == leader })
	i := f.rng.IntN(2)
	return leader, others[i], others[1-i]
}

// TestPowerCutBeforeFlush cuts the leader's power when one follower has flushed an entry and the leader has not. Raft calls
// that entry committed, but the next leader overrules it. So nobody may have learned of it.
func TestPowerCutBeforeFlush(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	onEachStore(t, func(t *testing.T, f *powerFaults) {
		save := func(c *harness.Client, key string) harness.Answer {
			return c.Put(harness.PutRequest{Scope: powerScope, Key: key, Body: []byte(`1`)})
		}
		key, witness, term := f.interrupt(faults.BeforeFlush, faults.NoStall, save)
		if a := f.claim(key, "rival"); !a.Locked {
			t.Errorf("the result was lost, and a claim of its key got %v", a.Answer)
		}
		f.rejoin(witness, key)
		f.cutPower(witness)
		if now := termOfEntry(witness, key); now <= term {
			t.Errorf("the first entry for the key on %s has term %d, want the claim's, after %d", witness.Name, now, term)
		}
	})
}

// TestPowerCutBeforeApply cuts the leader's power when it has flushed a claim and not applied it. The lock belongs to the
// owner, who got no response. The only copy that the next election sees is the old leader's.
func TestPowerCutBeforeApply(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	onEachStore(t, func(t *testing.T, f *powerFaults) {
		claim := func(c *harness.Client, key string) harness.Answer { return c.Claim(endlessClaim(key, "owner")).Answer }
		// The leader waits for the return of its own flush, or for the follower's flush.
		for _, at := range []struct{ leader, witness faults.StallPoint }{{faults.AfterFlush, faults.NoStall}, {faults.NoStall, faults.BeforeFlush}} {
			key, witness, _ := f.interrupt(at.leader, at.witness, claim)
			if a := f.claim(key, "rival"); a.Outcome != harness.OK || a.Locked || a.Cached {
				t.Errorf("another owner must wait, and got %v", a.Answer)
			}
			retry := f.claim(key, "owner")
			f.rejoin(witness, key)
			f.c.MakeLeader(witness)
			if a := f.claim(key, "owner"); !retry.Locked || a.Token != retry.Token || a.Fence != retry.Fence {
				t.Errorf("the owner must get the same lock twice, and got %v and %v", retry.Answer, a.Answer)
			}
		}
	})
}

// endlessClaim asks for a lock that never lapses, however slow the machine is.
func endlessClaim(key, owner string) harness.ClaimRequest {
	return harness.ClaimRequest{Scope: powerScope, Key: key, Owner: owner, LockMs: new(int64)}
}

func (f *powerFaults) claim(key, owner string) (a harness.Claimed) {
	harness.UntilTold(func() harness.Answer {
		a = harness.NewClient(f.c.Leader().URL(), f.apiKey).Following().Claim(endlessClaim(key, owner))
		return a.Answer
	})
	return a
}

// interrupt writes a new key while one follower is down. The leader and the other follower, the witness, both come to
// flush the entry, and one of their disks stalls there. Then both lose power, and the old leader starts again beside the
// third node. interrupt returns the key, the witness, which is still down, and the entry's term on the witness's disk.
func (f *powerFaults) interrupt(leaderAt, witnessAt faults.StallPoint, write func(*harness.Client, string) harness.Answer) (string, *harness.Node, uint64) {
	f.t.Helper()
	var writing sync.WaitGroup
	defer writing.Wait()
	for range maxStagings {
		f.c.RestartAll()
		f.c.WaitStaleReads(f.apiKey)
		key := fmt.Sprintf("interrupted-%03d", f.kills)
		leader, witness, third := f.roles()
		f.cutPower(third)
		onLeader := f.disks[leader].SetTrap(key, flushesPerWrite[f.store], leaderAt)
		onWitness := f.disks[witness].SetTrap(key, flushesPerWrite[f.store], witnessAt)
		response := make(chan harness.Answer, 1)
		writing.Go(func() { response <- write(harness.NewClient(leader.URL(), f.apiKey), key) })
		overlaps := func() bool { return onLeader.Sprung.Load() && onWitness.Sprung.Load() }
		testcluster.Eventually(f.t, "the write reaches both disks or ends", func() bool { return overlaps() || len(response) > 0 })
		staged := overlaps()
		if staged {
			f.wantUnseen(key, leader, witness)
		}
		f.cutPower(leader, witness)
		a, own, term := <-response, termOfEntry(leader, key), termOfEntry(witness, key)
		if a.Outcome == harness.OK && (own == 0 || term == 0) {
			f.t.Fatalf("the client got %v for an entry that no majority has on disk", a)
		}
		if staged && a.Outcome != harness.OK && (own == 0) == (leaderAt == faults.BeforeFlush) && (term == 0) == (witnessAt == faults.BeforeFlush) {
			third.Start()
			leader.Restart()
			return key, witness, term
		}
		f.t.Logf("missed the point: the entry has term %d on the leader's disk and %d on the follower's; response: %v", own, term, a)
	}
	f.t.Fatalf("in %d tries, the flushes of the leader and of a follower never overlapped", maxStagings)
	return "", nil, 0
}

// wantUnseen reads the key from the nodes, in both ways and again and again. No read may show a record.
func (f *powerFaults) wantUnseen(key string, nodes ...*harness.Node) {
	f.t.Helper()
	rounds := 0
	var last harness.View
	testcluster.Eventually(f.t, "the nodes serve stale reads", func() bool {
		served := true
		for _, n := range nodes {
			c := harness.NewClient(n.URL(), f.apiKey).Following()
			c.Timeout = hungProbe
			last = c.GetStale(powerScope, key)
			served = served && last.Outcome == harness.OK
			// A linearizable read needs a leader, and on a busy machine the leader may step down.
			for kind, v := range map[string]harness.View{"stale": last, "linearizable": c.Get(powerScope, key)} {
				if v.Outcome == harness.OK && v.State != "absent" {
					f.t.Fatalf("a flush is held, and a %s read from %s shows %v", kind, n.Name, v.Answer)
				}
			}
		}
		if served {
			rounds++
		}
		return rounds == silentRounds
	}, func() string { return last.String() })
}

// rejoin starts the witness, and wants all nodes to agree that the key is locked.
func (f *powerFaults) rejoin(witness *harness.Node, key string) {
	f.t.Helper()
	witness.Restart()
	f.c.WaitConverged()
	f.c.WaitStaleReads(f.apiKey)
	for _, n := range f.c.Nodes {
		if v := harness.NewClient(n.URL(), f.apiKey).GetStale(powerScope, key); v.State != "locked" {
			f.t.Errorf("%s has %v, want a lock", n.Name, v.Answer)
		}
	}
}

// termOfEntry returns the term of the first entry with the key in the log of a node that is down; 0 if there is none.
func termOfEntry(n *harness.Node, key string) uint64 {
	n.T.Helper()
	term, err := readTermOfEntry(n.Dir, key)
	if err != nil {
		n.T.Fatalf("the log of %s: %v", n.Name, err)
	}
	return term
}

func readTermOfEntry(dir, key string) (term uint64, err error) {
	defer logstore.RefuseDamage(&err)()
	store, err := logstore.Open(dir, logstore.Options{Kind: logstore.Auto, Logger: hclog.NewNullLogger(), ReadOnly: true})
	if err != nil {
		return 0, err
	}
	defer store.Close()
	last, err := store.LastIndex()
	for index := uint64(1); err == nil && index <= last; index++ {
		var entry raft.Log
		if err = store.GetLog(index, &entry); bytes.Contains(entry.Data, []byte(key)) {
			return entry.Term, err
		}
	}
	return 0, err
}

// TestPowerCuts cuts the power under load, with slow flushes and frequent snapshots. It checks the history as TestKill does.
func TestPowerCuts(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	onEachStore(t, func(t *testing.T, f *powerFaults) {
		for _, n := range f.c.Nodes {
			f.disks[n].Slowest.Store(int64(slowestFlush))
		}
		stop := f.work(powerWorkers)
		defer stop()
		cuts := []func(){f.cutMajority, f.cutAll, f.cutLeader, f.cutAfterTransfer, f.cutAfterKill}
		for i := range *harness.PowerCutsFlag {
			// A process looks only every few seconds whether a snapshot is due. Cuts in a row would leave it no time.
			if i%2 == 1 {
				f.awaitSnapshot()
			}
			f.awaitAcks(1 + f.rng.IntN(acksBetween))
			cuts[i%len(cuts)]()
			f.c.RestartAll()
		}
		f.awaitAcks(acksBetween)
		stop()
		f.verify()
		t.Logf("%d terms; followers truncated their log %d times and installed %d snapshots", f.c.Term(),
			f.logged("clearing log suffix"), f.logged("installed a snapshot from the leader"))
	}, fmt.Sprintf("--snapshot-threshold=%d", harness.SnapshotEvery), "--log-level=debug")
}

// logged counts a message in the logs of all nodes.
func (f *powerFaults) logged(message string) (count int) {
	for _, n := range f.c.Nodes {
		count += strings.Count(n.LogText(), message)
	}
	return count
}

// awaitSnapshot waits until a node begins another snapshot.
func (f *powerFaults) awaitSnapshot() {
	f.t.Helper()
	const message = "starting snapshot up to"
	before := f.logged(message)
	testcluster.Eventually(f.t, "a node begins a snapshot", func() bool { return f.logged(message) > before })
}

// stall lets a node run on for a moment with a stalled disk. That is its chance to tell of entries that it will lose.
func (f *powerFaults) stall(n *harness.Node) {
	f.disks[n].Stall()
	time.Sleep(time.Duration(f.rng.Int64N(int64(longestStall))))
}

// cutMajority is TestPowerCutBeforeFlush under load: the only follower with the leader's last entry misses the election.
func (f *powerFaults) cutMajority() {
	leader, witness, third := f.roles()
	f.cutPower(third)
	f.awaitAcks(1 + f.rng.IntN(acksBetween))
	f.stall(leader)
	f.cutPower(leader, witness)
	third.Start()
	leader.Restart()
	f.awaitAcks(acksBetween)
}

// cutAll stalls the followers first. Then they go on without the leader's disk, so they need all that they have confirmed.
func (f *powerFaults) cutAll() {
	_, one, other := f.roles()
	f.disks[one].Stall()
	f.stall(other)
	f.cutPower(f.c.Nodes...)
	one.Start()
	other.Restart()
}

// cutLeader lets the followers commit an entry that its leader has lost.
func (f *powerFaults) cutLeader() {
	leader := f.c.Leader()
	f.stall(leader)
	f.cutPower(leader)
	f.awaitAcks(acksBetween)
}

// cutAfterTransfer cuts the power of a leader that has just stepped down, and of its successor.
func (f *powerFaults) cutAfterTransfer() {
	leader, successor, _ := f.roles()
	f.c.MakeLeader(successor)
	f.stall(successor)
	f.cutPower(leader, successor)
}

// cutAfterKill first ends only the leader's process. The next one finds unflushed writes in the kernel's cache.
// Then all nodes lose power at the same moment.
func (f *powerFaults) cutAfterKill() {
	leader := f.c.Leader()
	leader.Kill()
	leader.Restart()
	f.cutPower(f.c.Nodes...)
}
