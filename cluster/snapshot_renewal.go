package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/cluster/internal/snapstore"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// renewEvery is how often a node checks whether it should renew its newest snapshot. To renew a snapshot is to replace
	// it although no new snapshot is due.
	renewEvery = 10 * time.Second
	// renewLowDiskEvery replaces renewEvery while the disk is nearly full.
	renewLowDiskEvery = 500 * time.Millisecond
	// worthRenewing is how many bytes a renewal must replace or free in order to pay off. On a full disk, the threshold
	// falls to worthRenewingWhenFull.
	//
	// There are two kinds of snapshot; see renewSnapshots. If the newest snapshot is a portable one, its whole size counts
	// towards the threshold. If it is a checkpoint, only those of its table files count that the row store has deleted
	// since. In both cases, log entries that no member needs count, too.
	worthRenewing         = 8 << 20
	worthRenewingWhenFull = 1 << 20
	// renewRest is the pause after a renewal, as a multiple of the renewal's duration.
	renewRest = 2
	// maxSampledEntries is how many entries the node reads, at even distances, to estimate the size of the unneeded log.
	maxSampledEntries = 1024
)

// renewSnapshots replaces the newest snapshot by a checkpoint, which is a snapshot made of hard links to the tables of the
// row store. It does so in two cases:
//
//   - The newest snapshot is a portable one. That kind has the whole state in one file, which the node must import at each
//     start.
//   - The newest snapshot is a checkpoint that keeps deleted data on the disk, in its tables or in the log.
//
// Renewals are needed because the log of a node without writes would never grow enough to trigger a snapshot.
func (n *Node) renewSnapshots(ctx context.Context) {
	last := time.Now()
	logBytes := int64(0)
	rest := renewLowDiskEvery
	for {
		if !ctxtime.Sleep(ctx, rest) {
			return
		}
		start := time.Now()
		quiet := false
		rest = renewLowDiskEvery
		if start.Sub(last) >= renewEvery {
			// Unneeded log entries matter mainly on a quiet node, whose log hardly grows. A busy node soon takes a regular
			// snapshot, which removes those entries anyway.
			now := n.applier.compaction.LogBytes()
			quiet = now >= logBytes && now-logBytes < worthRenewingWhenFull
			last = start
			logBytes = now
		} else if !n.disk.lowHeadroom() {
			continue
		}
		n.snapshots.Reap()
		if err := n.renewSnapshot(quiet); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			n.log.Debug("cannot renew the snapshot", "error", err) // raft has logged it
			rest = renewEvery
		}
		rest = max(rest, renewRest*time.Since(start))
	}
}

// renewSnapshot takes a checkpoint if that pays off. The parameter quiet says that the log hardly grows.
func (n *Node) renewSnapshot(quiet bool) error {
	rows := n.State.rows.Load()
	if rows == nil || !n.Directory().HasLevel(fsm.Level5) || n.clusterView.suspended.Load() || n.clusterView.halted.Load() {
		return nil
	}
	if !n.renewalPaysOff(rows, quiet) {
		return nil
	}
	n.snapshots.freeing.Store(true)
	defer n.snapshots.freeing.Store(false)
	n.configureSnapshots(false, true)
	return n.raft.Snapshot().Error()
}

// renewalPaysOff reports whether a new checkpoint would replace or free enough bytes.
func (n *Node) renewalPaysOff(rows *snapstore.Rows, quiet bool) bool {
	gain, portable := n.snapshots.files.PortableSize()
	minGain := int64(worthRenewing)
	lowDisk := n.disk.lowHeadroom()
	if !portable {
		gain = rows.Outdated()
		minGain = max(minGain, n.disk.store.Load()/storeShare)
	}
	if lowDisk {
		minGain = min(minGain, max(worthRenewingWhenFull, n.disk.headroom()/2))
	}

	// Without hard links, the next snapshot is a full copy of the state, too. So a renewal pays off only if the gain is
	// large enough compared with the size of that copy.
	if portable && !n.snapshots.files.CanLink() {
		kept := n.snapshots.KeptOf(gain, n.disk.store.Load())
		gain -= kept
		if gain+n.applier.compaction.LogBytes() < kept/snaplog.SnapshotShare || n.snapshots.files.Room(kept) != nil {
			return false
		}
	}

	missing := minGain - gain
	if missing <= 0 {
		return true
	}
	// The gain is too small so far, but log entries that no member needs may make up the difference. Measuring those entries
	// means reading them, so do that only if reading a small part of the log can decide the question.
	nearlyEnough := lowDisk && missing <= 2*worthRenewing
	return (quiet || nearlyEnough) && n.hasNeedlessLog(min(missing, worthRenewing))
}

// neededLog returns the first log index that a member still needs, which is the applied index of the slowest member. If that
// entry were removed, the member would need a copy of the whole store, which does not fit on a nearly full disk. neededLog
// returns 0 if a member's progress is unknown, or if a member is so far behind that the log cannot be kept for it.
func (n *Node) neededLog() uint64 {
	c := &n.applier.compaction
	own := n.applied.get()
	needed := own
	for _, s := range n.clusterView.servers() {
		if s.ID == n.clusterView.self {
			continue
		}
		h, _ := n.peers.get(s.ID)
		needed = min(needed, h.reply.Applied)
	}
	if own-needed > c.Within(max(c.Most(), n.disk.logBudget())) {
		return 0
	}
	return needed
}

// hasNeedlessLog reports whether the log has about that many bytes that no member needs.
func (n *Node) hasNeedlessLog(bytes int64) bool {
	first, err := n.logs.FirstIndex()
	if err != nil || first == 0 {
		return false
	}
	needed := max(first, n.snapshots.Removable(n.neededLog()))
	stride := int64(needed-first)/maxSampledEntries + 1
	sampledBytes := int64(0)
	for index := first; index < needed && sampledBytes*stride < bytes; index += uint64(stride) {
		var entry raft.Log
		if n.logs.GetLog(index, &entry) != nil { // compacted meanwhile; logstore.Guard reports other errors as fatal
			return false
		}
		sampledBytes += raftwrap.EntryBytes(&entry)
	}
	return sampledBytes*stride >= bytes
}
