//go:build linux

package failures

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/syllecta/syllecta/test/internal/faults"
	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/testcluster"
)

// partialFault is a way to break a node.
type partialFault struct {
	name string
	// equip prepares a node before its first start, and returns the function that breaks the node.
	equip func(s *service, n *harness.Node) breaker
	// prepare runs before the fault, and provoke right after its start. They make a node meet a fault that the usual
	// requests would not reach. Both may be nil.
	prepare func(s *service)
	provoke func(s *service, broken []*harness.Node)
	args    []string
	network bool // each node needs a host of its own

	deposes bool // a leader with this fault must lose its leadership
	fatal   bool // a node with this fault may exit
	// servesOnAll says that the cluster must serve even if all nodes have this fault.
	servesOnAll bool
	// intermittent says that the node may fail only at times, so a load balancer may keep using it.
	intermittent bool
}

// breaker starts a fault, and returns the function that ends it.
type breaker func() (heal func())

var (
	slowishFlushes = partialFault{name: "flushes of 300ms", equip: slowFlushes(300 * time.Millisecond), deposes: true, servesOnAll: true}
	stalledLog     = partialFault{name: "stalled device with the log file", equip: onVolumeWithLog, deposes: true, fatal: true}
	starvedCPU     = partialFault{name: "starved CPU", equip: starved, intermittent: true}

	partialFaults = []partialFault{
		{name: "stalled device", equip: onVolume, deposes: true, fatal: true},
		stalledLog,
		{name: "flushes of 1s", equip: slowFlushes(time.Second), deposes: true, intermittent: true, servesOnAll: true},
		slowishFlushes,
		{
			name: "failing reads", equip: failingReads, deposes: true, fatal: true,
			args: []string{frequentSnapshots}, prepare: saveOldResults, provoke: readOldResults,
		},
		{name: "blocked log pipe", equip: blockedLogPipe, provoke: transferAwayAndBack, servesOnAll: true},
		starvedCPU,
		{name: "half of the sent packets lost", equip: onLink(loseSent), network: true, deposes: true, intermittent: true},
		{name: "half of all packets lost", equip: onLink(loseBothWays), network: true, deposes: true, intermittent: true},
		{name: "cannot send", equip: onLink(cutSending), network: true, deposes: true},
		{name: "cannot receive", equip: onLink(cutReceiving), network: true, deposes: true},
	}

	killed = partialFault{name: "killed", equip: kill, fatal: true}

	// totalFaults look like a dead node to its peers, but each looks different to a load balancer.
	totalFaults = []partialFault{
		killed,
		{name: "frozen", equip: freeze},
		{name: "cut off", equip: onLink(isolate), network: true},
		{name: "unplugged", equip: unplug, network: true},
	}
)

func kill(_ *service, n *harness.Node) breaker {
	return func() (heal func()) {
		n.Kill()
		return func() {} // healAndVerify restarts the node
	}
}

func freeze(_ *service, n *harness.Node) breaker {
	return func() (heal func()) {
		n.Pause()
		return n.Resume
	}
}

func unplug(s *service, n *harness.Node) breaker {
	return func() (heal func()) { return n.Host.Unplug(s.t) }
}

func onVolume(s *service, n *harness.Node) breaker {
	if err := os.Mkdir(n.Dir, 0o700); err != nil {
		s.t.Fatal(err)
	}
	volume := faults.NewVolume(s.t, n.Dir)
	n.Dir = filepath.Join(n.Dir, "data")
	return volume.Stall
}

func onVolumeWithLog(s *service, n *harness.Node) breaker {
	stall := onVolume(s, n)
	permanent := n.Log
	n.Log = filepath.Join(filepath.Dir(n.Dir), "log")
	s.t.Cleanup(func() { // the harness reads the log after the volume is gone
		if err := os.WriteFile(permanent, []byte(n.LogText()), 0o600); err != nil {
			s.t.Error(err)
		}
		n.Log = permanent
	})
	return stall
}

func slowFlushes(delay time.Duration) func(*service, *harness.Node) breaker {
	return func(s *service, n *harness.Node) breaker {
		flushes := faults.NewFlushes(s.t)
		return harmCalls(s.t, n, flushes, func() { flushes.Delay(delay) })
	}
}

func failingReads(s *service, n *harness.Node) breaker {
	reads := faults.NewFileReads(s.t)
	return harmCalls(s.t, n, reads, reads.Fail)
}

func harmCalls(t *testing.T, n *harness.Node, calls *faults.Calls, harm func()) breaker {
	n.Within = calls.Do
	return func() (heal func()) {
		harm()
		return func() {
			calls.Heal()
			if calls.Harmed() == 0 {
				t.Errorf("%s made no system call that the fault affects", n.Name)
			}
		}
	}
}

// saveOldResults saves results that are only on disk afterwards. A node has the recent ones in memory.
func saveOldResults(s *service) {
	s.shelf = newShelf(s.c, s.apiKey)
	s.shelf.save(s.t, 10, 20_000, 0)
}

// readOldResults reads those results from the nodes' own disks. A node may fail, but must not return anything else.
func readOldResults(s *service, broken []*harness.Node) {
	for _, n := range broken {
		for key, body := range s.shelf.bodies {
			v := s.client(n).GetStale(shelfScope, key)
			if v.Outcome == harness.OK && !slices.Equal(v.Record.Body, body) {
				s.t.Errorf("a read through %s: got %.300s, want the result or an error", n.Name, v.Answer)
			}
		}
	}
}

func blockedLogPipe(s *service, n *harness.Node) breaker {
	pipe := faults.NewLogPipe(s.t, n.Log)
	n.Output = pipe.Input
	return pipe.Block
}

// transferAwayAndBack gives every node something to log, because a healthy node logs nothing for minutes. A broken follower
// only watches. If a transfer fails, the requests show whether that did any harm.
func transferAwayAndBack(s *service, broken []*harness.Node) {
	leader := s.c.Leader()
	followers := without(s.c.Nodes, leader)
	other := followers[0]
	if slices.Contains(broken, other) {
		other = followers[1]
	}
	for _, to := range []*harness.Node{other, leader} {
		ctx, cancel := context.WithTimeout(s.t.Context(), attemptTimeout)
		args := []string{"cluster", "transfer", to.Name}
		if s.caFile != "" {
			args = append(args, "--ca-file="+s.caFile)
		}
		output, err := harness.Command(ctx, other, args...)
		cancel()
		if err != nil {
			s.t.Logf("the transfer to %s: %v: %s", to.Name, err, strings.TrimSpace(output))
		}
	}
}

func starved(s *service, n *harness.Node) breaker {
	testcluster.NotUnderRace(s.t, "a node needs more than a twentieth of the CPU time there")
	return func() (heal func()) { return faults.Starve(s.t, n.Process) }
}

// onLink returns a fault of the link between a node and the other nodes. Clients and destinations still reach the node.
func onLink(harm func(*testing.T, *faults.Network, *faults.Host)) func(*service, *harness.Node) breaker {
	return func(s *service, n *harness.Node) breaker {
		return func() (heal func()) {
			harm(s.t, s.net, n.Host)
			return func() { s.net.Heal(s.t) }
		}
	}
}

func isolate(t *testing.T, w *faults.Network, h *faults.Host) { w.Isolate(t, h) }

func loseSent(t *testing.T, w *faults.Network, h *faults.Host) { w.Lose(t, h, 50) }

func loseBothWays(t *testing.T, w *faults.Network, h *faults.Host) {
	w.Lose(t, h, 50)
	w.LoseIncoming(t, h, 50)
}

func cutSending(t *testing.T, w *faults.Network, h *faults.Host) {
	for _, other := range without(w.Hosts, h) {
		w.CutOneWay(t, h, other)
	}
}

func cutReceiving(t *testing.T, w *faults.Network, h *faults.Host) {
	for _, other := range without(w.Hosts, h) {
		w.CutOneWay(t, other, h)
	}
}

// without returns a copy of all that lacks the unwanted elements.
func without[T comparable](all []T, unwanted ...T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return slices.Contains(unwanted, x) })
}
