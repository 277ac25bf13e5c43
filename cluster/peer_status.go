package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// pingEvery is how often nodes ask each other for their status; pingTimeout bounds one request.
	pingEvery = 200 * time.Millisecond
	// pingSoon is the pace while an elected leader is not ready to serve yet.
	pingSoon    = 20 * time.Millisecond
	pingTimeout = time.Second
	// peerFresh is how long a peer's status counts as current.
	peerFresh = 2 * time.Second
)

// Peer is a member of the cluster as this node knows it.
type Peer struct {
	ID       string
	HTTPURL  string // the advertised base URL, no trailing slash; "" while unknown
	RaftAddr string // the advertised host:port
	// TicketKey signs requests that are redirected to that node.
	TicketKey []byte
}

// peerStatus is the last status that a peer reported.
type peerStatus struct {
	reply PingReply
	asked time.Time // when the request was sent
	at    time.Time // when the reply arrived
	// gone says that the peer's process does not accept connections any more. A peer that is only slow is not gone.
	gone bool
}

// fresh reports whether the status is current.
func (h peerStatus) fresh() bool { return !h.gone && time.Since(h.at) < peerFresh }

// peers pings the other members and holds their status. It also knows what follows from that: who leads, how each
// member is, and whether this node's state or membership is in doubt.
type peers struct {
	cfg       Config
	log       *slog.Logger
	wall      func() time.Time
	self      Peer
	raft      *raft.Raft
	failure   *failure
	roster    *roster
	handshake *handshake
	gossip    *gossip
	state     *State
	snapshots *snapshotStore
	strain    *strain
	disk      *diskState
	facts     *ownFacts
	rates     *rates
	ask       peerClient

	mu      sync.Mutex
	byID    map[raft.ServerID]peerStatus
	silent  map[raft.ServerID]bool // the log says that they do not respond
	changed chan struct{}          // closed and replaced when something worth waiting for changes

	kick        chan struct{} // asks for a round now
	opened      time.Time
	leaderSeen  atomic.Int64 // when this node last knew a leader, in nanoseconds since opened
	differsFrom atomic.Value // the voter that checkState reported last, a string
}

// run pings all peers until ctx ends. A peer that hangs delays no other.
func (p *peers) run(ctx context.Context) {
	timer := time.NewTimer(pingEvery)
	defer timer.Stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	busy := make(map[raft.ServerID]bool)
	finished := make(chan raft.ServerID)
	for {
		select {
		case <-ctx.Done():
			for len(busy) > 0 {
				delete(busy, <-finished)
			}
			return
		case id := <-finished:
			delete(busy, id)
			continue
		case <-timer.C:
		case <-p.kick:
		}
		timer.Reset(p.pause())
		servers := p.roster.servers()
		p.handshake.addresses.update(servers, p.gossip.members())
		for _, s := range servers {
			if s.ID != p.roster.self && !busy[s.ID] {
				busy[s.ID] = true
				wg.Go(func() {
					p.ping(ctx, s)
					finished <- s.ID
				})
			}
		}
	}
}

// pause returns how long to wait until the next round.
func (p *peers) pause() time.Duration {
	_, elected := p.raft.LeaderWithID()
	if _, ready := p.Leader(); elected != "" && !ready && !p.facts.get().Standing.Superseded {
		return pingSoon
	}
	return pingEvery
}

func (p *peers) ping(ctx context.Context, s raft.Server) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var reply PingReply
	request := PingRequest{From: p.roster.self, WantRates: true, KnownRates: p.rates.newest().Revision}
	asked := time.Now()
	if err := p.ask.call(ctx, p.handshake.addresses.at(s), methodPing, request, &reply); err != nil {
		p.log.Debug("cannot ping a peer", "peer", s.ID, "error", err)
		if by, told := p.handshake.saysRemoved(err); told && by.NodeID == s.ID {
			p.note(peerStatus{reply: PingReply{ID: s.ID, Term: by.Term, Leading: by.Leading, Removed: true}, at: time.Now()})
		}
		if ctx.Err() == nil {
			p.miss(s.ID)
		}
		if !errors.Is(ctx.Err(), context.Canceled) {
			p.logSilence(s.ID, err)
		}
		return
	}
	if reply.ID != s.ID {
		p.log.Warn("another node answers at a peer's address", "peer", s.ID, "address", s.Address, "answers", reply.ID)
		return
	}
	h := peerStatus{reply: reply, asked: asked, at: time.Now()}
	p.carryClock(h) // before note wakes those who wait for a leader and need its clock
	p.note(h)
	p.rates.merge(reply.Rates...)
}

func (p *peers) note(h peerStatus) {
	p.mu.Lock()
	before := p.byID[h.reply.ID]
	p.byID[h.reply.ID] = h
	if before.reply.Leading != h.reply.Leading || before.reply.Term != h.reply.Term {
		p.broadcast()
	}
	again := p.silent[h.reply.ID] && !h.reply.Removed
	if again {
		delete(p.silent, h.reply.ID)
	}
	p.mu.Unlock()
	if again {
		p.log.Info("a peer responds again", "peer", h.reply.ID)
	}
	p.heardFrom(h)
}

// logSilence logs once that a peer does not respond. A quick restart ends before that.
func (p *peers) logSilence(id raft.ServerID, err error) {
	p.mu.Lock()
	silence := min(time.Since(p.byID[id].at), time.Since(p.opened))
	news := silence >= peerFresh && !p.silent[id]
	if news {
		p.silent[id] = true
	}
	p.mu.Unlock()
	if news {
		p.log.Warn("a peer does not respond", "peer", id, "silenceMs", silence.Milliseconds(), "error", err)
	}
}

// miss notes that a peer is gone.
func (p *peers) miss(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if h, ok := p.byID[id]; ok && !h.gone {
		h.gone = true
		p.byID[id] = h
		p.broadcast()
	}
}

// forget drops a peer's status.
func (p *peers) forget(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byID, id)
	delete(p.silent, id)
}

// notify wakes those who wait for a leader, and pings the peers now.
func (p *peers) notify() {
	p.mu.Lock()
	p.broadcast()
	p.mu.Unlock()
	select {
	case p.kick <- struct{}{}:
	default:
	}
}

func (p *peers) broadcast() {
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *peers) changes() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed
}

func (p *peers) get(id raft.ServerID) (peerStatus, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h, ok := p.byID[id]
	return h, ok
}

// fresh returns the current status of the voters that have one.
func (p *peers) fresh() []peerStatus {
	voters := p.roster.voters()
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []peerStatus
	for _, s := range voters {
		if h, ok := p.byID[s.ID]; ok && h.fresh() {
			all = append(all, h)
		}
	}
	return all
}

// introduce returns this node's status for its peers.
func (p *peers) introduce() PingReply {
	clock, clockTerm := p.state.clock.reading()
	asOf, quorum := p.quorumTime() // before reading Applied, which then includes everything acknowledged until asOf
	reply := PingReply{
		Digests:     p.state.checkpoints(),
		ID:          p.roster.self,
		HTTPURL:     p.cfg.HTTPURL,
		Version:     p.cfg.Version,
		TicketKey:   p.self.TicketKey,
		Term:        p.raft.CurrentTerm(),
		Leading:     p.roster.IsLeader(),
		Applied:     p.state.applied.get(),
		Clock:       clock,
		ClockTerm:   clockTerm,
		Epoch:       p.state.epoch(),
		Wall:        p.wall(),
		Role:        roleName(p.raft.State()),
		RaftApplied: p.raft.AppliedIndex(),
		Last:        p.raft.LastIndex(),
		Received:    p.snapshots.files.Moved(),
		Behind:      p.state.behind(),
		Strained:    p.strain.lately(),
		Draining:    p.roster.draining.Load(),
		Contact:     -1,
		DiskID:      p.handshake.diskID,
		Feature:     p.cfg.offeredLevel(),
		GossipKey:   p.gossip.key(),
		Facts:       p.facts.get(),
	}
	reply.Facts.Task = p.snapshots.files.Task()
	reply.Facts.ScrubDueMs = p.snapshots.erasures.dueMs(p.cfg.ScrubAfter)
	reply.DiskFree, reply.DiskTotal = p.disk.now()
	if ago, ok := p.roster.lastContact(); ok {
		reply.Contact = ago
	}
	if quorum {
		reply.Quorum, reply.QuorumAge = true, time.Since(asOf)
	}
	return reply
}

// quorumTime returns the latest instant at which this node was certainly the only leader: a majority of the voters,
// itself included, was asked then or later and was in its term. So its state contains everything that any leader
// acknowledged before. ok is false if this node does not lead, or has not heard from a majority in this term.
func (p *peers) quorumTime() (at time.Time, ok bool) {
	term := p.roster.readyTerm.Load()
	if term == 0 || !p.roster.IsLeader() {
		return time.Time{}, false
	}
	asked := []time.Time{time.Now()}
	voters := p.roster.voters()
	for _, s := range voters {
		if h, known := p.get(s.ID); known && h.reply.Term == term {
			asked = append(asked, h.asked)
		}
	}
	majority := len(voters)/2 + 1
	if len(asked) < majority {
		return time.Time{}, false
	}
	slices.SortFunc(asked, func(a, b time.Time) int { return b.Compare(a) })
	return asked[majority-1], true
}

// carryClock notes the leader's clock if both nodes have a state of the same epoch.
func (p *peers) carryClock(h peerStatus) {
	if h.reply.Leading && h.reply.Term == p.raft.CurrentTerm() && !p.roster.IsLeader() && h.reply.Epoch == p.state.epoch() {
		p.state.clock.carry(h.reply.Clock, h.reply.ClockTerm, h.asked, h.at)
	}
}

// heardFrom handles a peer's new status.
func (p *peers) heardFrom(h peerStatus) {
	if h.reply.Removed {
		p.noteRemoval(h.reply.ID, h.reply.Term, h.reply.Leading)
		return
	}
	if h.reply.Quorum {
		p.state.staleness.heard(h, p.state.applied.get())
	}
	p.checkState()
}

// Leader returns the current leader as this node knows it. ok is false while no leader is ready to serve or its URL is
// unknown.
func (p *peers) Leader() (leader Peer, ok bool) {
	if leader, ok = p.knownLeader(); ok {
		p.leaderSeen.Store(int64(time.Since(p.opened)))
	}
	return leader, ok
}

func (p *peers) knownLeader() (Peer, bool) {
	if p.roster.IsLeader() {
		return p.self, true
	}
	at, id := p.raft.LeaderWithID()
	h, ok := p.get(id)
	// What it said in an earlier term may be from before it was restarted.
	current := ok && h.reply.Leading && h.reply.Term == p.raft.CurrentTerm() && h.fresh()
	if id == p.roster.self || !current || h.reply.HTTPURL == "" {
		return Peer{}, false
	}
	_, raftAddr := locate(at)
	return Peer{ID: string(id), HTTPURL: h.reply.HTTPURL, RaftAddr: raftAddr, TicketKey: h.reply.TicketKey}, true
}

// LeaderlessFor returns how long this node has known no leader, counted from when it was opened if it never knew one.
// It returns 0 while it knows one.
func (p *peers) LeaderlessFor() time.Duration {
	if _, ok := p.Leader(); ok {
		return 0
	}
	return time.Since(p.opened) - time.Duration(p.leaderSeen.Load())
}

// WaitLeader is like Leader, but waits for a leader until ctx ends.
func (p *peers) WaitLeader(ctx context.Context) (Peer, bool) {
	for {
		changed := p.changes()
		if leader, ok := p.Leader(); ok {
			return leader, true
		}
		select {
		case <-ctx.Done():
			return Peer{}, false
		case <-changed:
		case <-time.After(pingEvery): // a peer's status expires without an event
		}
	}
}
