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
	// deletionPoll is the time between two questions about a deletion's progress.
	deletionPoll = 250 * time.Millisecond
	// deletionPatience is how long a command waits for a cluster that does not respond, as during an election or a restart.
	deletionPatience = time.Minute
)

// DeletedText counts what a deletion removes: "2 results and 1 lapsed lock".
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
		return "the deletion waits: " + x.Waiting
	}
	return "deleted so far: " + DeletedText(x)
}

// AwaitDeletion shows the progress of a deletion until it is done. err is that of the request that began it. caveat follows
// the advice in an error.
func (t *Terminal) AwaitDeletion(ctx context.Context, c *client.Client, x *types.Deletion, err error, caveat string) (*types.Deletion, error) {
	if client.CodeOf(err) == CodeOutcomeUnknown { // no list shows whether it began
		return nil, Fail(ExitCode(err), fmt.Errorf("%s; run the command again%s", err.Error(), caveat))
	}
	if err != nil {
		return nil, err
	}
	advice := "GET /v1/deletions/" + x.ID + " shows the progress" + caveat
	var latest atomic.Pointer[types.Deletion]
	latest.Store(x)
	defer t.StartMeter(func(time.Duration) string { return progressText(latest.Load()) })()
	for heard := time.Now(); x.Status != "done"; {
		if !ctxtime.Sleep(ctx, deletionPoll) {
			return nil, fmt.Errorf("the cluster goes on with the deletion %s: %w; %s", x.ID, ctx.Err(), advice)
		}
		switch next, err := c.Deletion(ctx, x.ID); {
		case err == nil:
			x, heard = next, time.Now()
			latest.Store(x)
		case !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrRateLimited) || time.Since(heard) > deletionPatience:
			return nil, fmt.Errorf("the deletion %s has begun, and its progress is unknown: %w; %s", x.ID, err, advice)
		}
	}
	return x, nil
}
