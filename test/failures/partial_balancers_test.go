//go:build linux

package failures

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/balancer"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// leaveLimit is the time in which a load balancer must leave a node that is cut off, is frozen or has exited.
const leaveLimit = 10 * time.Second

// TestBalancersWithBrokenNode puts both of the manual's load balancers in front of all three nodes, and breaks one node.
// Its callers repeat nothing, so it runs alone: on an overloaded machine, requests fail without any fault.
func TestBalancersWithBrokenNode(t *testing.T) {
	testcluster.Nightly(t)
	for _, fault := range slices.Concat(totalFaults, partialFaults) {
		t.Run(fault.name+"/leader", func(t *testing.T) {
			s := newBalancedService(t, fault)
			s.surviveBehindBalancers(s.c.Leader())
		})
		t.Run(fault.name+"/follower", func(t *testing.T) {
			s := newBalancedService(t, fault)
			s.surviveBehindBalancers(s.c.Followers()[0])
		})
	}
}

func (s *service) surviveBehindBalancers(broken *harness.Node) {
	s.breakNodes(broken)
	adapted := s.brokenAt.Add(leaveLimit)
	limpsOn := s.fault.intermittent || s.fault.servesOnAll // such a leader is replaced after a time that varies
	if s.fault.deposes && limpsOn {
		s.awaitOtherLeader(broken)
		adapted = time.Now().Add(leaveLimit)
	}
	time.Sleep(time.Until(adapted) + *faultLastsFlag)
	ready := s.haproxy.ReadyNodes()
	s.stopCallers(adapted)
	if s.fault.intermittent {
		// A webhook fails only if it hangs at the broken node, but that node's third of the writes may be rejected.
		s.haproxy.wantFailuresAtMost(10, adapted, webhookJob)
		s.haproxy.wantFailuresAtMost(40, adapted, writeJob)
		s.nginx.wantFailuresAtMost(10, adapted, webhookJob)
	} else {
		s.haproxy.wantNoFailures(adapted, webhookJob)
		s.haproxy.wantNoFailures(adapted, writeJob)
		s.nginx.wantNoFailures(adapted, webhookJob)
	}
	if s.fault.fatal {
		s.nginx.wantNoFailures(adapted, writeJob) // the node refuses connections, even if its disk delays the exit
		if ready != 2 {
			s.t.Errorf("HAProxy uses %d nodes, want 2", ready)
		}
	}
	s.verifyBehindBalancers()
}

// With these flushes, a webhook takes up to 5 seconds. A load balancer that gives up on a slow node would fail it.
func TestBalancersWithSlowCluster(t *testing.T) {
	testcluster.Nightly(t)
	s := newBalancedService(t, partialFault{equip: slowFlushes(2500 * time.Millisecond)})
	s.breakNodes(s.c.Nodes...)
	time.Sleep(leaveLimit + *faultLastsFlag)
	s.stopCallers(s.brokenAt)
	s.haproxy.wantNoFailures(s.brokenAt, webhookJob)
	s.nginx.wantNoFailures(s.brokenAt, webhookJob)
	s.verifyBehindBalancers()
}

func TestBalancersDuringRestarts(t *testing.T) {
	testcluster.Nightly(t)
	const downtime = 5 * time.Second // long enough for HAProxy to drop the node
	for name, restartAll := range map[string]func(*service){
		"rolling restart":               func(s *service) { s.restartInTurn(downtime) },
		"rolling restart without pause": func(s *service) { s.restartInTurn(0) }, // as with systemctl restart
		"elections": func(s *service) {
			for range s.c.Nodes {
				s.awaitReadyNodes(3)
				leader := s.c.Leader()
				leader.Kill()
				s.awaitReadyNodes(2)
				leader.Restart()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBalancedService(t, killed)
			outages := s.haproxy.Outages()
			s.brokenAt = time.Now()
			restartAll(s)
			s.awaitReadyNodes(3)
			s.stopCallers(s.brokenAt)
			if got := s.haproxy.Outages() - outages; got != 0 {
				t.Errorf("HAProxy dropped all nodes %d times, want never", got)
			}
			s.haproxy.wantNoFailures(s.brokenAt, webhookJob)
			s.nginx.wantNoFailures(s.brokenAt, webhookJob)
			s.verifyBehindBalancers()
		})
	}
}

// restartInTurn restarts the followers and then the leader, beside plain jobs that must all succeed.
func (s *service) restartInTurn(downtime time.Duration) {
	stopPlainJobs := s.haproxy.startPlainJobs()
	for _, n := range append(s.c.Followers(), s.c.Leader()) {
		n.Terminate()
		time.Sleep(downtime)
		n.Restart()
	}
	s.awaitLeaderRoute() // so that the jobs also cover HAProxy's switch to the new leader
	stopPlainJobs()
	s.haproxy.wantNoPlainJobFailed()
}

func (s *service) awaitLeaderRoute() {
	s.t.Helper()
	testcluster.Eventually(s.t, "HAProxy has found the leader", func() bool { return s.haproxy.Leaders() == 1 })
}

func newBalancedService(t *testing.T, fault partialFault) *service {
	testcluster.Need(t, balancer.HAProxy, balancer.Nginx)
	s := planService(t, fault)
	s.planBalancers()
	s.start()
	s.haproxy.open()
	s.nginx.open()
	time.Sleep(baselineTime) // so that the fault meets open connections to each node
	s.awaitReadyNodes(3)
	s.awaitLeaderRoute()
	return s
}

func (s *service) awaitReadyNodes(want int) {
	s.t.Helper()
	testcluster.Eventually(s.t, fmt.Sprintf("HAProxy uses %d nodes", want), func() bool { return s.haproxy.ReadyNodes() == want })
}

func (s *service) stopCallers(adapted time.Time) {
	var stopping sync.WaitGroup
	stopping.Go(s.haproxy.stop)
	stopping.Go(s.nginx.stop)
	stopping.Wait()
	s.haproxy.report(adapted)
	s.nginx.report(adapted)
}

// verifyBehindBalancers ends the fault. HAProxy must use all nodes again, and no accepted webhook may be lost.
func (s *service) verifyBehindBalancers() {
	s.healAndVerify()
	s.awaitReadyNodes(3)
	s.haproxy.awaitDeliveries()
	s.nginx.awaitDeliveries()
}
