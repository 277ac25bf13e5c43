package cluster

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// tidyEvery is how often a node looks for cleanup work that applied entries have left.
	tidyEvery = time.Second
	// tidyRest sets the pause after a cleanup step while new log entries are being applied. The pause is tidyRest times as
	// long as the step took.
	tidyRest = 4
)

// tidy runs the state machine's cleanup (see fsm.Machine.Tidy) in short steps, until ctx ends or the store fails.
func (a *applier) tidy(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var applied uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		// Wait while the store lacks disk space. A deletion takes additional space at first, and frees space only when it is
		// compacted. After many records have expired at once, their deletions could otherwise fill the disk before any space
		// has been freed.
		if rows := a.rows.Load(); rows != nil && rows.Cramped() {
			timer.Reset(tidyEvery)
			continue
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
	defer a.changing.Take()()
	start := time.Now()
	if failure := a.capture(func(m *fsm.Machine) { more, err = m.Tidy() }); failure != nil {
		err = failure
	}
	return more, time.Since(start), err
}

// verifyTables reads the table files of the store's newest checkpoint (its snapshot on disk) once a day, until ctx ends.
// Without this scan, damage in data that is never read could stay unnoticed until no other node has a copy of that data.
func (n *Node) verifyTables(ctx context.Context) {
	for pause := firstScanAfter; ; pause = scanEvery {
		if !ctxtime.Sleep(ctx, pause) {
			return
		}
		if err := n.snapshots.files.Scan(ctx); err != nil && ctx.Err() == nil {
			n.log.Warn("cannot verify the newest snapshot", "error", err)
		}
	}
}

// The first scan comes early, because some nodes are restarted before they have run for a whole day.
const (
	firstScanAfter = time.Hour
	scanEvery      = 24 * time.Hour
)
