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

// loadAttempts is how often a request looks a record up, if the record keeps disappearing before its content is loaded.
const loadAttempts = 3

// A lookup of a large record omits its headers and body, which must then be loaded separately. omittedBytes returns their
// size if they are not loaded yet, and otherwise 0.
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

// loadRecord calls find, and loads the content of the record that find returns. If the record disappears between these two
// steps, loadRecord starts again.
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

// loadResults loads the saved headers and bodies for the calls of a batch, as far as the bodies together fit into
// MaxBatchBodyBytes. For each call whose saved content it leaves out, it returns a problem under that call's index. It never
// fails the whole batch, because the other calls may have changed something.
func (c *caller) loadResults(ctx context.Context, calls []cluster.Call, results []fsm.Result) (refused map[int]*problem.Problem) {
	refuse := func(i int, p *problem.Problem) {
		if refused == nil {
			refused = make(map[int]*problem.Problem)
		}
		refused[i] = p
	}

	var omitted []int // the indexes of the results to load
	var tooLarge *problem.Problem
	bodyBytes := 0
	bytesToLoad := 0
	for i := range results {
		rec := &results[i].Record
		_, body := rec.Sizes()
		if bodyBytes+body > pipeline.MaxBatchBodyBytes {
			if tooLarge == nil {
				tooLarge = problem.BodyTooLarge.New("the saved results together exceed %d bytes; request this record separately",
					pipeline.MaxBatchBodyBytes)
			}
			refuse(i, tooLarge)
			continue
		}
		bodyBytes += body
		if rec.Omitted != nil {
			omitted = append(omitted, i)
			bytesToLoad += omittedBytes(rec)
		}
	}

	full := c.reserveForBatch(ctx, bytesToLoad, results)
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

// maxWaitWithLock is how long a batch that has been granted a lock waits for memory. It is short, because the lease is
// already running.
const maxWaitWithLock = time.Second

// reserveForBatch reserves memory as Reserve does, but gives up before the request's deadline. That leaves time for the
// responses to the batch's other calls to reach the client, even if a follower has to pass them on.
func (c *caller) reserveForBatch(ctx context.Context, bytes int, results []fsm.Result) *problem.Problem {
	deadline, bounded := ctx.Deadline()
	if !bounded || bytes <= pipeline.FreeResultBytes {
		return c.Reserve(ctx, bytes)
	}
	wait := time.Until(deadline) / 2
	if slices.ContainsFunc(results, func(r fsm.Result) bool { return r.Outcome == fsm.Granted }) {
		wait = min(wait, maxWaitWithLock)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return c.Reserve(ctx, bytes)
}

// claimAgain repeats one claim of a batch, because its record disappeared before the content was loaded. If another caller
// holds the lock, claimAgain does not wait for it. The batch has reserved memory for its responses, and other requests may
// need that memory.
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
