package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// Limits of reports.
const (
	// maxReports and maxReportBytes limit one proposal. A single report may have more bytes.
	maxReports     = 100
	maxReportBytes = 1 << 20
	// reportPause lets reports collect between two proposals, because each log entry costs every node a flush.
	reportPause = 5 * time.Millisecond
	// proposeTimeout limits one attempt to propose. minProposePause and maxProposePause limit the pause before the
	// next.
	proposeTimeout  = 10 * time.Second
	minProposePause = 50 * time.Millisecond
	maxProposePause = 2 * time.Second
)

// pendingReport is the report of an attempt, with what to call when it is committed.
type pendingReport struct {
	fsm.ReportAttempt
	committed func()
}

// report queues a report. Reports are committed in this order, so the next leader never finds an attempt of an order key
// reported while an earlier one is not. The pool bounds how many wait.
func (t *term) report(r pendingReport) {
	t.reportsMu.Lock()
	defer t.reportsMu.Unlock()
	t.reports = append(t.reports, r)
	if !t.reporting {
		t.reporting = true
		t.running.Go(t.commitReports)
	}
}

// commitReports proposes reports until none waits. The next ones collect during each proposal and the pause after it.
// A report may change nothing, because its event may have been ignored meanwhile.
func (t *term) commitReports() {
	for batch := t.nextReports(); len(batch) > 0; batch = t.nextReports() {
		calls := make([]cluster.Call, len(batch))
		for i, r := range batch {
			calls[i].Command = r.ReportAttempt
		}
		if !t.propose(calls...) {
			return
		}
		for _, r := range batch {
			r.committed()
		}
		clear(batch) // frees the payloads
		if len(batch) < maxReports {
			ctxtime.Sleep(t.ctx, reportPause)
		}
	}
}

// nextReports takes as many reports as one proposal may have.
func (t *term) nextReports() (batch []pendingReport) {
	t.reportsMu.Lock()
	defer t.reportsMu.Unlock()
	n := 0
	for bytes := 0; n < min(len(t.reports), maxReports); n++ {
		if bytes += len(t.reports[n].Payload); n > 0 && bytes > maxReportBytes {
			break
		}
	}
	batch, t.reports, t.reporting = t.reports[:n], t.reports[n:], n > 0
	return batch
}

// warnOfOutage has the tenant warned of the outage in which an event has failed.
func (t *term) warnOfOutage(s *fsm.Source, failed fsm.EventID) {
	warn := fsm.WarnOfOutage{Tenant: s.Tenant, Event: failed}
	if t.outbox.Directory().HasLevel(warn.RequiredLevel()) {
		t.running.Go(func() { t.propose(cluster.Call{Command: warn}) })
	}
}

// propose tries until the term ends, even if an outcome is unknown: a command that is applied twice changes nothing.
func (t *term) propose(calls ...cluster.Call) (committed bool) {
	for pause := minProposePause; ; pause = min(2*pause, maxProposePause) {
		proposing, cancel := context.WithTimeout(t.ctx, proposeTimeout)
		_, _, err := t.outbox.Propose(proposing, calls...)
		cancel()
		if err == nil {
			return true
		}
		if t.ctx.Err() == nil && !errors.Is(err, cluster.ErrNotLeader) {
			t.worker.cfg.Logger.Warn("cannot commit reports of deliveries; trying again", "events", len(calls), "error", err)
		}
		if !ctxtime.Sleep(t.ctx, pause) {
			return false
		}
	}
}
