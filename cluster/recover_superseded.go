package cluster

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/autobackup"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// supersededFile keeps a node superseded until an operator deletes the file.
	supersededFile = "superseded.json"
	// lookEvery is the pause between two looks for a recovered member.
	lookEvery = time.Second
	// servingGap is how long a cluster may lack a leader and still count as serving. RaftMultiplier scales it.
	servingGap = 10 * time.Second
)

// supersededMark is the content of supersededFile.
type supersededMark struct {
	documentHead
	ClusterID string        `json:"clusterId"` // the mark ends when this node is recovered itself
	By        raft.ServerID `json:"by"`
}

// Standing says whether a node's cluster may go on beside one that was recovered from it. Releases up to 0.6.0 report none.
type Standing struct{ Reported, Serving, Superseded bool }

// recoveryWatch keeps the members that a recovery has left out from becoming a second cluster.
//
// It probes the addresses of silent members. If it finds the recovered cluster there while neither this node nor a peer is serving,
// this node is superseded: it neither votes nor starts a term, so it grants and delivers nothing. Only a response at a member's
// address counts, or the member's own response at an address of the setting join. A caller could be a copy of a disk that somebody
// has recovered for practice.
//
// A cluster that is serving at that moment has writes that the recovered one lacks, so it goes on. A node that has known a leader
// since that moment counts as serving until the recovered member is removed, and tells that to each peer that restarts.
type recoveryWatch struct {
	path        string
	predecessor string // the id of the cluster from which this node was recovered, or ""
	leadership  *leadership
	mayLead     atomic.Bool // and vote; false until the first look has ended

	mu     sync.Mutex
	by     raft.ServerID // the member that has superseded this node, or ""
	saved  bool          // the file says so
	beside raft.ServerID // the recovered member that this node met while the cluster counted as serving
	metAt  time.Duration // when that was, counted like peers.leaderSeen
}

func openRecoveryWatch(dir, clusterID string) (*recoveryWatch, error) {
	var applied recoveryPlan
	_ = readDocument(filepath.Join(dir, recoveredFile), &applied) // most nodes have none, and no start depends on it
	w := &recoveryWatch{path: filepath.Join(dir, supersededFile), predecessor: applied.ClusterID}
	var mark supersededMark
	if err := readDocument(w.path, &mark); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if mark.By != "" && mark.ClusterID == clusterID {
		w.by = mark.By
		w.saved = true
	}
	return w, nil
}

// run looks until ctx ends. Like admit and refuseVote, it may be called on nil.
func (w *recoveryWatch) run(ctx context.Context) {
	for more := w != nil; more; more = ctxtime.Sleep(ctx, lookEvery) {
		w.look(ctx)
	}
}

// admit waits until this elected node may start its term, and returns false if ctx ends first. After an outage it looks once more,
// because the network that has just allowed an election may also lead to the recovered member. A failover waits for no probe.
func (w *recoveryWatch) admit(ctx context.Context) bool {
	if w == nil || w.knewLeader() {
		return true
	}
	w.look(ctx)
	for !w.mayLead.Load() && ctx.Err() == nil {
		ctxtime.Sleep(ctx, pingEvery)
	}
	return ctx.Err() == nil
}

// refuseVote denies a request for a vote in raft's place, and reports whether it did. The candidate may never have met the
// recovered member, or may run a release that does not look for one.
func (w *recoveryWatch) refuseVote(rpc *raft.RPC) bool {
	if w == nil || w.mayLead.Load() || w.knewLeader() {
		return false
	}
	switch rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		rpc.Respond(&raft.RequestPreVoteResponse{}, nil)
	case *raft.RequestVoteRequest:
		rpc.Respond(&raft.RequestVoteResponse{}, nil)
	default:
		return false
	}
	return true
}

// knewLeader reports whether this node has known a leader within servingGap.
func (w *recoveryWatch) knewLeader() bool {
	p := w.leadership.peers
	return p.LeaderlessFor() < time.Duration(p.cfg.RaftMultiplier)*servingGap && p.leaderSeen.Load() != 0
}

// look probes, decides, and publishes the result in the node's facts.
func (w *recoveryWatch) look(ctx context.Context) {
	l := w.leadership
	marked := w.stillMarked() // before the probes, so that deleting the file has no effect while the recovered member responds
	met := w.probe(ctx)
	peerServes := (marked || met != "") && slices.ContainsFunc(l.pingAll(ctx, l.roster.voters()), func(r PingReply) bool {
		return r.Facts.Standing.Serving || !r.Facts.Standing.Reported && r.ClockTerm != 0 // only a leader sets that clock
	})
	if ctx.Err() != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.serving() || peerServes {
		if met != "" && !w.servedBeside() {
			w.beside, w.metAt = met, time.Since(l.peers.opened)
		}
		w.unmark()
	} else if by := cmp.Or(met, w.by); by != "" && !w.saved {
		w.mark(by)
	}
	w.mayLead.Store(w.by == "")
	standing := Standing{Reported: true, Serving: w.serving(), Superseded: w.by != ""}
	var names []string
	for _, r := range l.handshake.rivals.running() {
		names = append(names, r.ID+" at "+r.Address)
	}
	l.peers.facts.update(func(f *Facts) {
		f.Standing = standing
		f.Rivals = names
	})
}

// serving needs mu, as servedBeside, mark and unmark do.
func (w *recoveryWatch) serving() bool { return w.knewLeader() || w.servedBeside() }

// servedBeside reports whether the cluster has had a leader beside a recovered member. A minority only remembers one from before.
func (w *recoveryWatch) servedBeside() bool {
	_, member := w.leadership.roster.serverOf(w.beside)
	return member && time.Duration(w.leadership.peers.leaderSeen.Load()) > w.metAt
}

// probe returns a silent member in whose place a cluster responds that was recovered from this one, or "". It also probes the known
// rivals, so that the alarm lasts for as long as they run.
func (w *recoveryWatch) probe(ctx context.Context) raft.ServerID {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	hs := w.leadership.handshake
	var addresses []string
	var silent []raft.Server
	for _, s := range hs.roster.servers() {
		_, at := locate(hs.addresses.at(s))
		addresses = append(addresses, at)
		if h, _ := w.leadership.peers.get(s.ID); s.ID != hs.roster.self && !h.fresh() {
			silent = append(silent, raft.Server{ID: s.ID, Address: raft.ServerAddress(at)})
		}
	}

	var probes sync.WaitGroup
	atOldAddress := make([]hello, len(silent))
	for i, s := range silent {
		probes.Go(func() {
			if who, err := hs.probe(ctx, string(s.Address)); err == nil {
				atOldAddress[i] = who
			}
		})
	}
	var moved map[raft.ServerID]hello
	if len(silent) > 0 {
		probes.Go(func() { moved = hs.findMoved(ctx, addresses) })
	}
	for _, r := range hs.rivals.running() {
		probes.Go(func() { _, _ = hs.probe(ctx, r.Address) }) // the handshake notes a response
	}
	probes.Wait()

	own := hs.binding.clusterID()
	for i, s := range silent {
		if w.supersedes(atOldAddress[i], s.ID, own) || w.supersedes(moved[s.ID], s.ID, own) {
			return s.ID
		}
	}
	return ""
}

// supersedes reports whether the node at a member's address is in a later cluster than own. All rivals of a cluster that was never
// recovered are later. Otherwise the ids have no order, but a member can only have left by a recovery, unless its own is still to come.
func (w *recoveryWatch) supersedes(who hello, member raft.ServerID, own string) bool {
	return who.isRival(own) && who.ClusterID != w.predecessor && who.ClusterID != autobackup.Origin(own) &&
		(own == autobackup.Origin(own) || who.NodeID == member)
}

// stillMarked reports whether this node is superseded. It notices that an operator has deleted the file.
func (w *recoveryWatch) stillMarked() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.saved {
		if _, err := os.Stat(w.path); errors.Is(err, fs.ErrNotExist) {
			w.unmark()
		}
	}
	return w.by != ""
}

// mark supersedes this node. If the file cannot be written, the next look tries again.
func (w *recoveryWatch) mark(by raft.ServerID) {
	l := w.leadership
	err := writeDocument(w.path, supersededMark{documentHead{documentVersion}, l.handshake.binding.clusterID(), by})
	if w.by == "" {
		l.log.Error("a member was recovered as another cluster; this node grants nothing until you decide; "+
			"read the runbook with: syllecta manual emergencies/two-clusters.md",
			"peer", by, "file", w.path)
		if err != nil {
			l.log.Error("cannot mark the data directory as superseded", "error", err)
		}
	}
	w.by = by
	w.saved = err == nil
	w.beside = ""
}

func (w *recoveryWatch) unmark() {
	if w.by == "" {
		return
	}
	if err := os.Remove(w.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		w.leadership.log.Error("cannot delete the mark of a superseded node", "error", err)
	}
	w.leadership.log.Info("this node is no longer superseded", "peer", w.by)
	w.by = ""
	w.saved = false
}
