package cluster

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// deletionPoll is how often an idle leader looks for a new deletion.
	deletionPoll = 100 * time.Millisecond
	// diskReportLag is how long it can take until a member has measured its free disk space, and the leader has learned the
	// result.
	diskReportLag = housekeepEvery + 2*pingEvery
	// deletedKeyCopies is how many times a step of a deletion writes the key of each deleted record. It writes the key once
	// to the Raft log, and twice to the store, where each of the record's two rows gets a tombstone.
	deletedKeyCopies = 3
	// deletedEventBytes estimates how many bytes a step writes to delete one event. An event has several rows in the store,
	// with short keys.
	deletedEventBytes = 512
)

// advanceDeletions carries out the running deletions until ctx ends. A deletion removes its data in steps, and each step is
// one log entry. The deletions take turns, with one step each.
//
// After each step, advanceDeletions pauses for as long as the step took. That leaves at least half of the time for the log
// entries of other tenants.
func (n *Node) advanceDeletions(ctx context.Context) {
	searches := make(map[int64]fsm.DeletionSearch)
	var debts stepDebts
	for ctx.Err() == nil {
		var running []int64
		n.read(func(m *fsm.Machine) { running = m.RunningDeletions() })
		if len(running) == 0 {
			ctxtime.Sleep(ctx, deletionPoll)
		}
		next := make(map[int64]fsm.DeletionSearch, len(running))
		for _, number := range running {
			start := time.Now()
			step, search, err := n.findStep(number, searches[number])
			if err == nil && step != nil {
				start = start.Add(n.awaitSpace(ctx, step, &debts)) // the wait does not count towards the pause
				search, err = n.commitStep(ctx, step, search)
				debts.noteStep(n.applied.get())
			}
			pause := time.Since(start)
			if err != nil {
				n.log.Debug("cannot commit a step of a deletion", "deletion", fsm.DeletionID(number), "error", err)
				search = searches[number]
				pause = deletionPoll
			}
			next[number] = search
			if !ctxtime.Sleep(ctx, pause) {
				return
			}
		}
		searches = next
	}
}

// awaitSpace waits until every member has the disk space for a step, or ctx ends. It returns how long it waited.
func (n *Node) awaitSpace(ctx context.Context, step *fsm.DeletionStep, debts *stepDebts) time.Duration {
	bytes := deletedEventBytes * len(step.Events)
	for _, r := range step.Records {
		bytes += deletedKeyCopies*(len(r.Scope)+len(r.Key)) + keyRowBytes
	}
	defer n.ownFacts.update(func(f *Facts) { f.DeletionsWait = "" })
	start := time.Now()
	for {
		why := debts.take(int64(bytes), n.awaitedMembers())
		// Warn only after having waited for diskReportLag, because the members' next measurements of their free space may
		// end the wait.
		if why != "" && why != n.ownFacts.get().DeletionsWait && time.Since(start) >= diskReportLag {
			n.log.Warn("deletions are paused", "reason", why)
			n.ownFacts.update(func(f *Facts) { f.DeletionsWait = why })
		}
		if why == "" || !ctxtime.Sleep(ctx, diskReportLag) {
			return time.Since(start)
		}
	}
}

// commitStep commits a step of a deletion, and returns the position from which the search continues.
func (n *Node) commitStep(ctx context.Context, step *fsm.DeletionStep, next fsm.DeletionSearch) (fsm.DeletionSearch, error) {
	if err := ctx.Err(); err != nil {
		return next, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTermTimeout)
	defer cancel()
	results, _, err := n.proposer.Propose(ctx, []Call{{Command: *step}})
	if err != nil || results[0].Outcome != fsm.OK {
		return fsm.DeletionSearch{}, err
	}
	if step.Last {
		n.log.Info("finished a deletion", "deletion", fsm.DeletionID(step.Deletion))
	}
	return next, nil
}

// findStep searches the store for the data that the next step of a deletion removes. The node keeps applying log entries
// during the search.
func (s *State) findStep(number int64, from fsm.DeletionSearch) (step *fsm.DeletionStep, next fsm.DeletionSearch, err error) {
	var pending fsm.PendingStep
	var running bool
	err = s.capture(func(m *fsm.Machine) { pending, running = m.NextStep(number, from) })
	defer s.catch(&err)
	if running {
		step, next = pending.Find()
	}
	return step, next, err
}

// Deletions returns the running deletions and the most recently finished ones, according to the entries that this node has
// applied.
func (s *State) Deletions() (all []fsm.Deletion) {
	s.read(func(m *fsm.Machine) { all = m.Deletions() })
	return all
}

// PreviewDeletion counts the locks and records that a deletion would remove. Like a request that lists records, it takes
// turns with other searches, and has a time limit. If it stops at that limit, `more` is true and the counts are incomplete.
// An error is ErrNotLeader, or an error of CatchUp.
func (q *requests) PreviewDeletion(ctx context.Context, of fsm.DeleteRecords) (p fsm.DeletionPreview, more bool, err error) {
	p.Of = of
	err = q.browse(ctx, func() (err error) {
		nowMs := q.state.clock.nowMs()
		moreLocks := false
		err = q.searches.run(ctx, of.Tenant, func() bool {
			q.state.read(func(m *fsm.Machine) { moreLocks = m.PreviewLocks(&p, nowMs) })
			return moreLocks
		})
		if err != nil {
			return err
		}
		var records fsm.RecordLog
		err = q.state.capture(func(m *fsm.Machine) { records = m.RecordLog() })
		defer records.Close()
		if err != nil {
			return err
		}
		defer q.state.catch(&err)
		err = q.searches.run(ctx, of.Tenant, func() bool {
			more = records.Preview(&p, nowMs)
			return more
		})
		more = more || moreLocks
		return err
	})
	return p, more, err
}

// awaitedMembers returns the last status of each member that can still catch up from the log, including this node. Deletions
// wait until these members have enough free disk space. Scrubs, which rewrite files to remove erased data, wait until these
// members have caught up.
//
// If this node has not heard from a member, it makes two assumptions: the member's disk is like this node's disk, and the
// member stopped at the moment when this node started.
func (n *Node) awaitedMembers() (members []peerStatus) {
	first, _ := n.logs.FirstIndex() // logstore.Guard treats an error as fatal
	space := n.disk.space()
	for _, s := range n.clusterView.servers() {
		h, known := n.peers.get(s.ID)
		if !known {
			h.reply = PingReply{
				ID: s.ID, Last: n.lastAtStart, DiskFree: space.Free, DiskTotal: space.Total, Facts: n.ownFacts.get(),
			}
		}
		if s.ID == n.clusterView.self {
			h.reply.Applied = n.applied.get()
			h.reply.Last = n.raft.LastIndex()
		}
		// A member that is receiving a snapshot needs the entries that follow that snapshot.
		receivesSnapshot := h.fresh() && h.reply.Facts.Task != ""
		if h.reply.Last+1 >= first || receivesSnapshot {
			members = append(members, h)
		}
	}
	return members
}

// deletionBudget returns how many bytes deletions may write on a node. A deletion takes additional disk space at first, and
// frees space only later.
//
// A node refuses claims when its free space is below a limit, the floor. Deletions may go on below the floor. But they must
// leave the working space that the row store needs in order to reclaim the deleted rows.
func deletionBudget(free, total int64, of Facts) int64 {
	if total == 0 {
		return math.MaxInt64
	}
	kept := ballastSize(total)/2 + rowstore.WorkingSpaceFor(of.Room.Memory.Budget, total)
	if of.DiskFloor > 0 { // a node that accepts claims accepts deletions, too
		kept = min(kept, of.DiskFloor)
	}
	return free - kept
}

// stepDebts counts, for each member, the bytes that recent deletion steps write on the member's disk. (A large deletion runs
// as a series of steps.) The free space that the member last reported may not reflect these bytes yet. Without this count,
// the steps could fill a disk between two reports, or when a member returns from an absence and applies all missed steps at
// once. Only one goroutine may use a stepDebts.
type stepDebts struct {
	bytes  map[raft.ServerID]int64
	last   uint64 // the index of the last step
	lastAt time.Time
}

// noteStep notes that a step was proposed. applied is the applied index after that step.
func (d *stepDebts) noteStep(applied uint64) {
	d.last = applied
	d.lastAt = time.Now()
}

// take checks whether all members have disk space for a step that writes the given bytes. If so, it counts the step and
// returns "". Otherwise it returns why the step must wait, and the caller must wait for new reports from the members before
// it tries again.
func (d *stepDebts) take(bytes int64, members []peerStatus) (wait string) {
	next := make(map[raft.ServerID]int64, len(members))
	for i := range members {
		m := &members[i].reply
		if m.Applied >= d.last && members[i].asked.Sub(d.lastAt) > diskReportLag {
			delete(d.bytes, m.ID)
		}
		next[m.ID] = d.bytes[m.ID] + bytes
		switch {
		case next[m.ID] <= deletionBudget(m.DiskFree, m.DiskTotal, m.Facts):
		case m.Applied < d.last || members[i].gone:
			wait = fmt.Sprintf("%s is low on disk space, and must catch up first", m.ID)
		default:
			wait = fmt.Sprintf("%s has too little free disk space", m.ID)
			delete(d.bytes, m.ID)
		}
	}
	if wait == "" {
		d.bytes = next
	}
	return wait
}
