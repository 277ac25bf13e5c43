package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

// The rule for a lasting fault: while one node stays broken, the others must serve at their usual speed. Service must be
// back within simServiceWithin, and then last for simServiceFor without a single failed or slow request.
const (
	simServiceWithin = 20 * time.Second
	simServiceFor    = 5 * time.Second
	simServicePause  = 100 * time.Millisecond // between two rounds of requests
)

// simLastingFaults are the ways in which a node breaks and stays broken.
var simLastingFaults = map[string]func(c *simCluster, s *simNode){
	"dead":          func(c *simCluster, s *simNode) { c.crash(s) },
	"isolated":      func(c *simCluster, s *simNode) { c.isolate(s) },
	"stalled disk":  func(_ *simCluster, s *simNode) { s.log.held.Store(true) },
	"failing disk":  func(_ *simCluster, s *simNode) { s.log.off.Store(true) },
	"slow disk":     func(_ *simCluster, s *simNode) { setFlush(time.Second, s) },
	"sluggish disk": func(_ *simCluster, s *simNode) { setFlush(200*time.Millisecond, s) },
	"cannot send": func(c *simCluster, s *simNode) {
		for _, peer := range c.others(s) {
			c.net.cut(s.addr, peer.addr)
		}
	},
	"cannot receive": func(c *simCluster, s *simNode) {
		for _, peer := range c.others(s) {
			c.net.cut(peer.addr, s.addr)
		}
	},
}

// TestSimOneNodeStaysBroken tries each lasting fault on a leader and on a follower. A random history ends with only one.
func TestSimOneNodeStaysBroken(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for fault := range simLastingFaults {
		for _, role := range []string{"leader", "follower"} {
			t.Run(fault+"/"+role, func(t *testing.T) {
				inSimulation(t, 3, 1, func(t *testing.T, c *simCluster) {
					broken := c.healthyLeader()
					if role == "follower" {
						broken = c.others(broken)[0]
					}
					c.checkServiceDespite(fault, broken)
				})
			})
		}
	}
}

// breakOneForGood ends a random history with a lasting fault, once the cluster has recovered from the earlier ones.
func (f *simFaults) breakOneForGood() {
	f.t.Helper()
	names := slices.Sorted(maps.Keys(simLastingFaults))
	fault := names[f.random.IntN(len(names))]
	f.count["lasting "+fault]++
	f.awaitNewEntryEverywhere()
	broken := f.healthyLeader()
	if f.random.IntN(4) == 0 { // a broken leader is the harder case
		broken = f.others(broken)[0]
	}
	f.checkServiceDespite(fault, broken)
}

// awaitNewEntryEverywhere waits until all nodes have applied an entry that none has yet. A node with an interrupted restore
// looks healthy until such an entry reaches it. It then exits and restarts, which would be a second fault.
func (f *simFaults) awaitNewEntryEverywhere() {
	f.t.Helper()
	var last uint64
	for _, s := range f.nodes {
		last = max(last, s.process.Load().raft.LastIndex())
	}
	lacksIt := func(s *simNode) bool { return s.process.Load().State.applied.get() <= last }
	f.eventually(time.Minute, "new entry on all nodes", func() bool { return !slices.ContainsFunc(f.nodes, lacksIt) })
}

// checkServiceDespite breaks a node, and checks the rule for a lasting fault. It repairs the node only afterwards.
func (c *simCluster) checkServiceDespite(fault string, broken *simNode) {
	c.t.Helper()
	source := c.putSource()
	process := broken.process.Load()
	simLastingFaults[fault](c, broken)
	defer c.repair(broken)

	began := time.Now()
	servingSince := began
	for ; time.Since(servingSince) < simServiceFor; time.Sleep(simServicePause) {
		if len(process.Fatal()) > 0 {
			c.net.setDown(broken.addr, true) // the process exits, and cannot start again on this disk
		}
		err := c.serveOnce(broken, source)
		if err == nil {
			continue
		}
		servingSince = time.Now()
		if time.Since(began) > simServiceWithin {
			c.t.Fatalf("%s is broken (%s), and the others do not serve after %v: %v\n%s",
				broken.id, fault, simServiceWithin, err, c.describeNodes())
		}
	}
	c.t.Logf("%s is broken (%s), and the others serve after %v", broken.id, fault, servingSince.Sub(began).Round(simServicePause))
}

// describeNodes returns a line about each running node, because a random history cannot be repeated exactly.
func (c *simCluster) describeNodes() string {
	var lines strings.Builder
	for _, s := range c.nodes {
		n := s.process.Load()
		if n == nil {
			continue
		}
		_, leader := n.raft.LeaderWithID()
		failedChecks := slices.DeleteFunc(n.Readiness(), func(c Check) bool { return c.OK })
		fmt.Fprintf(&lines, "%s: %v in term %d under %q, last index %d, failed checks %v\n",
			s.id, n.raft.State(), n.raft.CurrentTerm(), leader, n.raft.LastIndex(), failedChecks)
		if len(n.Fatal()) > 0 {
			fmt.Fprintf(&lines, "%s has failed: %v\n", s.id, <-n.Fatal())
		}
	}
	return lines.String()
}

// repair ends any lasting fault. A node that has failed starts again.
func (c *simCluster) repair(s *simNode) {
	c.t.Helper()
	if n := s.process.Load(); n != nil && len(n.Fatal()) > 0 {
		if err := <-n.Fatal(); !s.log.held.Load() && !s.log.off.Load() {
			c.t.Errorf("%s met a fatal error although its disk works: %v", s.id, err)
		}
		c.cutPower(s, false)
	}
	s.log.held.Store(false)
	s.log.off.Store(false)
	setFlush(0, s)
	c.net.heal()
	if s.process.Load() == nil {
		c.restart(s)
	}
}

// putSource creates the source that receives the webhooks of a simulation.
func (c *simCluster) putSource() (id fsm.SourceID) {
	c.t.Helper()
	put := fsm.PutSource{Source: fsm.Source{
		Tenant: simTenant, PublicID: "src_1", Provider: "stripe", Name: fsm.DefaultSourceName, CallbackURL: "https://example.com/",
		DedupeWindowMs: fsm.DefaultDedupeWindowMs,
	}}
	c.eventually(simProgress, "source", func() bool {
		o := c.propose(c.waitLeader(), time.Second, put, 0)
		if o.err != nil || o.result.Outcome != fsm.OK {
			return false
		}
		id = o.result.Source.ID
		return true
	})
	return id
}

// serveOnce makes a write, a read and a webhook through each node except the broken one. As in the API, a node passes the
// requests to the leader that it knows, which may be the broken node.
func (c *simCluster) serveOnce(broken *simNode, source fsm.SourceID) error {
	for _, s := range c.others(broken) {
		known, ok := s.process.Load().Leader()
		if !ok {
			return fmt.Errorf("%s knows no leader", s.id)
		}
		leader := c.nodes[slices.IndexFunc(c.nodes, func(s *simNode) bool { return string(s.id) == known.ID })]
		if err := errors.Join(c.writeAndRead(leader), c.acceptAndDeliver(leader, source)); err != nil {
			return fmt.Errorf("through %s at %s: %w", s.id, leader.id, err)
		}
	}
	return nil
}

func (c *simCluster) writeAndRead(leader *simNode) error {
	claim := simClaim(fmt.Sprint("service ", simUnique.Add(1)), "owner", time.Minute)
	if o := c.propose(leader, simUsualWrite, claim, 0); o.err != nil || o.result.Outcome != fsm.Granted {
		return fmt.Errorf("write: %v", o)
	}
	if o := c.read(leader, simUsualWrite, claim.ID); o.err != nil || o.view.State != fsm.StateLocked {
		return fmt.Errorf("read: %v", o)
	}
	return nil
}

// acceptAndDeliver proposes the commands of a webhook and of its delivery. The simulation has no HTTP.
func (c *simCluster) acceptAndDeliver(leader *simNode, source fsm.SourceID) error {
	nonce := simUnique.Add(1)
	accept := fsm.AcceptEvent{Tenant: simTenant, Source: source, Nonce: nonce, ProviderID: fmt.Sprint(nonce), Payload: []byte("{}")}
	o := c.propose(leader, simUsualWrite, accept, 0)
	if o.err != nil || o.result.Outcome != fsm.EventAccepted {
		return fmt.Errorf("webhook: %v", o)
	}
	report := fsm.ReportAttempt{
		Tenant: simTenant, Event: o.result.Event.ID, Number: 1, Result: fsm.DeliverySucceeded,
		Attempt: fsm.Attempt{StartedAtMs: time.Now().UnixMilli(), StatusCode: 200},
	}
	if o = c.propose(leader, simUsualWrite, report, 0); o.err != nil || o.result.Outcome != fsm.AttemptNoted {
		return fmt.Errorf("delivery: %v", o)
	}
	return nil
}
