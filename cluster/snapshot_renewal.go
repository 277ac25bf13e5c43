package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/cluster/internal/raftwrap"
	"github.com/syllecta/syllecta/cluster/internal/snaplog"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// renewEvery is how often a node checks whether its newest snapshot should be replaced although none is due. A node with
	// a tight disk does so every renewTightEvery.
	renewEvery, renewTightEvery = 10 * time.Second, 500 * time.Millisecond
	// worthRenewing is the size from which a portable snapshot, the outdated part of a checkpoint, or a log that nobody needs is a
	// reason for that. On a full disk, worthRenewingWhenFull is.
	worthRenewing, worthRenewingWhenFull = 8 << 20, 1 << 20
	// renewRest is the rest after a renewal, as a multiple of the time that it took.
	renewRest = 2
	// maxWeighed is how many entries are read, at even distances, to estimate the size of the log that nobody needs.
	maxWeighed = 1024
)

// renewSnapshots takes a checkpoint when the newest snapshot is a burden: a portable one, which each start must import, or a
// checkpoint that keeps deleted data on the disk, in its tables or in the log. The log of an idle node would never ask for one.
func (n *Node) renewSnapshots(ctx context.Context) {
	last, logBytes := time.Now(), int64(0)
	for rest := renewTightEvery; ; {
		if !ctxtime.Sleep(ctx, rest) {
			return
		}
		start, quiet := time.Now(), false
		if rest = renewTightEvery; start.Sub(last) >= renewEvery {
			// The log of a busy node is soon replaced anyway.
			now := n.applier.compaction.LogBytes()
			last, logBytes, quiet = start, now, now >= logBytes && now-logBytes < worthRenewingWhenFull
		} else if !n.disk.tight() {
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

// renewSnapshot takes a checkpoint if that is worth it. quiet says that the log hardly grows.
func (n *Node) renewSnapshot(quiet bool) error {
	rows := n.State.rows.Load()
	if rows == nil || !n.Directory().HasLevel(fsm.Level5) || n.roster.suspended.Load() || n.roster.halted.Load() {
		return nil
	}
	burden, portable := n.snapshots.files.PortableSize()
	least, tight := int64(worthRenewing), n.disk.tight()
	if !portable {
		burden, least = rows.Outdated(), max(least, n.disk.store.Load()/storeShare)
	}
	if tight {
		least = min(least, max(worthRenewingWhenFull, n.disk.spare()/2))
	}
	if portable && !n.snapshots.files.CanLink() { // the next snapshot is a full copy, too, so it must gain in proportion
		kept := n.snapshots.KeptOf(burden, n.disk.store.Load())
		burden -= kept
		if burden+n.applier.compaction.LogBytes() < kept/snaplog.SnapshotShare || n.snapshots.files.Room(kept) != nil {
			return nil
		}
	}
	// The log is weighed by reading it, so it counts only where a little of it decides.
	if lacking := least - burden; lacking > 0 &&
		!((quiet || tight && lacking <= 2*worthRenewing) && n.hasNeedlessLog(min(lacking, worthRenewing))) {
		return nil
	}
	n.snapshots.freeing.Store(true)
	defer n.snapshots.freeing.Store(false)
	n.tellRaft(false, true)
	return n.raft.Snapshot().Error()
}

// neededLog returns the first index of the log that a member still needs: the last that the slowest is known to have applied.
// A member that lacked it would need the whole store, for which a tight disk has no room. neededLog returns 0 if a member is
// unknown, or so far behind that the log cannot wait for it.
func (n *Node) neededLog() uint64 {
	c, own := &n.applier.compaction, n.applied.get()
	needed := own
	for _, s := range n.roster.servers() {
		if s.ID == n.roster.self {
			continue
		}
		h, _ := n.peers.get(s.ID)
		needed = min(needed, h.reply.Applied)
	}
	if own-needed > c.Within(max(c.Most(), n.disk.logRoom())) {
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
	stride, weighed := int64(needed-first)/maxWeighed+1, int64(0)
	for index := first; index < needed && weighed*stride < bytes; index += uint64(stride) {
		var entry raft.Log
		if n.logs.GetLog(index, &entry) != nil { // compacted meanwhile; the guard reports other errors as fatal
			return false
		}
		weighed += raftwrap.EntryBytes(&entry)
	}
	return weighed*stride >= bytes
}
