package failures

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	partitionWorkers = 8
	partitionScope   = "partition"
	// lossPercent of what the leader sends is a network that nobody would call working.
	lossPercent = 10
)

// TestPartition cuts nodes off from each other in all the ways a network does, under load. The side without a majority
// acknowledges nothing and says so, the other one goes on, and when the network heals, so does the cluster.
func TestPartition(t *testing.T) {
	testcluster.Long(t)
	testcluster.Faults(t)
	t.Parallel()
	w := faults.NewNetwork(t)
	p := &partition{trial: newTrial(t, harness.NewClusterOn(t, w, 3)), net: w}
	stop := p.work(partitionWorkers)
	defer stop()
	p.cutOff("a leader", func(leader, _, _ *harness.Node) *harness.Node { return leader })
	p.cutOff("a follower", func(_, follower, _ *harness.Node) *harness.Node { return follower })
	p.muffle("a leader that cannot send", func(leader, other *faults.Host) { w.CutOneWay(t, leader, other) })
	p.muffle("a leader that cannot hear", func(leader, other *faults.Host) { w.CutOneWay(t, other, leader) })
	p.bridge("no link between the leader and a follower", func(leader, follower *faults.Host) { w.Cut(t, leader, follower) })
	p.bridge("a leader that a follower cannot hear", func(leader, follower *faults.Host) { w.CutOneWay(t, leader, follower) })
	p.bridge("a bad network", func(leader, _ *faults.Host) { w.Lose(t, leader, lossPercent) })
	p.awaitBatches()
	stop()
	p.verify()
}

// partition is a cluster under load in a network that comes apart.
type partition struct {
	*trial
	net    *faults.Network
	writes int
}

// cast waits until there is a leader and everybody is ready.
func (p *partition) cast() (leader, follower, other *harness.Node) {
	p.t.Helper()
	for _, n := range p.c.Nodes {
		n.WaitReady()
	}
	p.awaitAcks(acksBetween)
	leader = p.c.Leader()
	for _, n := range p.c.Nodes {
		switch {
		case n == leader:
		case follower == nil:
			follower = n
		default:
			other = n
		}
	}
	return leader, follower, other
}

// during reports what a fault did to the cluster as a whole, and ends it.
func (p *partition) during(what string, begin, fault func()) {
	p.t.Helper()
	term, from := p.c.Term(), p.history.Now()
	begin()
	fault()
	broken := p.history.Now()
	p.net.Heal(p.t)
	p.cast()
	p.wantGossip(len(p.c.Nodes), p.c.Nodes...)
	p.t.Logf("%s: no write was acknowledged for at most %s meanwhile and %s while it healed; terms %d to %d", what,
		p.history.LongestGap(from, broken).Round(time.Millisecond),
		p.history.LongestGap(broken, p.history.Now()).Round(time.Millisecond), term, p.c.Term())
}

// cutOff isolates one node for long.
func (p *partition) cutOff(what string, choose func(leader, follower, other *harness.Node) *harness.Node) {
	p.t.Helper()
	leader, follower, other := p.cast()
	lonely := choose(leader, follower, other)
	witness := other // on the other side
	p.during(what+" was cut off", func() { p.net.Isolate(p.t, lonely.Host) }, func() {
		testcluster.Eventually(p.t, "the lonely node says that it is not ready", func() bool {
			status, _, err := lonely.Readyz()
			return err == nil && status == http.StatusServiceUnavailable
		})
		testcluster.Eventually(p.t, "another node leads", func() bool {
			leader := p.c.CurrentLeader()
			return leader != nil && leader != lonely
		}, p.c.LogTails)
		var refusals stopwatch
		var ages []int
		for end := time.Now().Add(*harness.CutFlag); time.Now().Before(end); {
			p.awaitAcks(1)
			p.wantRefusal(lonely, &refusals)
			ages = append(ages, p.wantHonestAge(lonely, witness))
		}
		if *harness.CutFlag >= gossipForgets {
			p.wantGossip(1, lonely)
			p.wantGossip(2, witness)
		}
		p.t.Logf("%s said no_leader %s; its stale reads were %d to %d ms old", lonely.Name, &refusals, ages[0],
			ages[len(ages)-1])
	})
}

// gossipForgets is longer than it takes gossip to find a node dead and to forget it.
const gossipForgets = time.Minute

// wantGossip waits until the nodes gossip with so many, themselves included.
func (p *partition) wantGossip(members int, nodes ...*harness.Node) {
	p.t.Helper()
	for _, n := range nodes {
		testcluster.Eventually(p.t, fmt.Sprintf("%s gossips with %d", n.Name, members), func() bool {
			return int(n.Metric("syllecta_gossip_members")) == members
		})
	}
}

// wantRefusal wants a write through the lonely node to be refused, for that reason and with a promise.
func (p *partition) wantRefusal(lonely *harness.Node, took *stopwatch) {
	p.t.Helper()
	p.writes++
	key := fmt.Sprint("lonely ", p.writes)
	start := time.Now()
	a := harness.NewClient(lonely.URL(), p.apiKey).Claim(harness.ClaimRequest{Scope: partitionScope, Key: key})
	took.add(time.Since(start))
	if a.Status != http.StatusServiceUnavailable || a.Code != "no_leader" || a.Header.Get("Retry-After") == "" {
		p.t.Errorf("a claim on the side without a majority: %v, want 503 no_leader", a.Answer)
	}
}

// wantHonestAge stores a record on one side and reads it on the other, which cannot have it: it must say that what it
// has is at least as old as the record.
func (p *partition) wantHonestAge(lonely, witness *harness.Node) (ms int) {
	p.t.Helper()
	p.writes++
	key := fmt.Sprint("witness ", p.writes)
	var stored harness.Answer
	testcluster.Eventually(p.t, "a record is stored on the side with a majority", func() bool {
		stored = harness.NewClient(witness.URL(), p.apiKey).Following().
			Put(harness.PutRequest{Scope: partitionScope, Key: key, Body: []byte(`1`)})
		return stored.Outcome == harness.OK
	}, func() string { return stored.String() })
	acknowledged := time.Now()
	time.Sleep(testcluster.PollInterval) // so that the record has an age
	atLeast := time.Since(acknowledged).Milliseconds()
	v := harness.NewClient(lonely.URL(), p.apiKey).GetStale(partitionScope, key)
	if v.Outcome != harness.OK || v.State != "absent" {
		p.t.Errorf("a stale read on the side without a majority: %v", v.Answer)
	}
	text := v.Header.Get("Syllecta-Stale-Ms")
	age, err := strconv.Atoi(text)
	if err != nil || int64(age) < atLeast {
		p.t.Errorf("a stale read says that it is %s ms old, and misses a record that is %d ms old", text, atLeast)
	}
	return age
}

// muffle cuts the leader off in one direction. No connection gets through that way, so another one must be found.
func (p *partition) muffle(what string, cut func(leader, other *faults.Host)) {
	p.t.Helper()
	leader, follower, other := p.cast()
	begin := func() {
		cut(leader.Host, follower.Host)
		cut(leader.Host, other.Host)
	}
	p.during(what, begin, func() {
		testcluster.Eventually(p.t, "another node leads", func() bool {
			now := p.c.CurrentLeader()
			return now != nil && now != leader
		}, p.c.LogTails)
		p.goesOn()
	})
}

// bridge harms a single link. Whoever leads then, writes must go on.
func (p *partition) bridge(what string, harm func(leader, follower *faults.Host)) {
	p.t.Helper()
	leader, follower, _ := p.cast()
	p.during(what, func() { harm(leader.Host, follower.Host) }, p.goesOn)
}

// goesOn wants the cluster to serve again and again, for a while.
func (p *partition) goesOn() {
	p.t.Helper()
	for end := time.Now().Add(*harness.CutFlag / 2); time.Now().Before(end); {
		p.awaitAcks(acksBetween)
	}
}

// stopwatch collects how long something took.
type stopwatch struct {
	times         int
	shortest, sum time.Duration
	longest       time.Duration
}

func (s *stopwatch) add(d time.Duration) {
	if s.times == 0 {
		s.shortest = d
	}
	s.times++
	s.sum += d
	s.shortest, s.longest = min(s.shortest, d), max(s.longest, d)
}

func (s *stopwatch) String() string {
	if s.times == 0 {
		return "never"
	}
	return fmt.Sprintf("%d times, after %s to %s, %s on average", s.times, s.shortest.Round(time.Millisecond),
		s.longest.Round(time.Millisecond), (s.sum / time.Duration(s.times)).Round(time.Millisecond))
}
