package recordapi

import (
	"context"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/internal/pipeline"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// loadAttempts is how often a request asks for a record that is gone each time before its content is loaded.
const loadAttempts = 3

// omittedBytes is the size of a record's content if that is not loaded yet, and otherwise 0.
func omittedBytes(rec *fsm.Record) int {
	if rec.Omitted == nil {
		return 0
	}
	headers, body := rec.Sizes()
	return headers + body
}

func recordReplaced() *problem.Problem {
	return problem.Busy.New("the record was deleted or has expired while its result was being read; nothing was changed")
}

// loadRecord calls find, and loads the content of the record that it returns. It repeats both if the record is gone by then.
func (c *caller) loadRecord(ctx context.Context, find func() (*fsm.Record, error)) error {
	for range loadAttempts {
		rec, err := find()
		if err != nil || rec.Omitted == nil {
			return err
		}
		if p := c.Reserve(ctx, omittedBytes(rec)); p != nil {
			return c.InDoubt(p)
		}
		if c.Node().Load(rec) {
			return nil
		}
		c.Unreserve()
	}
	return c.InDoubt(recordReplaced())
}

// loadResults loads the contents of a batch's results, up to MaxBatchBodyBytes. It returns the problems of those that it leaves
// out, by place. The other calls may have changed something, so nothing here may fail the whole batch.
func (c *caller) loadResults(ctx context.Context, calls []cluster.Call, results []fsm.Result) (refused map[int]*problem.Problem) {
	refuse := func(i int, p *problem.Problem) {
		if refused == nil {
			refused = make(map[int]*problem.Problem)
		}
		refused[i] = p
	}
	var omitted []int
	var tooLarge *problem.Problem
	bodies, bytes := 0, 0
	for i := range results {
		rec := &results[i].Record
		if _, body := rec.Sizes(); bodies+body <= pipeline.MaxBatchBodyBytes {
			if bodies += body; rec.Omitted != nil {
				omitted, bytes = append(omitted, i), bytes+omittedBytes(rec)
			}
			continue
		}
		if tooLarge == nil {
			tooLarge = problem.BodyTooLarge.New("the saved results together exceed %d bytes: ask for this record by itself", pipeline.MaxBatchBodyBytes)
		}
		refuse(i, tooLarge)
	}
	full := c.reserveForBatch(ctx, bytes, results)
	for _, i := range omitted {
		if full != nil {
			refuse(i, c.InDoubt(full))
		} else if !c.Node().Load(&results[i].Record) {
			if p := c.claimAgain(ctx, calls[i], &results[i]); p != nil {
				refuse(i, c.InDoubt(p))
			}
		}
	}
	return refused
}

// longestWithholding is how long a batch that has granted a lock waits for memory. The lease runs meanwhile.
const longestWithholding = time.Second

// reserveForBatch is Reserve, but gives up in time for the batch's other results to reach the client, also through a follower.
func (c *caller) reserveForBatch(ctx context.Context, bytes int, results []fsm.Result) *problem.Problem {
	deadline, bounded := ctx.Deadline()
	if !bounded || bytes <= pipeline.FreeResultBytes {
		return c.Reserve(ctx, bytes)
	}
	wait := time.Until(deadline) / 2
	if slices.ContainsFunc(results, func(r fsm.Result) bool { return r.Outcome == fsm.Granted }) {
		wait = min(wait, longestWithholding)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return c.Reserve(ctx, bytes)
}

// claimAgain repeats a claim of a batch whose record is gone. It does not wait for a lock, because the batch holds memory.
func (c *caller) claimAgain(ctx context.Context, call cluster.Call, r *fsm.Result) *problem.Problem {
	call.Wait = 0
	if err := c.takeClaims(call); err != nil {
		return recordReplaced()
	}
	again, _, err := c.Node().Claim(ctx, call)
	if err != nil {
		return problem.OfError(err)
	}
	if rec := &again[0].Record; omittedBytes(rec) > omittedBytes(&r.Record) || !c.Node().Load(rec) {
		return recordReplaced()
	}
	*r = again[0]
	return nil
}
