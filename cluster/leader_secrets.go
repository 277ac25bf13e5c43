package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hashicorp/raft"
)

// Only the leader uses the admin token and the key-encryption keys, so a node that lacks them works well until it is elected.
// It then transfers leadership to a voter that lacks less. All nodes rank each other in the same order, so these transfers
// alone cannot form a circle. The type retreats keeps them from forming one with the transfers for a slow or full node.

// adminTokenName is the key of the admin token in Config.Secrets.
const adminTokenName = "admin token"

// compareMissingSecrets returns a negative number if node a would reject less work than node b for lack of secrets, and a
// positive number if it would reject more. The webhooks of existing tenants count most, then the admin API, and then the
// ability to create a first source. Secrets that merely differ, as during a rotation, do not count.
//
// The result is 0 if the reports cannot be compared, for example because a node has only just started.
func compareMissingSecrets(a, b *Facts) int {
	reported := a.KEKs.Reported && b.KEKs.Reported
	sameHMACKey := a.Secrets.Under != "" && a.Secrets.Under == b.Secrets.Under
	if !reported || !sameHMACKey {
		return 0
	}
	// Nodes count their locked tenants at different moments, so the counts can differ although the keys are the same.
	if maps.Equal(a.Secrets.ByName, b.Secrets.ByName) {
		return 0
	}
	lacksToken := func(f *Facts) float64 { return truth(f.Secrets.ByName[adminTokenName] == "") }
	lacksAnyKEK := func(f *Facts) float64 { return truth(len(f.KEKs.IDs) == 0) }
	return cmp.Or(
		cmp.Compare(a.LockedTenants, b.LockedTenants),
		cmp.Compare(lacksToken(a), lacksToken(b)),
		cmp.Compare(lacksAnyKEK(a), lacksAnyKEK(b)),
	)
}

// withMostSecrets returns those of the voters that no other of them excels in secrets. Any other successor would have to
// transfer leadership again.
func (w *capacityWatch) withMostSecrets(voters []raft.Server) []raft.Server {
	facts := make([]Facts, len(voters))
	for i, s := range voters {
		facts[i] = w.peers.nodeStatus(s).Facts
	}
	var best []raft.Server
	for i, s := range voters {
		isBetter := func(other Facts) bool { return compareMissingSecrets(&other, &facts[i]) < 0 }
		if !slices.ContainsFunc(facts, isBetter) {
			best = append(best, s)
		}
	}
	return best
}

// withMoreSecrets returns the healthy voters that lack fewer secrets than this node, and that are likely to keep leadership.
// They need not be a majority, because the followers' secrets do not matter.
func (w *capacityWatch) withMoreSecrets() (better []raft.Server) {
	own := w.peers.facts.get()
	for _, s := range w.leadership.successors() {
		h, known := w.peers.get(s.ID)
		if !known || compareMissingSecrets(&h.reply.Facts, &own) >= 0 {
			continue
		}
		available := !h.reply.Draining && w.peers.nodeStatus(s).Healthy
		if available && h.reply.Facts.Room.shortage() == noShortage && w.retreats.mayLeadAgain(&h.reply) {
			better = append(better, s)
		}
	}
	return better
}

// retreats counts how often each voter has transferred leadership to this node while that voter was slow or full. Such a voter
// may have secrets that this node lacks, but would only give leadership back. A full leader gives way to any node, and so does a
// slow leader of 0.14.0 or older.
type retreats map[raft.ServerID]retreat

// retreat is the count for one process of a voter. A restart begins a new count, because it may bring more capacity or a newer
// release.
type retreat struct {
	startedAtMs int64
	times       int
}

func (r retreats) of(voter *PingReply) retreat {
	if known := r[voter.ID]; known.startedAtMs == voter.Facts.StartedAtMs {
		return known
	}
	return retreat{startedAtMs: voter.Facts.StartedAtMs}
}

// noteTransfer is called when leadership was transferred to this node. The parameter holds the status of the other voters.
func (r retreats) noteTransfer(voters []peerStatus) {
	if len(voters) == 0 {
		return
	}
	byLastTerm := func(a, b peerStatus) int {
		return cmp.Compare(a.reply.Facts.LeaderSinceMs, b.reply.Facts.LeaderSinceMs)
	}
	predecessor := slices.MaxFunc(voters, byLastTerm).reply
	if isSlowOrNearlyFull(&predecessor) {
		count := r.of(&predecessor)
		count.times++
		r[predecessor.ID] = count
	}
}

// mayLeadAgain reports whether this node may transfer leadership to the voter for the sake of its secrets. A voter that has
// retreated once must have recovered. If it retreats again, its trouble probably comes with the role of leader.
func (r retreats) mayLeadAgain(voter *PingReply) bool {
	switch r.of(voter).times {
	case 0:
		return true
	case 1:
		return !isSlowOrNearlyFull(voter)
	default:
		return false
	}
}

func isSlowOrNearlyFull(r *PingReply) bool {
	flushes := r.Facts.Flushes
	isSlow := flushes.Mean > slowFlush
	isErratic := flushes.SlowTime >= minSlowTime
	return isSlow || isErratic || !hasAmpleCapacity(r)
}
