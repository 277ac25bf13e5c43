package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// tidyEvery is how often a node looks for work that entries have left over.
	tidyEvery = time.Second
	// tidyRest is how long it rests after a step while entries arrive, as a multiple of the time that the step took.
	tidyRest = 4
	// renewEvery is how often a node checks whether its newest snapshot should be replaced although the log is short.
	renewEvery = 10 * time.Second
	// worthRenewing is the size from which a portable snapshot, or the outdated part of a checkpoint, is a reason for that.
	worthRenewing = 8 << 20
)

// tidy does the machine's local work in short steps, until ctx ends or the store fails.
func (a *applier) tidy(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for applied := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		more, took, err := a.tidyStep()
		switch now := a.applied.get(); {
		case err != nil:
			a.fail(err)
			return
		case !more:
			timer.Reset(tidyEvery)
		case now != applied:
			applied = now
			timer.Reset(tidyRest * took)
		default:
			timer.Reset(0)
		}
	}
}

func (a *applier) tidyStep() (more bool, took time.Duration, err error) {
	defer a.changing.take()()
	start := time.Now()
	if failure := a.capture(func(m *fsm.Machine) { more, err = m.Tidy() }); failure != nil {
		err = failure
	}
	return more, time.Since(start), err
}

// renewSnapshots takes a checkpoint when the newest snapshot is a burden: a portable one, which each start must import, or a
// checkpoint that keeps the tables of expired records. The log of an idle node would never ask for one.
func (n *Node) renewSnapshots(ctx context.Context) {
	ticker := time.NewTicker(renewEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		n.reapUnused()
		if err := n.renewSnapshot(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			n.log.Debug("cannot renew the snapshot", "error", err) // raft has logged it
		}
	}
}

func (n *Node) renewSnapshot() error {
	rows := n.State.rows.Load()
	if rows == nil || !n.Directory().HasLevel(fsm.Level5) || n.roster.suspended.Load() || n.roster.halted.Load() {
		return nil
	}
	burden, portable := n.snapshots.files.PortableSize()
	least := int64(worthRenewing)
	if !portable {
		burden, least = rows.Outdated(), max(least, n.disk.store.Load()/storeShare)
	}
	if burden < least {
		return nil
	}
	n.snapshots.freeing.Store(true)
	defer n.snapshots.freeing.Store(false)
	n.tellRaft(false, true)
	return n.raft.Snapshot().Error()
}

// reapUnused removes the snapshots that were still open when a newer one came.
func (n *Node) reapUnused() {
	defer n.snapshots.restored.ending.take()()
	n.snapshots.reap()
}

// verifyTables reads the tables of the newest checkpoint once a day, until ctx ends. Damage that nobody reads would otherwise
// wait for the day on which this node is the only one left.
func (n *Node) verifyTables(ctx context.Context) {
	for pause := firstScanAfter; ; pause = scanEvery {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if err := n.snapshots.files.Scan(ctx); err != nil && ctx.Err() == nil {
			n.log.Warn("cannot verify the newest snapshot", "error", err)
		}
	}
}

// The first scan comes early, because some nodes never run for a day.
const firstScanAfter, scanEvery = time.Hour, 24 * time.Hour
