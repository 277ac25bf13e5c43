package cluster

import (
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
)

// awaitedMembers returns the last status of each member that may still catch up from the log, this node included. Upkeep must not
// leave those behind. A member that this node has not heard from counts as a copy of this node, which stopped when this node started.
func (n *Node) awaitedMembers() (members []peerStatus) {
	first, _ := n.logs.FirstIndex() // the guard reports an error as fatal
	space := n.disk.space()
	for _, s := range n.roster.servers() {
		h, known := n.peers.get(s.ID)
		if !known {
			h.reply = PingReply{ID: s.ID, Last: n.lastAtStart, DiskFree: space.Free, DiskTotal: space.Total, Facts: n.ownFacts.get()}
		}
		if s.ID == n.roster.self {
			h.reply.Applied, h.reply.Last = n.applied.get(), n.raft.LastIndex()
		}
		// A member that receives a snapshot needs the log behind it.
		if h.reply.Last+1 >= first || h.fresh() && h.reply.Facts.Task != "" {
			members = append(members, h)
		}
	}
	return members
}

// deletionRoom returns how many bytes deletions may write on a node. They may go below the floor, but must leave what the store
// needs to give their space back.
func deletionRoom(free, total int64, of Facts) int64 {
	if total == 0 {
		return math.MaxInt64
	}
	kept := ballastSize(total)/2 + rowstore.WorkingSpaceFor(of.Room.Memory.Budget, total)
	if of.DiskFloor > 0 { // a node that takes claims takes deletions, too
		kept = min(kept, of.DiskFloor)
	}
	return free - kept
}

// stepDebts counts, for each member, the bytes of the deletion steps that its reported free space may not show yet. Steps can fill
// a disk between two reports, and a member that was away takes all missed steps at once.
type stepDebts struct {
	bytes  map[raft.ServerID]int64
	last   uint64 // the index of the last step
	lastAt time.Time
}

// take counts a step, or returns why the step must wait. After that, the caller must wait for new reports.
func (d *stepDebts) take(bytes int64, members []peerStatus) (wait string) {
	next := make(map[raft.ServerID]int64, len(members))
	for i := range members {
		m := &members[i].reply
		if m.Applied >= d.last && members[i].asked.Sub(d.lastAt) > diskReportLag {
			delete(d.bytes, m.ID)
		}
		next[m.ID] = d.bytes[m.ID] + bytes
		switch {
		case next[m.ID] <= deletionRoom(m.DiskFree, m.DiskTotal, m.Facts):
		case m.Applied < d.last || members[i].gone:
			wait = fmt.Sprintf("%s has little free disk space, and must catch up first", m.ID)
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
