package cluster

import (
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
)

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
