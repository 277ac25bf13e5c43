package cluster

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

const udpAdvice = "WARN a peer responds over TCP but not over UDP; open its gossip port for UDP"

func TestUDPAdviceNeedsFailuresInARow(t *testing.T) {
	t.Parallel()
	n2 := &memberlist.Node{Name: "n2"}
	for name, c := range map[string]struct {
		between func(*udpProbes) // happens before the last of udpBlockedAfter failures of n2
		warns   bool
	}{
		"nothing":               {func(*udpProbes) {}, true},
		"another peer responds": {func(p *udpProbes) { p.NotifyPingComplete(&memberlist.Node{Name: "n3"}, 0, nil) }, true},
		"another peer leaves":   {func(p *udpProbes) { p.remove("n3") }, true},
		"the peer responds":     {func(p *udpProbes) { p.NotifyPingComplete(n2, 0, nil) }, false},
		"the peer leaves":       {func(p *udpProbes) { p.remove("n2") }, false},
		"the peer restarts": {func(p *udpProbes) {
			p.remove("n2")
			p.add("n2")
		}, false},
	} {
		r := newRecorder()
		probes := newUDPProbes()
		probes.add("n2")
		probes.add("n3")
		logger := gossipLogger(slog.New(r), probes)
		const failure = "[WARN] memberlist: Was able to connect to n2 over TCP but UDP probes failed, network may be misconfigured"
		for range udpBlockedAfter - 1 {
			logger.Print(failure)
		}
		assert.Equal(t, name+": warns early", r.has("WARN"), false)
		c.between(probes)
		logger.Print(failure)
		assert.Equal(t, name+": warns", r.has(udpAdvice+" peer=n2"), c.warns)
	}
}

// A probe may end after its peer has left.
func TestUDPProbesKeepNoDepartedPeer(t *testing.T) {
	t.Parallel()
	probes := newUDPProbes()
	probes.add("n2")
	probes.remove("n2")
	probes.fail("n2")
	probes.NotifyPingComplete(&memberlist.Node{Name: "n2"}, 0, nil)
	assert.Equal(t, "peers", len(probes.failures), 0)
}

// udpFirewall drops the UDP packets that a node sends while the field blocks is set.
type udpFirewall struct {
	memberlist.NodeAwareTransport
	blocks atomic.Bool
}

func (f *udpFirewall) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	if f.blocks.Load() {
		return time.Now(), nil
	}
	return f.NodeAwareTransport.WriteToAddress(packet, to)
}

// firewalledGossip is the gossip of a node, without the rest of that node.
type firewalledGossip struct {
	*memberlist.Memberlist
	log      *recorder
	firewall *udpFirewall
	probes   *udpProbes
}

func startFirewalledGossip(t *testing.T, id raft.ServerID) *firewalledGossip {
	t.Helper()
	address := testcluster.FreeAddress(t)
	r := newRecorder()
	g, err := newGossip(Config{GossipAddr: address, GossipAdvertise: address}, slog.New(r), &clusterView{self: id}, nil)
	assert.Must(t, err)
	c, err := g.config("label")
	assert.Must(t, err)
	c.Delegate = fixedMeta{g}
	firewall := &udpFirewall{NodeAwareTransport: c.Transport.(memberlist.NodeAwareTransport)}
	c.Transport = firewall
	list, err := memberlist.Create(c)
	assert.Must(t, err)
	t.Cleanup(func() { assert.NoError(t, "stop gossip", list.Shutdown()) })
	return &firewalledGossip{Memberlist: list, log: r, firewall: firewall, probes: c.Ping.(*udpProbes)}
}

// fixedMeta publishes metadata that needs no raft.
type fixedMeta struct{ *gossip }

func (fixedMeta) NodeMeta(int) []byte { return []byte("{}") }

func (g *firewalledGossip) failuresOf(peer string) (count int, known bool) {
	g.probes.mu.Lock()
	defer g.probes.mu.Unlock()
	count, known = g.probes.failures[peer]
	return count, known
}

// TestBlockedUDPIsReported runs memberlist itself, so it also fails if a new version rewords the line that gossipNoUDP matches.
func TestBlockedUDPIsReported(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	n1 := startFirewalledGossip(t, "n1")
	n2 := startFirewalledGossip(t, "n2")
	n2.firewall.blocks.Store(true)
	_, err := n2.Join([]string{n1.LocalNode().Address()})
	assert.Must(t, err)

	began := time.Now()
	waitFor(t, "the warning", func() bool { return n1.log.has(udpAdvice + " peer=n2") })
	t.Logf("the warning came after %s", time.Since(began).Round(time.Millisecond))
	lines := n1.log.all()
	warning := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, udpAdvice) })
	earlier := strings.Count(strings.Join(lines[:warning], "\n"), "UDP probes failed")
	assert.AtLeast(t, "failed probes before the warning", earlier, udpBlockedAfter-1)

	n2.firewall.blocks.Store(false)
	waitFor(t, "a response over UDP to reset the count", func() bool {
		count, known := n1.failuresOf("n2")
		return known && count == 0
	})

	assert.Must(t, n2.Leave(0))
	waitFor(t, "n1 to forget n2", func() bool {
		_, known := n1.failuresOf("n2")
		return !known
	})
}
