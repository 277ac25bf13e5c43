package cluster

import (
	"fmt"
	"math"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/rowstore"
)

// awaitedMembers returns the last status of each member that upkeep must not leave behind, this node included. Only a member that is
// away, and that the log no longer reaches, is left out. A member that this node has not heard from has nothing but its id.
func (n *Node) awaitedMembers() (members []peerStatus) {
	first, _ := n.logs.FirstIndex() // the guard reports an error as fatal
	for _, s := range n.roster.servers() {
		h, known := n.peers.get(s.ID)
		if s.ID == n.roster.self {
			space := n.disk.space()
			h.reply = PingReply{Applied: n.applied.get(), DiskFree: space.Free, DiskTotal: space.Total, Facts: n.ownFacts.get()}
		}
		if h.reply.ID = s.ID; !known || h.fresh() || h.reply.Last+1 >= first {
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
	bytes map[raft.ServerID]int64
	last  uint64 // the index of the last step
}

// take counts a step, or returns why the step must wait. After that, the caller must wait for new reports.
func (d *stepDebts) take(bytes int64, members []peerStatus) (wait string) {
	next := make(map[raft.ServerID]int64, len(members))
	for i := range members {
		m := &members[i].reply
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
