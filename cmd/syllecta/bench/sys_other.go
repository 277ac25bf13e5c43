//go:build !linux || portable

package bench

import (
	"context"
	"time"

	"github.com/syllecta/syllecta/internal/ctxtime"
)

// exactTimer is only as exact as the Go runtime's timers. If it fires late, the delay counts as latency.
type exactTimer struct{ ctx context.Context }

func newExactTimer(ctx context.Context) (*exactTimer, error) { return &exactTimer{ctx}, nil }

func (*exactTimer) close() {}

func (t *exactTimer) wait(d time.Duration) error {
	ctxtime.Sleep(t.ctx, d)
	return t.ctx.Err()
}
