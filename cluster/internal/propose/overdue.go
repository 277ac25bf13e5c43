package propose

import (
	"context"
	"fmt"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

const (
	// OverdueAfter is how long a write may stay uncommitted before the cluster is to blame if its caller leaves.
	OverdueAfter = time.Second
	// maxFirstAttempts limits batch.firstAttempts. A sample is enough to notice that writes fail.
	maxFirstAttempts = 4_096
)

// markIfOverdue adds ErrOverdue to the error of an uncommitted write, if its caller has left after at least OverdueAfter.
//
// That time starts only after the upload and the signature check, so a slow sender cannot raise the warning
// requests_failing.
func markIfOverdue(ctx context.Context, err error, since time.Time) error {
	if ctx.Err() == context.Canceled && time.Since(since) >= OverdueAfter {
		return fmt.Errorf("%w: %w", err, ErrOverdue)
	}
	return err
}

// noteAbandoned returns since when an abandoned write has waited for its commit. uncommitted is false for a claim that waits
// for a lock, because that wait begins after the claim's first commit.
//
// A client may divide its timeout into attempts that are each shorter than OverdueAfter. So the attempts for one record count
// together while the same entry is in flight. On a healthy cluster, that is only a moment.
func (p *Proposer) noteAbandoned(pr *proposal) (since time.Time, uncommitted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(pr.calls) == 0 || pr.receipt.Index != 0 {
		return time.Time{}, false
	}
	since = pr.arrived
	for _, b := range p.batches {
		for _, c := range pr.calls {
			if first := b.noteAttempt(c.id, pr.arrived); first.Before(since) {
				since = first
			}
		}
	}
	return since, true
}

// noteAttempt returns when the record's first abandoned attempt arrived. The caller holds Proposer.mu.
func (b *batch) noteAttempt(id fsm.RecordID, arrived time.Time) time.Time {
	if first, ok := b.firstAttempts[id]; ok {
		return first
	}
	if b.firstAttempts == nil {
		b.firstAttempts = make(map[fsm.RecordID]time.Time)
	}
	isRecord := id.Key != ""
	if isRecord && len(b.firstAttempts) < maxFirstAttempts {
		b.firstAttempts[id] = arrived
	}
	return arrived
}
