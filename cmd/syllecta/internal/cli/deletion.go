package cli

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// deletionPoll is the time between two requests for a deletion's progress.
	deletionPoll = 250 * time.Millisecond
	// deletionPatience is how long a command waits for a cluster that does not respond, as during an election or a restart.
	deletionPatience = time.Minute
)

// DeletedText describes the counts of a deletion, such as "2 results and 1 lapsed lock".
func DeletedText(x *types.Deletion) string {
	results := Count(x.Records, "result")
	switch {
	case x.Of == "tenant":
		return fmt.Sprintf("%s, %s and %s", results, Count(x.Locks, "lock"), Count(x.Events, "event"))
	case x.More:
		results = "at least " + results
	}
	return results + " and " + Count(x.Locks, "lapsed lock")
}

func progressText(x *types.Deletion) string {
	if x.Waiting != "" {
		return "the deletion is waiting: " + x.Waiting
	}
	return "deleted so far: " + DeletedText(x)
}

// AwaitDeletion shows the progress of a deletion until it is done. x and err are the return values of the request that began
// the deletion. If AwaitDeletion returns an error with advice, it appends the text `caveat` to that advice.
func (t *Terminal) AwaitDeletion(ctx context.Context, c *client.Client, x *types.Deletion, err error,
	caveat string,
) (*types.Deletion, error) {
	// After an unknown outcome, other commands advise the user to check with a list command. That would not help here,
	// because no list shows whether a deletion has begun.
	if client.CodeOf(err) == CodeOutcomeUnknown {
		return nil, Fail(ExitCode(err), fmt.Errorf("%s; run the command again%s", err.Error(), caveat))
	}
	if err != nil {
		return nil, err
	}

	advice := "GET /v1/deletions/" + x.ID + " shows the progress" + caveat
	var latest atomic.Pointer[types.Deletion] // read by the meter's goroutine
	latest.Store(x)
	finishMeter := t.StartMeter(func(time.Duration) string { return progressText(latest.Load()) })
	defer finishMeter()

	lastResponse := time.Now()
	for x.Status != "done" {
		if !ctxtime.Sleep(ctx, deletionPoll) {
			return nil, fmt.Errorf("deletion %s continues on the cluster: %w; %s", x.ID, ctx.Err(), advice)
		}
		next, err := c.Deletion(ctx, x.ID)
		if err == nil {
			x = next
			lastResponse = time.Now()
			latest.Store(x)
			continue
		}
		temporary := errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrRateLimited)
		if !temporary || time.Since(lastResponse) > deletionPatience {
			return nil, fmt.Errorf("deletion %s has started, but its progress cannot be read: %w; %s", x.ID, err, advice)
		}
	}
	return x, nil
}
