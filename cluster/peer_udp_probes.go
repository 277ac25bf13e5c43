package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// udpBlockedAfter is how many UDP probes of a peer must fail in a row before its port counts as blocked. One failure proves
// nothing, because a peer that restarts can miss the UDP probe, and be back in time for the TCP fallback. memberlist probes
// one peer per second, so a cluster of three nodes finds a blocked port in about ten seconds.
const udpBlockedAfter = 5

// udpProbes tells a blocked gossip port from a lost packet. For each peer, it counts the probes that succeeded only over TCP
// since the peer last responded over UDP.
type udpProbes struct {
	mu       sync.Mutex
	failures map[string]int // has an entry for each node that is alive in gossip, and for no other
}

func newUDPProbes() *udpProbes { return &udpProbes{failures: make(map[string]int)} }

// add begins to count for a peer.
func (p *udpProbes) add(peer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures[peer] = 0
}

// remove forgets a peer that has left or died.
func (p *udpProbes) remove(peer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.failures, peer)
}

// fail counts a probe that succeeded only over TCP, and reports whether the peer's port now counts as blocked.
func (p *udpProbes) fail(peer string) (blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, alive := p.failures[peer]; !alive { // it has left during the probe
		return false
	}
	p.failures[peer]++
	return p.failures[peer] >= udpBlockedAfter
}

// NotifyPingComplete implements memberlist.PingDelegate. memberlist calls it only for a direct and timely response over UDP,
// and never for a response through another node or over TCP.
func (p *udpProbes) NotifyPingComplete(peer *memberlist.Node, _ time.Duration, _ []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, alive := p.failures[peer.Name]; alive {
		p.failures[peer.Name] = 0
	}
}

// AckPayload implements memberlist.PingDelegate. With nil, this node sends the same responses as a node without a delegate.
func (p *udpProbes) AckPayload() []byte { return nil }
