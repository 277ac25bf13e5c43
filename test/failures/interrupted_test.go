package failures

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

var (
	transfersFlag = flag.Int("transfers", 3, "`number` of transfers that TestInterrupted interrupts")
	restoresFlag  = flag.Int("restores", 2, "`number` of restores that TestInterrupted interrupts")
)

const (
	orderScope   = "orders"
	orderWorkers = 6
	// longestFault is more than an election takes, so that some faults end before one and some after.
	longestFault = 1500 * time.Millisecond
	// fenceEpochShift finds the epoch in a fence. Each restore begins a new one.
	fenceEpochShift = 40
)

// TestInterrupted runs the guide's claim, save and replay on three nodes while transfers and restores are interrupted.
// Nothing may be lost but what a completed restore is meant to replace.
func TestInterrupted(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	r := &interruptions{trial: newTrial(t, harness.NewCluster(t, 3)), backup: filepath.Join(t.TempDir(), "b.snapshot")}
	fillBulk(t, r.c.Leader(), r.apiKey, bulkBytes/4)
	var rounds []func()
	first := r.rng.IntN(len(transferFaults) * len(restoreFaults))
	for i := range *transfersFlag {
		rounds = append(rounds, func() { r.transfer(transferFaults[(first+i)%len(transferFaults)]) })
	}
	for i := range *restoresFlag {
		rounds = append(rounds, func() { r.restore(restoreFaults[(first+i)%len(restoreFaults)], 1+(first+i)%restoreFiles) })
	}
	for _, i := range r.rng.Perm(len(rounds)) {
		rounds[i]()
	}
	r.c.KillAll()
	r.settle()
	r.checkKept(r.kept)
	t.Logf("%d results and %d locks were kept through %d transfers and %d restores", len(r.kept), len(r.held),
		*transfersFlag, *restoresFlag)
}

// interruptions is a cluster and what it has promised so far.
type interruptions struct {
	*trial
	backup string  // file
	kept   []order // saved
	held   []order // claimed for an hour
}

// interruption is a fault. The target is the follower that is to lead, or any follower in a restore.
type interruption struct {
	name   string
	strike func(leader, target, third *harness.Node)
	early  bool // it strikes before the request is sent
	drain  bool // SIGTERM asks for the transfer, and the leader chooses the target
}

var transferFaults = []interruption{
	{name: "target killed", strike: func(_, n, _ *harness.Node) { n.Kill() }},
	{name: "leader paused", strike: func(n, _, _ *harness.Node) { n.Pause() }},
	{name: "drain, follower killed", drain: true, strike: func(_, n, _ *harness.Node) { n.Kill() }},
	{name: "target paused", strike: func(_, n, _ *harness.Node) { n.Pause() }},
	{name: "leader killed", strike: func(n, _, _ *harness.Node) { n.Kill() }},
	{name: "target just restarted", early: true, strike: func(_, n, _ *harness.Node) {
		n.Kill()
		time.Sleep(longestFault) // it falls behind
		n.Start()
		testcluster.Eventually(n.T, n.Name+" answers", func() bool { _, err := n.Status(); return err == nil })
	}},
	{name: "drain, follower paused", drain: true, strike: func(_, n, _ *harness.Node) { n.Pause() }},
	{name: "target paused before", early: true, strike: func(_, n, _ *harness.Node) { n.Pause() }},
	{name: "target and leader paused", strike: func(l, n, _ *harness.Node) { n.Pause(); l.Pause() }},
	{name: "drain, leader killed", drain: true, strike: func(n, _, _ *harness.Node) { n.Kill() }},
}

var restoreFaults = []interruption{
	{name: "leader killed", strike: func(n, _, _ *harness.Node) { n.Kill() }},
	{name: "followers paused", strike: func(_, a, b *harness.Node) { a.Pause(); b.Pause() }},
	{name: "follower killed", strike: func(_, n, _ *harness.Node) { n.Kill() }},
	{name: "leader paused", strike: func(n, _, _ *harness.Node) { n.Pause() }},
	{name: "followers killed", strike: func(_, a, b *harness.Node) { a.Kill(); b.Kill() }},
	{name: "all killed", strike: func(l, a, b *harness.Node) { l.Kill(); a.Kill(); b.Kill() }},
	{name: "followers killed, and then the leader is away", strike: func(l, a, b *harness.Node) {
		a.Kill()
		b.Kill()
		time.Sleep(longestFault) // the leader alone has the new state, and steps down
		l.Kill()
		a.Start()
		b.Start()
	}},
}

func (r *interruptions) roles() (leader, target, third *harness.Node) {
	leader = r.c.Leader()
	at, step := slices.Index(r.c.Nodes, leader), 1+r.rng.IntN(2)
	return leader, r.c.Nodes[(at+step)%3], r.c.Nodes[(at+2*step)%3]
}

func (r *interruptions) sleepUpTo(d time.Duration) { time.Sleep(time.Duration(r.rng.Int64N(int64(d)))) }

func (r *interruptions) transfer(fault interruption) {
	load := r.startOrders()
	r.held = append(r.held, r.hold())
	leader, target, third := r.roles()
	r.t.Logf("%s transfer from %s to %s: %s", time.Now().UTC().Format(time.StampMilli), leader.Name, target.Name, fault.name)
	if fault.early {
		fault.strike(leader, target, third)
	}
	var told harness.Answer
	done := make(chan struct{})
	if fault.drain {
		leader.Process.Signal(syscall.SIGTERM)
		done = leader.Process.Exited
	} else {
		go func() {
			defer close(done)
			told = askForTransfer(leader, target)
		}()
	}
	if !fault.early {
		r.sleepUpTo(time.Millisecond << r.rng.IntN(5)) // a transfer takes a few milliseconds
		fault.strike(leader, target, third)
	}
	orders := r.endFault(load, done)
	if told.Status == http.StatusBadRequest || told.Status == http.StatusNotFound {
		r.t.Fatalf("no transfer was tried: %v", told)
	}
	r.t.Logf("  %s leads; the operator was told: %d %s", r.c.Leader().Name, told.Status, told.Code)
	r.checkKept(orders)
	r.kept = append(r.kept, orders...)
}

// askForTransfer insists for a while if the target is behind, so that the transfer begins at the first moment it may.
func askForTransfer(leader, target *harness.Node) harness.Answer {
	body := harness.Encode(map[string]string{"nodeId": target.Name})
	for began := time.Now(); ; time.Sleep(testcluster.PollInterval) {
		told := harness.NewClient(leader.URL(), harness.AdminToken).Call(http.MethodPost, "/v1/admin/leader", body)
		if told.Code != "not_caught_up" || time.Since(began) > longestFault {
			return told
		}
	}
}

// restore interrupts a restore when it has begun to write that many files.
func (r *interruptions) restore(fault interruption, files int) {
	load := r.startOrders()
	r.held = append(r.held, r.hold())
	inBackup := load.count()
	r.supervise("a backup is saved", func() bool {
		_ = os.Remove(r.backup) // that of the last round
		_, err := harness.Command(r.t.Context(), r.c.Leader(), "snapshot", "save", r.backup)
		return err == nil
	})
	marker := r.hold() // only the old state has it
	leader, target, third := r.roles()
	r.t.Logf("%s restore at %s: %s", time.Now().UTC().Format(time.StampMilli), leader.Name, fault.name)
	var output string
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		output, err = harness.Command(r.t.Context(), leader, "snapshot", "restore", r.backup, "--yes")
	}()
	files = r.awaitFiles(files, done)
	r.sleepUpTo(time.Millisecond << r.rng.IntN(7))
	fault.strike(leader, target, third)
	orders := r.endFault(load, done)

	restored := r.hold().epoch() > marker.epoch()
	r.t.Logf("  at file %d; restored: %t; the operator was told: %.100q", files, restored, output)
	switch {
	case restored:
		r.checkState(marker, "absent", "")
		replaced := func(o order) bool { return o.epoch() == marker.epoch() }
		orders = slices.Concat(orders[:inBackup], slices.DeleteFunc(orders[inBackup:], replaced))
	case err == nil:
		r.t.Fatal("a restore that had succeeded was lost")
	default:
		r.held = append(r.held, marker)
	}
	r.checkKept(orders)
	r.kept = append(r.kept, orders...)
}

// restoreFiles is how many files a restore writes: the upload, the leader's old state, and the new state on each node.
const restoreFiles = 5

// awaitFiles waits until it has seen that many unfinished files, or the restore is done. It returns how many it saw.
func (r *interruptions) awaitFiles(count int, done <-chan struct{}) int {
	seen := map[string]bool{}
	for began := time.Now(); len(seen) < count && !isOver(done) && time.Since(began) < testcluster.Patience; time.Sleep(time.Millisecond) {
		for _, n := range r.c.Nodes {
			for _, pattern := range []string{"restore-*.tmp", "snapshots/*.tmp"} {
				paths, _ := filepath.Glob(filepath.Join(n.Dir, pattern)) // the patterns are valid
				for _, path := range paths {
					seen[path] = true
				}
			}
		}
	}
	return len(seen)
}

func isOver(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// endFault lets the fault last a while, and ends the load once the operator has an answer and orders succeed again.
func (r *interruptions) endFault(load *orderLoad, done <-chan struct{}) []order {
	r.sleepUpTo(longestFault)
	for _, n := range r.c.Nodes {
		n.Resume()
	}
	r.supervise("the operator's request ends", func() bool { return isOver(done) })
	r.awaitOrders(load)
	load.stop()
	r.supervise("the last orders end", func() bool { return isOver(load.done) })
	r.settle()
	return load.orders
}

// supervise is eventually, and meanwhile starts each node that has exited.
func (r *interruptions) supervise(what string, condition func() bool) {
	r.t.Helper()
	testcluster.Eventually(r.t, what, func() bool {
		for _, n := range r.c.Nodes {
			if n.Running() {
				continue
			}
			if code := n.Process.ExitCode(); code > 1 {
				r.t.Fatalf("%s exited with code %d", n.Name, code)
			} else if code == 1 {
				r.t.Logf("  %s gave up and is started again", n.Name)
			}
			n.Start()
		}
		return condition()
	})
}

// settle waits until a write has reached every node and all are ready. Their states must be equal then.
func (r *interruptions) settle() {
	put := harness.PutRequest{Scope: orderScope, Key: newOrder().key, Body: []byte("1")}
	r.supervise("a write succeeds", func() bool { return r.anyNode().Put(put).Outcome == harness.OK })
	for _, n := range r.c.Nodes {
		r.supervise(n.Name+" is ready and has the write", func() bool {
			status, _, _ := n.Readyz()
			return status == http.StatusOK && harness.NewClient(n.URL(), r.apiKey).GetStale(put.Scope, put.Key).Cached
		})
	}
	r.c.WaitConverged()
}

// checkKept checks that the orders went well, that every node has their results, and that no held lock is granted.
func (r *interruptions) checkKept(orders []order) {
	for _, o := range orders {
		if o.err != nil {
			r.t.Fatalf("%s, fence %d: %v", o.key, o.fence, o.err)
		}
		r.checkState(o, "completed", o.result())
	}
	for _, o := range r.held {
		r.checkState(o, "locked", "")
		if got := r.claimAs("rival", o); got.Outcome != harness.OK || got.Locked || got.Cached {
			r.t.Fatalf("%s is held, and a rival was told: %v", o.key, got.Answer)
		}
	}
}

func (r *interruptions) checkState(o order, state, body string) {
	for _, n := range r.c.Nodes {
		var v harness.View
		harness.UntilTold(func() harness.Answer {
			v = harness.NewClient(n.URL(), r.apiKey).GetStale(orderScope, o.key)
			return v.Answer
		})
		if v.State != state || string(v.Record.Body) != body {
			r.t.Fatalf("%s, fence %d, on %s: %v, want %s %s", o.key, o.fence, n.Name, v.Answer, state, body)
		}
	}
}

// order is the work on one key.
type order struct {
	key   string
	fence uint64
	err   error // only a restore after its claim excuses one
}

func newOrder() order { return order{key: fmt.Sprint("order-", rand.Uint64())} }

func (o order) epoch() uint64  { return o.fence >> fenceEpochShift }
func (o order) result() string { return fmt.Sprintf(`{"status":"paid","fence":%d}`, o.fence) }

func (r *interruptions) anyNode() *harness.Client {
	return harness.NewClient(r.c.Nodes[rand.IntN(len(r.c.Nodes))].URL(), r.apiKey).Following()
}

func (r *interruptions) claimAs(owner string, o order) (got harness.Claimed) {
	lease := time.Hour.Milliseconds()
	harness.UntilTold(func() harness.Answer {
		got = r.anyNode().Claim(harness.ClaimRequest{Scope: orderScope, Key: o.key, Owner: owner, LockMs: &lease})
		return got.Answer
	})
	return got
}

// hold claims a new key and saves nothing.
func (r *interruptions) hold() order {
	o := newOrder()
	got := r.claimAs("holder", o)
	if !got.Locked {
		r.t.Fatalf("claim %s: %v", o.key, got.Answer)
	}
	o.fence = got.Fence
	return o
}

// placeOrder claims a new key, saves its result and has it replayed, each through any node.
func (r *interruptions) placeOrder() order {
	o := newOrder()
	got := r.claimAs("holder", o)
	o.fence = got.Fence
	put := harness.PutRequest{Scope: orderScope, Key: o.key, Token: got.Token, Body: []byte(o.result())}
	if !got.Locked {
		o.err = fmt.Errorf("claim: %v", got.Answer)
	} else if saved := harness.UntilTold(func() harness.Answer { return r.anyNode().Put(put) }); saved.Outcome != harness.OK {
		o.err = fmt.Errorf("save: %v", saved)
	} else if got = r.claimAs("rival", o); !got.Cached || string(got.Record.Body) != o.result() {
		o.err = fmt.Errorf("replay: %v", got.Answer)
	}
	return o
}

// orderLoad is workers that place one order after another.
type orderLoad struct {
	stop context.CancelFunc
	done chan struct{} // closed when all have ended

	mu     sync.Mutex
	orders []order // as they ended
}

func (l *orderLoad) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.orders)
}

func (r *interruptions) startOrders() *orderLoad {
	ctx, stop := context.WithCancel(r.t.Context())
	l := &orderLoad{stop: stop, done: make(chan struct{})}
	var workers sync.WaitGroup
	for range orderWorkers {
		workers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(rand.N(*harness.PauseFlag + 1)) {
				o := r.placeOrder()
				l.mu.Lock()
				l.orders = append(l.orders, o)
				l.mu.Unlock()
			}
		})
	}
	go func() {
		workers.Wait()
		close(l.done)
	}()
	r.t.Cleanup(func() { <-l.done })
	r.awaitOrders(l)
	return l
}

func (r *interruptions) awaitOrders(l *orderLoad) {
	want := l.count() + 3*orderWorkers
	r.supervise("orders are served", func() bool { return l.count() >= want })
}
