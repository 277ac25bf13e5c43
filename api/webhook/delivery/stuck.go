package delivery

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// stuckCheckEvery is the pause between two checks for changes.
	stuckCheckEvery = 500 * time.Millisecond
	// After reading a queue, the watch rests stuckRestFactor times as long. So it uses at most a twentieth of one core.
	stuckRestFactor = 19
	// maxStuckRest keeps one slow read, for example by a frozen process, from delaying the next ones for long.
	maxStuckRest = 30 * time.Second
)

// StuckEvents describes those events of a destination for which [fsm.Event.Stuck] is true.
type StuckEvents struct {
	Count int64
	// SinceMs and NewestMs are when the oldest and the newest of them were received.
	SinceMs, NewestMs int64
	// DueMs is when the first of their next attempts is due, on the cluster clock. A pause of the destination may delay it.
	DueMs int64
	// Event is the one that failed last. Type is the provider's name for its type, and LastFailure is that attempt.
	Event       fsm.EventID
	Type        string
	LastFailure fsm.Attempt
	// OtherTypes says that the events do not all have that type.
	OtherTypes bool
}

func (s *StuckEvents) add(e *fsm.Event) {
	isFirst := s.Count == 0
	s.Count++
	if isFirst || e.ReceivedAtMs < s.SinceMs {
		s.SinceMs = e.ReceivedAtMs
	}
	s.NewestMs = max(s.NewestMs, e.ReceivedAtMs)
	if isFirst || e.NextAtMs < s.DueMs {
		s.DueMs = e.NextAtMs
	}
	kind := cmp.Or(e.RawType, e.Type)
	if !isFirst && kind != s.Type {
		s.OtherTypes = true
	}
	if last := e.Kept[len(e.Kept)-1]; isFirst || last.StartedAtMs >= s.LastFailure.StartedAtMs {
		s.Event = e.ID
		s.Type = kind
		s.LastFailure = last
	}
}

// stuckOutbox is an Outbox that reports changes of stuck events. The method is optional, so that existing implementations of
// Outbox keep compiling.
type stuckOutbox interface {
	Outbox
	TakeStuckChanges() []fsm.SourceID
}

var _ stuckOutbox = (*cluster.Node)(nil)

// stuckWatch finds the stuck events of each destination, and has no influence on deliveries.
//
// It reads each queue when the term begins, so a new leader finds what the old one knew. Afterwards, it reads a queue only if
// one of its stuck events has changed. It reads a view of the rows, so no claim waits for it, however long the queue is.
//
// Nothing is stored for the warning events_stuck, which is why it has no webhook.
type stuckWatch struct {
	found sync.Map // the StuckEvents of each fsm.SourceID that has some
}

// run returns when ctx ends. The parameter `queued` lists the destinations that had queued events when the term began.
func (w *stuckWatch) run(ctx context.Context, outbox stuckOutbox, queued []fsm.SourceID) {
	w.readAll(ctx, outbox, queued)
	for ctxtime.Sleep(ctx, stuckCheckEvery) {
		w.readAll(ctx, outbox, outbox.TakeStuckChanges())
	}
}

func (w *stuckWatch) readAll(ctx context.Context, outbox Outbox, ids []fsm.SourceID) {
	for _, id := range ids {
		began := time.Now()
		w.read(ctx, outbox, id)
		if !ctxtime.Sleep(ctx, min(stuckRestFactor*time.Since(began), maxStuckRest)) {
			return
		}
	}
}

func (w *stuckWatch) read(ctx context.Context, outbox Outbox, id fsm.SourceID) {
	var stuck StuckEvents
	visit := func(e *fsm.Event) bool {
		if e.Stuck() {
			stuck.add(e)
		}
		return ctx.Err() == nil
	}
	err := outbox.ReadDue(id, func(log fsm.DueLog) { log.Scan(fsm.DuePosition{}, visit) })
	switch {
	case err != nil, ctx.Err() != nil: // a node whose store has failed logs that itself, and halts
	case stuck.Count == 0:
		w.found.Delete(id)
	default:
		w.found.Store(id, stuck)
	}
}

// of returns the stuck events of a destination, as of the last read.
func (w *stuckWatch) of(id fsm.SourceID) StuckEvents {
	found, _ := w.found.Load(id)
	stuck, _ := found.(StuckEvents)
	return stuck
}
