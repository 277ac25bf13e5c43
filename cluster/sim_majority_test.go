package cluster

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/test/testcluster"
)

var simMajoritiesFlag = flag.Int("sim.majorities", 20, "how many random histories TestSimBareMajority runs")

const (
	simChurnTrailing = 4                // so that a few writes leave an absent node behind the snapshot
	simChurnPatience = 15 * time.Second // for a write, while a majority runs
	simChurnMembers  = 6                // no join begins while the cluster has this many members
)

// TestSimBareMajority changes the members while some nodes are away. Then only a bare majority of the voters runs, perhaps beside
// nodes that have missed their removal. That majority must serve without any help, whichever changes its nodes have missed.
func TestSimBareMajority(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	for i := range *simMajoritiesFlag {
		seed := *simFirstFlag + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newSimChurn(t, seed)
				defer h.journal.check(t)
				h.changeMembersAtRandom()
				h.keepBareMajority()
				h.checkMajorityServes()
				h.bringAllBack()
				h.checkAllCatchUp()
			})
		})
	}
}

// simChurn is one history of TestSimBareMajority. The removed nodes stay in simCluster.nodes.
type simChurn struct {
	*simCluster
	away      map[*simNode]bool // down or cut off
	removed   map[*simNode]bool // has marked its data directory, and so cannot start again
	nonVoters map[*simNode]bool // was added as a permanent non-voter, and nobody has asked to promote it
	removing  *simNode          // the subject of the last request for a removal, or nil
	addresses int               // how many addresses have been used
	stored    []*simOp
	story     []string // what has happened, for the report of a failure

	commitIndex uint64             // the highest that any node has reported
	committed   raft.Configuration // the last one up to commitIndex
}

// newSimChurn returns a cluster that has a leader and knows its members. One cluster in four has five nodes.
func newSimChurn(t *testing.T, seed uint64) *simChurn {
	size := []int{3, 3, 3, 5}[seed%4]
	h := &simChurn{
		simCluster: newSimCluster(t, size, seed),
		away:       make(map[*simNode]bool),
		removed:    make(map[*simNode]bool),
		nonVoters:  make(map[*simNode]bool),
		addresses:  size,
	}
	h.trailing = simChurnTrailing
	for _, s := range h.nodes {
		h.prepare(s)
	}
	h.form()
	h.awaitRecordedMembers()
	return h
}

// prepare gives a node a disk with its own speed, and allows it to end because it was removed.
func (h *simChurn) prepare(s *simNode) {
	s.leaving = true
	setFlush(h.upTo(time.Millisecond), s)
}

func (h *simChurn) upTo(limit time.Duration) time.Duration {
	return time.Duration(h.random.Int64N(int64(limit)))
}

func (h *simChurn) oneIn(n int) bool { return h.random.IntN(n) == 0 }

func (h *simChurn) anyOf(nodes []*simNode) *simNode { return nodes[h.random.IntN(len(nodes))] }

func (h *simChurn) where(is func(*simNode) bool) []*simNode {
	return slices.DeleteFunc(slices.Clone(h.nodes), func(s *simNode) bool { return !is(s) })
}

func (h *simChurn) tell(format string, args ...any) {
	h.story = append(h.story, fmt.Sprintf(format, args...))
}

func (s *simNode) isRunning() bool { return s.process.Load() != nil }

func (s *simNode) lastIndex() uint64 {
	last, _ := s.log.LastIndex() // never fails
	return last
}

func (s *simNode) isIn(c raft.Configuration) bool {
	return slices.ContainsFunc(c.Servers, func(server raft.Server) bool { return server.ID == s.id })
}

func (s *simNode) votesIn(c raft.Configuration) bool {
	return slices.ContainsFunc(c.Servers, func(server raft.Server) bool { return server.ID == s.id && server.Suffrage == raft.Voter })
}

// configurations returns those in the node's log with an index above `after`, up to `last`.
func (s *simNode) configurations(after, last uint64) (found []raft.Configuration) {
	for i := after + 1; i <= min(last, s.lastIndex()); i++ {
		var entry raft.Log
		if s.log.GetLog(i, &entry) == nil && entry.Type == raft.LogConfiguration {
			found = append(found, raft.DecodeConfiguration(entry.Data))
		}
	}
	return found
}

// areMajority reports whether the nodes include a majority of a configuration's voters.
func areMajority(nodes []*simNode, c raft.Configuration) bool {
	voters := 0
	for _, server := range c.Servers {
		if server.Suffrage == raft.Voter {
			voters++
		}
	}
	present := 0
	for _, s := range nodes {
		if s.votesIn(c) {
			present++
		}
	}
	return present > voters/2
}

func (h *simChurn) isMember(s *simNode) bool { return s.isIn(h.committed) }

// mayBeMember also counts the nodes that an unfinished change adds.
func (h *simChurn) mayBeMember(s *simNode) bool {
	return h.isMember(s) || slices.ContainsFunc(h.pending(), s.isIn)
}

// pending returns the configurations that may still take effect: those in any log, and the result of a removal that has begun.
func (h *simChurn) pending() (all []raft.Configuration) {
	for _, s := range h.nodes {
		all = append(all, s.configurations(h.commitIndex, math.MaxUint64)...)
	}
	if h.removing != nil && h.isMember(h.removing) {
		rest := h.committed.Clone()
		rest.Servers = slices.DeleteFunc(rest.Servers, func(s raft.Server) bool { return s.ID == h.removing.id })
		all = append(all, rest)
	}
	return all
}

// observe notes what is committed, and ends the nodes that know of their removal.
func (h *simChurn) observe() {
	for _, s := range h.where((*simNode).isRunning) {
		n := s.process.Load()
		if index := min(s.lastIndex(), n.raft.CommitIndex()); index > h.commitIndex {
			for _, c := range s.configurations(h.commitIndex, index) {
				h.committed = c
			}
			h.commitIndex = index
		}
		if len(n.Fatal()) > 0 {
			h.end(s, h.crash)
		}
	}
	for s := range h.nonVoters {
		if s.votesIn(h.committed) {
			h.t.Fatalf("%s was added as a permanent non-voter, but votes\n%s", s.id, h.describe())
		}
	}
}

// end ends a node's process, and notes whether it may start again.
func (h *simChurn) end(s *simNode, how func(*simNode)) {
	if n := s.process.Load(); n != nil {
		how(s)
		h.removed[s] = n.removed.Load()
	}
}

// await reports whether a condition came to hold in time.
func (h *simChurn) await(patience time.Duration, holds func() bool) bool {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(10 * simPoll) {
		h.observe()
		if holds() {
			return true
		}
	}
	return false
}

// tryWrite reports whether a node has acknowledged a new result.
func (h *simChurn) tryWrite(leader *simNode, timeout time.Duration) bool {
	o := h.propose(leader, timeout, simComplete(fmt.Sprint("churn ", simUnique.Add(1)), fsm.Token{}), 0)
	if o.err == nil {
		h.stored = append(h.stored, o)
	}
	return o.err == nil
}

// awaitWrite returns the leader that has acknowledged a write, or nil if none has in time.
func (h *simChurn) awaitWrite(patience time.Duration) (leader *simNode) {
	written := h.await(patience, func() bool {
		leader = h.leader(h.nodes...)
		return leader != nil && h.tryWrite(leader, time.Second)
	})
	h.observe()
	if !written || !leader.isRunning() {
		return nil
	}
	return leader
}

func (h *simChurn) requireWrite(when string) *simNode {
	h.t.Helper()
	leader := h.awaitWrite(simChurnPatience)
	if leader == nil {
		h.t.Fatalf("%s, but no write succeeds\n%s", when, h.describe())
	}
	return leader
}

// keepBareMajority runs just enough nodes for a majority of the voters, both before and after any unfinished change.
func (h *simChurn) keepBareMajority() {
	for _, i := range h.random.Perm(len(h.nodes)) { // one after the other, so that their logs differ
		h.isolate(h.nodes[i])
		if leader := h.leader(h.nodes...); leader != nil {
			h.tryWrite(leader, 10*time.Millisecond)
		}
	}
	time.Sleep(10 * time.Millisecond)
	h.observe()

	kept := h.chooseBareMajority()
	for _, s := range h.nodes {
		if !slices.Contains(kept, s) || h.oneIn(3) { // some of the kept nodes restart
			h.away[s] = true
			h.end(s, h.crash)
		}
	}
	h.tell("keep a bare majority")
	for _, s := range kept {
		h.bringBack(s)
	}
	h.reconnect()
}

// chooseBareMajority returns a majority that needs each of its voters, and about half of the nodes that do not vote.
func (h *simChurn) chooseBareMajority() []*simNode {
	order := slices.Clone(h.nodes)
	h.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	if h.oneIn(2) { // keep the nodes that have missed the most
		slices.SortStableFunc(order, func(a, b *simNode) int { return cmp.Compare(b.lastIndex(), a.lastIndex()) })
	}

	configurations := append(h.pending(), h.committed)
	kept := order
	for _, s := range order {
		rest := slices.DeleteFunc(slices.Clone(kept), func(other *simNode) bool { return other == s })
		isNeeded := slices.ContainsFunc(configurations, func(c raft.Configuration) bool { return !areMajority(rest, c) })
		if isNeeded {
			continue
		}
		if s.votesIn(h.committed) || h.oneIn(2) {
			kept = rest
		}
	}
	return kept
}

// checkMajorityServes requires writes, reads and claims to succeed, and the leader to stay.
func (h *simChurn) checkMajorityServes() {
	leader := h.requireWrite("a bare majority runs")
	h.checkStored(h.stored)
	term := leader.process.Load().raft.CurrentTerm()
	time.Sleep(3 * time.Second)

	later := h.requireWrite("a bare majority has served").process.Load().raft.CurrentTerm()
	if later != term && h.isMember(leader) { // a leader that is being removed transfers its leadership
		h.t.Errorf("term %d became %d without a fault\n%s", term, later, h.describe())
	}
	h.grant("lock", "holder", simLease)
}

// checkAllCatchUp requires every member to apply the leader's entries.
func (h *simChurn) checkAllCatchUp() {
	last := h.requireWrite("all members are back").process.Load().Status().AppliedIndex
	isBehind := func(s *simNode) bool {
		n := s.process.Load()
		return n == nil || n.State.applied.get() < last
	}
	caughtUp := func() bool { return !slices.ContainsFunc(h.where(h.isMember), isBehind) }
	if !h.await(simElectionPatience, caughtUp) {
		h.t.Fatalf("a member does not catch up\n%s", h.describe())
	}
	h.checkStored(h.stored)
}

// describe returns the history, and what each node knows.
func (h *simChurn) describe() string {
	lines := []string{strings.Join(h.story, "; "), fmt.Sprintf("committed %v, pending %v", h.committed.Servers, h.pending())}
	for _, s := range h.nodes {
		state := fmt.Sprintf("down, marked as removed: %t, last entry %d", h.removed[s], s.lastIndex())
		if n := s.process.Load(); n != nil {
			stats := n.raft.Stats()
			state = fmt.Sprintf("%s in term %s, last entry %s of term %s, %v",
				stats["state"], stats["term"], stats["last_log_index"], stats["last_log_term"], n.servers())
		}
		lines = append(lines, fmt.Sprintf("%s at %s: %s", s.id, s.addr, state))
	}
	return strings.Join(lines, "\n")
}
