package cluster

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// tidyEvery is how often a node looks for work that entries have left over.
	tidyEvery = time.Second
	// tidyRest is how long it rests after a step while entries arrive, as a multiple of the time that the step took.
	tidyRest = 4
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
		// The deletions of a mass expiry could take the last space before the expired results have given theirs back.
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

// verifyTables reads the tables of the newest checkpoint once a day, until ctx ends. Damage that nobody reads would otherwise
// wait for the day on which this node is the only one left.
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

// The first scan comes early, because some nodes never run for a day.
const firstScanAfter, scanEvery = time.Hour, 24 * time.Hour
