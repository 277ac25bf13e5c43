package failures

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/syllecta/syllecta/test/internal/harness"
	"github.com/syllecta/syllecta/test/internal/history"
	"github.com/syllecta/syllecta/test/testcluster"
)

const (
	// One in batchingEvery workers sends batches.
	batchingEvery = 4
	// enoughBatched is how many batched operations of each kind a history must have.
	enoughBatched = 10
)

// step is one operation of a batch: what the history notes, and what is sent.
type step struct {
	asks    history.Operation
	request harness.BatchOperation
}

// runBatches works like run. Each batch claims keys, and goes on with the locks that the batch before it got.
func (w *worker) runBatches(ctx context.Context) {
	var granted []*history.Operation
	for ctx.Err() == nil {
		var steps []step
		for _, lock := range granted {
			steps = append(steps, w.holderSteps(lock.Key, lock.GotToken)...)
		}
		if w.old.key != "" && w.rng.IntN(4) == 0 {
			steps = append(steps, w.holderSteps(w.old.key, w.old.token)...)
		}
		for range 1 + w.rng.IntN(4) {
			key := w.pool.take(w.rng.IntN(activeKeys))
			rivals := []step{w.claimStep(key)}
			if w.rng.IntN(5) == 0 {
				rivals = append(rivals, w.claimStep(key))
			}
			steps = slices.Insert(steps, w.rng.IntN(len(steps)+1), rivals...)
		}
		granted = slices.DeleteFunc(w.insist(steps), func(o *history.Operation) bool { return o.Result != history.Granted })
		for _, lock := range granted {
			w.old.key, w.old.token = lock.Key, lock.GotToken
		}
		w.pause(2 * time.Duration(len(steps)) * *harness.PauseFlag) // a pause for each operation leaves about half of the history to single requests
	}
}

// holderSteps returns one of the things that holders do.
func (w *worker) holderSteps(key, token string) []step {
	save, lockMs := w.saveStep(key, token), int64(1_200)
	newAttempt := w.rng.IntN(2) == 0
	renew := step{
		history.Operation{Verb: history.Renew, Key: key, Token: token, Lease: lockMs * int64(time.Millisecond), NewAttempt: newAttempt},
		harness.BatchOperation{Renew: &harness.LockRequest{Scope: killScope, Key: key, Token: token, LockMs: &lockMs, NewAttempt: newAttempt}},
	}
	release := step{
		history.Operation{Verb: history.Release, Key: key, Token: token},
		harness.BatchOperation{Release: &harness.LockRequest{Scope: killScope, Key: key, Token: token}},
	}
	choices := [][]step{
		{save}, {renew}, {release},
		{renew, save}, {renew, release}, {release, save},
		{save, w.saveStep(key, token)}, {save, w.claimStep(key)}, {renew, release, w.claimStep(key)},
	}
	return choices[w.rng.IntN(len(choices))]
}

func (w *worker) claimStep(key string) step {
	request := w.newClaim(key)
	asks := history.Operation{Verb: history.Claim, Key: key}
	describeClaim(&asks, request)
	return step{asks, harness.BatchOperation{Claim: &request}}
}

func (w *worker) saveStep(key, token string) step {
	body := w.newBody()
	return step{
		history.Operation{Verb: history.Put, Key: key, Token: token, Body: body},
		harness.BatchOperation{Save: &harness.PutRequest{Scope: killScope, Key: key, Token: token, Body: []byte(body)}},
	}
}

// insist sends a batch, and returns what its operations were told last. Most of the time it repeats a batch whose response was
// lost. Faults lose few responses, so it also repeats some batches whose response it got.
func (w *worker) insist(steps []step) (told []*history.Operation) {
	for attempt := range maxReclaims {
		told = w.sendBatch(steps, attempt > 0)
		lost := slices.ContainsFunc(told, func(o *history.Operation) bool { return o.Result == history.Unknown })
		if n := w.rng.IntN(8); lost && n < 2 || !lost && n > 0 {
			break
		}
	}
	return told
}

// sendBatch sends a batch once, and notes each operation with what it was told.
func (w *worker) sendBatch(steps []step, repeated bool) (told []*history.Operation) {
	var operations []harness.BatchOperation
	call := w.history.Now()
	for _, s := range steps {
		o := s.asks
		o.Client, o.Call, o.End, o.Batched, o.Repeated = w.id, call, history.EndOfTime, true, repeated
		told, operations = append(told, &o), append(operations, s.request)
	}
	served := true
	for i, a := range w.any().Batch(operations) {
		o := told[i]
		if o.Verb == history.Claim {
			c := harness.ClaimedOf(a)
			served = w.note(o, c.Answer, func() { seeClaimed(o, c) }) && served
		} else {
			served = w.note(o, a, func() { o.Result = history.Done }) && served
		}
	}
	if !served {
		time.Sleep(testcluster.PollInterval)
	}
	return told
}

// awaitBatches waits until the history has enough batched operations of each kind.
func (f *trial) awaitBatches() {
	f.t.Helper()
	testcluster.Eventually(f.t, fmt.Sprint("the history has ", enoughBatched, " batched operations of each kind"), func() bool {
		return f.history.HasAtLeast(enoughBatched, "batched claim granted", "batched claim in progress", "batched claim completed",
			"batched put done", "batched renew done", "batched release done", history.RepeatedInBatch)
	}, f.history.Summary)
}
