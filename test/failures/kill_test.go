package failures

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/internal/history"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	killWorkers = 16
	// acksBetween is how many writes must be acknowledged before the next fault, and after each with the node gone.
	acksBetween = 100
	// Every so many kills, the leader is also frozen for a while, and all nodes are killed at once.
	freezeEvery   = 6
	powerOffEvery = 6
	// finalReaders read every key of the history through every node when it is over.
	finalReaders = 8
)

// TestKill kills nodes under load, the leader at least every other time, freezes the leader, and ends all nodes at
// once, as a power loss would. Then it reads everything through every node and checks the whole history.
func TestKill(t *testing.T) {
	testcluster.Faults(t)
	t.Parallel()
	// A process that wakes in the middle of a disk write cannot know that it was not the disk that hung, and would end.
	f := newTrial(t, harness.NewCluster(t, 3))
	stop := f.work(killWorkers)
	defer stop()
	for i := range *harness.KillsFlag {
		f.kill(i%2 == 0)
		if i%freezeEvery == freezeEvery/2 {
			f.freezeLeader()
		}
		if i%powerOffEvery == powerOffEvery-1 {
			f.powerOff()
		}
	}
	f.awaitAcks(acksBetween)
	f.awaitBatches()
	f.awaitTakeovers()
	stop()
	f.verify()
	f.reportOutages("a leader was killed")
}

// trial is a cluster under load and what is done to it.
type trial struct {
	t       *testing.T
	c       *harness.Cluster
	apiKey  string
	rng     *rand.Rand
	history *history.History
	kills   int
	// outages are the faults that leave the cluster without a leader for a while.
	outages  []outage
	oddities oddities
	pulse    *pulse
}

// longOutage is an outage that takes some explaining.
const longOutage = 2 * time.Second

// outage is a part of the history, from the fault to when writes were acknowledged again. Nothing else happened in it.
type outage struct{ from, to int64 }

func newTrial(t *testing.T, c *harness.Cluster) *trial {
	seed := *harness.SeedFlag
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)
	f := &trial{
		t: t, c: c, apiKey: c.NewTenant("faults", 0).Key, history: history.New(),
		rng: rand.New(rand.NewPCG(seed, 1)),
	}
	f.pulse = &pulse{f: f}
	return f
}

// work has that many clients use the cluster until the returned function is called, which waits for them.
func (f *trial) work(workers int) (stop func()) {
	return f.run(workers, (*worker).run, f.pulse.run)
}

// run is work for any kind of client, and for what runs beside the clients.
func (f *trial) run(workers int, client func(*worker, context.Context), beside ...func(done <-chan struct{})) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var load sync.WaitGroup
	for _, run := range beside {
		load.Go(func() { run(ctx.Done()) })
	}
	pool := newKeyPool()
	for i := range workers {
		w := newWorker(i, f, pool)
		load.Go(func() { client(w, ctx) })
	}
	return func() {
		cancel()
		load.Wait()
	}
}

// verify reads everything through every node and checks the history. There must be no load.
func (f *trial) verify() {
	f.t.Helper()
	f.readEverything()
	f.checkHistory()
	f.t.Log(f.pulse)
	if err := f.pulse.verify(); err != nil {
		f.t.Error(err)
	}
	if err := f.history.CheckFences(); err != nil {
		f.t.Error(err)
	}
}

// checkHistory wants a linearizable history without oddities.
func (f *trial) checkHistory() {
	f.t.Helper()
	f.t.Logf("%d kills; %s", f.kills, f.history.Summary())
	if odd := f.oddities.list(); odd != "" {
		f.t.Errorf("answers that a correct request must not get: %s", odd)
	}
	if err := f.history.Check(); err != nil {
		f.t.Error(err)
	}
}

// awaitAcks waits until that many more writes are acknowledged: the cluster serves.
func (f *trial) awaitAcks(more int) {
	f.t.Helper()
	goal := f.history.Acknowledged() + more
	testcluster.Eventually(f.t, fmt.Sprintf("%d more writes are acknowledged", more), func() bool {
		return f.history.Acknowledged() >= goal
	}, f.c.LogTails)
}

// kill ends one node with kill -9 and brings it back when the others have gone on without it.
func (f *trial) kill(leader bool) {
	f.t.Helper()
	f.awaitAcks(acksBetween)
	led, term := f.c.Leader(), f.c.Term()
	victim := led
	if !leader {
		victim = f.c.Nodes[f.rng.IntN(len(f.c.Nodes))]
	}
	f.kills++
	from := f.history.Now()
	victim.Kill()
	f.awaitAcks(acksBetween)
	// In the same term, another node had taken over just before: it was a follower that was killed.
	if victim == led && f.c.Term() > term {
		f.outages = append(f.outages, outage{from, f.history.Now()})
	}
	victim.Restart()
}

// freezeLeader stops the leader's process until another one leads and serves. When it wakes it still believes that it
// leads, and has requests to answer.
func (f *trial) freezeLeader() {
	f.t.Helper()
	f.awaitAcks(acksBetween)
	frozen := f.c.Leader()
	frozen.Pause()
	f.c.Leader()
	f.awaitAcks(acksBetween)
	frozen.Resume()
	frozen.WaitReady()
}

// powerOff kills all nodes at once and starts them again.
func (f *trial) powerOff() {
	f.t.Helper()
	f.awaitAcks(acksBetween)
	f.c.KillAll()
	f.kills += len(f.c.Nodes)
	f.c.RestartAll()
}

// readEverything adds a linearizable read of every key through every node to the history, and compares what each node
// has on its own once all have applied the same.
func (f *trial) readEverything() {
	f.t.Helper()
	for _, n := range f.c.Nodes {
		n.WaitReady()
	}
	keys := f.history.Keys()
	f.forEach(keys, func(key string) error {
		for _, n := range f.c.Nodes {
			if o := f.read(n, key); o.Result == history.Unknown {
				return fmt.Errorf("%s could not be read through %s", key, n.Name)
			}
		}
		return nil
	})
	f.c.WaitConverged()
	f.forEach(keys, func(key string) error { return f.compareStale(key) })
}

func (f *trial) forEach(keys []string, do func(key string) error) {
	f.t.Helper()
	var all errgroup.Group
	all.SetLimit(finalReaders)
	for _, key := range keys {
		all.Go(func() error { return do(key) })
	}
	if err := all.Wait(); err != nil {
		f.t.Error(err)
	}
}

// read reads through a node, several times if there is no leader at the moment.
func (f *trial) read(n *harness.Node, key string) *history.Operation {
	o := &history.Operation{Verb: history.Get, Key: key, Client: -1}
	for range harness.MaxTries {
		o.Call = f.history.Now()
		v := harness.NewClient(n.URL(), f.apiKey).Following().Get(killScope, key)
		o.End = f.history.Now()
		if seeView(o, v); o.Result != history.Unknown {
			break
		}
		time.Sleep(testcluster.PollInterval)
	}
	f.history.Add(o)
	return o
}

// compareStale compares what the nodes have of a key, each on its own. Only what is left of a lease may differ, and
// whether anything is: it may run out between two answers.
func (f *trial) compareStale(key string) error {
	var first harness.View
	for i, n := range f.c.Nodes {
		v := harness.NewClient(n.URL(), f.apiKey).GetStale(killScope, key)
		if v.Outcome != harness.OK {
			return fmt.Errorf("stale read of %s from %s: %v", key, n.Name, v.Answer)
		}
		if v.State == "lapsed" {
			v.State = "locked"
		}
		if i == 0 {
			first = v
		}
		if v.State != first.State || string(v.Record.Body) != string(first.Record.Body) {
			return fmt.Errorf("%s is %s on %s and %s on %s", key, v.Body, n.Name, first.Body, f.c.Nodes[0].Name)
		}
	}
	return nil
}

// reportOutages tells how long no write was acknowledged in each of the outages so far, and forgets them.
func (f *trial) reportOutages(what string) {
	f.t.Helper()
	var gaps []time.Duration
	for _, o := range f.outages {
		gap := f.history.LongestGap(o.from, o.to).Round(time.Millisecond)
		gaps = append(gaps, gap)
		if gap > longOutage {
			f.t.Logf("no write was acknowledged for %s; this is what the nodes said meanwhile:\n%s", gap,
				f.c.LogsBetween(f.history.At(o.from), f.history.At(o.to)))
		}
	}
	f.outages = nil
	slices.Sort(gaps)
	if len(gaps) > 0 {
		f.t.Logf("%s, %d times: no write was acknowledged for %v (min), %v (median), %v (max)",
			what, len(gaps), gaps[0], gaps[len(gaps)/2], gaps[len(gaps)-1])
	}
}

// oddities collects answers that no correct request should get, whatever happens to the nodes.
type oddities struct {
	mu   sync.Mutex
	seen map[string]int
}

func (o *oddities) add(what string, a harness.Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.seen == nil {
		o.seen = make(map[string]int)
	}
	o.seen[fmt.Sprintf("%s: %d %s", what, a.Status, a.Code)]++
}

func (o *oddities) list() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.seen) == 0 {
		return ""
	}
	b, _ := json.Marshal(o.seen) // cannot fail: strings and numbers
	return string(b)
}
