package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Deleted data stays in the log, in tables and in snapshots until later writes replace them, which on a quiet cluster is never.
// So Config.ScrubAfter after an erasure, a node scrubs its files. A scrub covers all erasures before it.
const (
	// scrubPatience is how long a scrub waits for a new entry, and for the removal of files.
	scrubPatience = time.Minute
	scrubPoll     = 50 * time.Millisecond
	// The pause after a failed scrub doubles from firstScrubRetry to lastScrubRetry.
	firstScrubRetry, lastScrubRetry = time.Second, 15 * time.Minute
)

// scrubWhenDue runs the scrubs until ctx ends.
func (n *Node) scrubWhenDue(ctx context.Context) {
	e := n.snapshots.erasures
	for retry := time.Duration(0); ; {
		e.Save()
		var timer <-chan time.Time
		if due := e.due(n.cfg.ScrubAfter); !due.IsZero() {
			timer = time.After(max(retry, time.Until(due)))
		}
		select {
		case <-ctx.Done():
			return
		case <-e.noted:
			continue
		case <-timer:
		}
		start, done := time.Now(), e.begin()
		if err := n.scrub(ctx); err != nil {
			retry = min(max(2*retry, firstScrubRetry), lastScrubRetry)
			if ctx.Err() == nil {
				n.log.Warn("cannot remove erased data from the files yet", "error", err, "retryMs", retry.Milliseconds())
			}
			continue
		}
		done()
		retry = 0
		n.log.Info("removed erased data from the files", "elapsedMs", time.Since(start).Milliseconds())
		if n.sealer == nil {
			n.log.Warn("free pages of the log store boltdb may keep erased data; `syllecta log-store convert --to wal` removes it")
		}
	}
}

// scrub removes from the files what was erased by the entries that this node has applied.
func (n *Node) scrub(ctx context.Context) error {
	if err := n.checkScrubRoom(); err != nil {
		return err
	}
	var index uint64
	if err := n.read(func(m *fsm.Machine) { index = m.Index() }); err != nil {
		return err
	}
	next, err := n.sealLog(ctx, index)
	if err != nil {
		return err
	}
	// Snapshots shorten the log, too.
	if err := n.awaitMembers(ctx, next); err != nil {
		return err
	}
	n.snapshots.NoteSent(next) // for a member that stops during the scrub
	if err := n.scrubSnapshots(ctx); err != nil {
		return err
	}
	if err := n.awaitMembers(ctx, next); err != nil { // one may have joined or returned
		return err
	}
	if err := n.logWatch.DropLogBefore(next); err != nil {
		return fmt.Errorf("shorten the log: %w", err)
	}
	if n.sealer == nil {
		return nil
	}
	return awaitScrub(ctx, func() error { return n.sealer.CheckGone(index) })
}

// awaitMembers waits until the members have applied an entry. Without the log before that entry, a member would need a second copy
// of the store, for which it may have no room.
func (n *Node) awaitMembers(ctx context.Context, index uint64) error {
	var logged raft.ServerID
	for start := time.Now(); ; {
		members := n.awaitedMembers()
		at := slices.IndexFunc(members, func(h peerStatus) bool { return h.reply.Applied < index })
		if at < 0 {
			return nil
		}
		if id := members[at].reply.ID; id != logged && time.Since(start) > peerFresh {
			logged = id
			n.log.Warn("the scrub waits for a member that needs the log; start that member, or remove it from the cluster", "member", id)
		}
		if !ctxtime.Sleep(ctx, pingEvery) {
			return ctx.Err()
		}
	}
}

// checkScrubRoom returns an error unless the disk has room for a snapshot. A checkpoint needs little, and a portable one is a full copy.
func (n *Node) checkScrubRoom() error {
	if n.disk.full.Load() {
		return ErrStorageFull
	}
	if n.State.rows.Load() != nil && n.Directory().HasLevel(fsm.Level5) && n.snapshots.files.CanLink() {
		return nil
	}
	size := n.disk.store.Load()
	if last, ok := n.snapshots.files.PortableSize(); ok {
		size = n.snapshots.KeptOf(last, size)
	}
	return n.snapshots.files.Room(size)
}

// awaitScrub calls check until it returns nil, and returns its last error after scrubPatience.
func awaitScrub(ctx context.Context, check func() error) error {
	for start := time.Now(); ; {
		if err := check(); err == nil || time.Since(start) > scrubPatience {
			return err
		}
		if !ctxtime.Sleep(ctx, scrubPoll) {
			return ctx.Err()
		}
	}
}

// scrubSnapshots rewrites the tables, and replaces all snapshots. The first new one commits all rows, and writes the summaries among
// them anew. The second one has the new tables. Of portable snapshots two stay, so those need both, too.
func (n *Node) scrubSnapshots(ctx context.Context) error {
	if err := n.snapshotNow(ctx); err != nil {
		return err
	}
	if rows := n.State.rows.Load(); rows != nil {
		if err := rows.Scrub(ctx, n.disk.spare); err != nil {
			return fmt.Errorf("rewrite tables: %w", err)
		}
	}
	if err := n.snapshotNow(ctx); err != nil {
		return err
	}
	// A member may be receiving an old snapshot. The log behind that stays meanwhile, or the member would never catch up.
	return awaitScrub(ctx, func() error {
		n.snapshots.Reap()
		return n.snapshots.files.CheckReaped()
	})
}

// sealLog returns an applied entry behind index, before which the log can be dropped with its files. A snapshot's last entry stays
// in the log, so there must be a new one. On a quiet cluster the leader commits empty entries for that, see entryWanted.
func (n *Node) sealLog(ctx context.Context, index uint64) (next uint64, err error) {
	defer n.ownFacts.update(func(f *Facts) { f.WantedIndex = 0 })
	err = awaitScrub(ctx, func() error {
		if next = index + 1; n.sealer != nil {
			next = n.sealer.Seal(index)
		}
		applied := n.applied.get()
		n.ownFacts.update(func(f *Facts) { f.WantedIndex = applied + 1 })
		if next == 0 || applied < next {
			return errors.New("the cluster commits no entry, and the log cannot be shortened without one")
		}
		return nil
	})
	return next, err
}

// entryWanted reports whether a member waits for an entry that this node does not have yet.
func (p *peers) entryWanted() bool {
	applied := p.state.applied.get()
	return p.facts.get().WantedIndex == applied+1 ||
		p.anyMember(func(h peerStatus) bool { return h.reply.Facts.WantedIndex == applied+1 })
}

// anyMember reports whether the current status of a member matches. Non-voters count: they scrub and need the log, too.
func (p *peers) anyMember(matches func(peerStatus) bool) bool {
	return slices.ContainsFunc(p.roster.servers(), func(s raft.Server) bool {
		h, ok := p.get(s.ID)
		return ok && h.fresh() && matches(h)
	})
}

func (n *Node) snapshotNow(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if n.roster.suspended.Load() {
		return errors.New("a backup is being restored")
	}
	if err := n.checkScrubRoom(); err != nil { // the scrub's first snapshot may have taken the room of the second
		return err
	}
	n.tellRaft(false, true)
	if err := n.raft.Snapshot().Error(); err != nil {
		return fmt.Errorf("take a snapshot: %w", err)
	}
	return nil
}
