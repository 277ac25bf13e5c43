package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// simChange is one step of an operator in a history of TestSimBareMajority.
type simChange int

const (
	simJoin simChange = iota
	simJoinNonVoter
	simOverlappingJoins
	simPromote
	simRemove
	simTransfer
	simCompact
)

// simPlans are what an operator sets out to do. Most are replacements, in either order.
var simPlans = [][]simChange{
	{simJoin, simRemove}, {simJoin, simRemove}, {simJoin, simRemove}, {simRemove, simJoin}, {simJoin}, {simRemove},
	{simJoinNonVoter}, {simJoinNonVoter, simPromote}, {simPromote}, {simTransfer}, {simCompact}, {simCompact},
	{simOverlappingJoins}, {simOverlappingJoins, simRemove},
}

// changeMembersAtRandom follows a few plans, while nodes come and go.
func (h *simChurn) changeMembersAtRandom() {
	var changes []simChange
	for range 1 + h.random.IntN(4) {
		changes = append(changes, simPlans[h.random.IntN(len(simPlans))]...)
	}
	for i, change := range changes {
		h.bringSomeBack()
		h.sendSomeAway()
		leader := h.awaitWrite(3 * time.Second)
		if leader == nil { // an interrupted change may have left no majority
			h.bringAllBack()
			leader = h.requireWrite("all members run")
		}
		interrupted := h.oneIn(4)
		if i == len(changes)-1 { // no later leader finishes this change before the majority becomes bare
			interrupted = h.oneIn(2)
		}
		h.change(leader, change, interrupted)
	}
}

func (h *simChurn) bringSomeBack() {
	h.observe()
	for _, s := range h.where(h.isMember) {
		if h.away[s] && h.oneIn(6) {
			h.bringBack(s)
			h.reconnect()
		}
	}
}

// sendSomeAway stops up to two nodes or cuts them off, provided that a majority stays.
func (h *simChurn) sendSomeAway() {
	isPresent := func(s *simNode) bool { return s.isRunning() && !h.away[s] }
	for range 2 {
		s := h.anyOf(h.nodes)
		staying := h.where(func(other *simNode) bool { return other != s && isPresent(other) })
		if !isPresent(s) || !areMajority(staying, h.committed) {
			continue
		}
		h.away[s] = true
		switch h.random.IntN(3) {
		case 0:
			h.tell("cut %s off", s.id)
			h.reconnect()
		case 1:
			h.tell("stop %s", s.id)
			h.end(s, h.stop)
		default:
			h.tell("crash %s", s.id)
			h.end(s, h.crash)
		}
	}
}

// bringBack starts a node unless it runs, sometimes at a new address. Call reconnect afterwards.
func (h *simChurn) bringBack(s *simNode) {
	delete(h.away, s)
	if s.isRunning() || h.removed[s] {
		return
	}
	if h.isTaken(s.addr, h.others(s)) || h.oneIn(4) {
		h.tell("move %s", s.id)
		s.addr = h.newAddress()
	}
	h.tell("start %s", s.id)
	h.restart(s)
}

func (h *simChurn) bringAllBack() {
	h.tell("bring all back")
	h.observe()
	for _, s := range h.where(h.mayBeMember) {
		h.bringBack(s)
	}
	h.reconnect()
}

func (h *simChurn) newAddress() raft.ServerAddress {
	h.addresses++
	return raft.ServerAddress(fmt.Sprintf("10.0.0.%d:4100", h.addresses))
}

// isTaken reports whether one of the nodes uses an address, or may return to it as a member.
func (h *simChurn) isTaken(at raft.ServerAddress, by []*simNode) bool {
	return slices.ContainsFunc(by, func(s *simNode) bool {
		return s.addr == at && (s.isRunning() || h.mayBeMember(s))
	})
}

// reconnect cuts off the running nodes that are away, and tells the others each other's addresses. That stands for --join and
// gossip, which a simulation lacks. It assumes that each node's --join leads to the others.
func (h *simChurn) reconnect() {
	h.net.heal()
	running := h.where((*simNode).isRunning)
	for _, a := range running {
		for _, b := range running {
			switch {
			case a == b:
			case h.away[a] || h.away[b]:
				h.net.cut(a.addr, b.addr)
			default:
				a.process.Load().handshake.noteMember(b.process.Load().handshake.introduce(streamJoin, ""))
			}
		}
	}
}

// change has the leader make one change, or a snapshot if that change is not possible. The errors of changes are ignored, because
// the nodes that they concern may be away.
func (h *simChurn) change(leader *simNode, change simChange, interrupted bool) {
	n := leader.process.Load()
	members := h.where(h.isMember)
	nonVoters := h.where(func(s *simNode) bool { return h.isMember(s) && !s.votesIn(h.committed) })
	mayGrow := len(members) < simChurnMembers
	subject := h.anyOf(members[:1+h.random.IntN(len(members))]) // mostly an old one

	promote := func(ctx context.Context) { _, _ = n.PromoteNode(ctx, string(subject.id)) }
	var work func(context.Context)
	switch {
	case change == simJoin && mayGrow:
		subject = h.startNewcomer()
		h.join(n, joinRequestOf(subject))
		work = promote
	case change == simJoinNonVoter && mayGrow:
		h.join(n, nonVoterRequestOf(h.startNewcomer()))
		return
	case change == simOverlappingJoins && mayGrow:
		subject = h.overlapJoins(n)
		work = promote
	case change == simPromote && len(nonVoters) > 0:
		subject = h.anyOf(nonVoters)
		h.tell("promote %s", subject.id)
		delete(h.nonVoters, subject)
		work = promote
	case change == simRemove && len(members) > 2:
		for subject == leader { // it would only transfer its leadership
			subject = h.anyOf(members)
		}
		h.tell("remove %s", subject.id)
		h.removing = subject
		time.Sleep(peerFresh) // an operator does not act before the status shows who is away
		work = func(ctx context.Context) { _, _ = n.RemoveNode(ctx, string(subject.id), RemoveOptions{}) }
	case change == simTransfer:
		h.tell("transfer to %s", subject.id)
		work = func(ctx context.Context) { _, _ = n.TransferLeadership(ctx, string(subject.id)) }
	default:
		h.compact()
		return
	}

	ctx, cancel := context.WithTimeout(h.t.Context(), changeTimeout)
	defer cancel()
	var working sync.WaitGroup
	defer working.Wait()
	before := n.raft.LastIndex()
	working.Go(func() { work(ctx) })
	if interrupted {
		h.loseLeaderAround(before+1+h.random.Uint64N(2), leader, subject) // a change has up to two entries
	}
}

// loseLeaderAround crashes the leader shortly after it has logged an entry, or cuts it off together with the change's subject.
func (h *simChurn) loseLeaderAround(index uint64, leader, subject *simNode) {
	for i := 0; i < 100 && leader.lastIndex() < index; i++ {
		time.Sleep(100 * time.Microsecond)
	}
	time.Sleep(h.upTo(2 * time.Millisecond))
	h.observe()
	h.away[leader] = true
	if h.oneIn(2) {
		h.tell("meanwhile crash %s", leader.id)
		h.end(leader, h.crash)
		return
	}
	h.tell("meanwhile cut %s and %s off", leader.id, subject.id)
	h.split([]*simNode{leader, subject})
	h.away[subject] = true
	time.Sleep(time.Second)
}

// startNewcomer starts a node that is no member yet. It may take the address of a removed node.
func (h *simChurn) startNewcomer() *simNode {
	s := h.newNode(len(h.nodes))
	h.prepare(s)
	s.addr = h.anyOf(h.nodes).addr
	if h.isTaken(s.addr, h.nodes) {
		s.addr = h.newAddress()
	}
	h.tell("start the new %s at %s", s.id, s.addr)
	h.restart(s)
	h.setNodes(append(h.nodes, s))
	h.reconnect()
	return s
}

func nonVoterRequestOf(s *simNode) JoinRequest {
	request := joinRequestOf(s)
	request.NonVoter = true
	return request
}

// join has the leader receive the requests in this order, each before the earlier ones are done. It gives the nodes time to
// catch up, and returns the error of the first request.
func (h *simChurn) join(leader *Node, requests ...JoinRequest) error {
	ctx, cancel := context.WithTimeout(h.t.Context(), changeTimeout)
	defer cancel()
	errs := make([]error, len(requests))
	var joining sync.WaitGroup
	for i, request := range requests {
		h.tell("join %s (permanent non-voter: %t)", request.NodeID, request.NonVoter)
		joining.Go(func() { errs[i] = leader.addMember(ctx, request) })
		synctest.Wait()
	}
	joining.Wait()
	time.Sleep(3 * pingEvery)
	return errs[0]
}

// overlapJoins adds two nodes at once, and returns the one that is to vote. An operator adds the other as a permanent non-voter,
// while that node also asks to join by itself.
func (h *simChurn) overlapJoins(leader *Node) (voter *simNode) {
	nonVoter := h.startNewcomer()
	voter = h.startNewcomer()
	if h.join(leader, nonVoterRequestOf(nonVoter), joinRequestOf(voter), joinRequestOf(nonVoter)) == nil {
		h.nonVoters[nonVoter] = true
	}
	return voter
}

// compact leaves the absent nodes behind a snapshot.
func (h *simChurn) compact() {
	h.tell("snapshot")
	for range 2 * simChurnTrailing {
		if h.awaitWrite(time.Second) == nil {
			return
		}
	}
	for _, s := range h.where((*simNode).isRunning) {
		_ = s.process.Load().raft.Snapshot().Error() // there may be nothing new
	}
}
