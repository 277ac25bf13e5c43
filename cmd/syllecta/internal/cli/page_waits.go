package cli

import (
	"context"
	"errors"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// maxPageWaits is how often one page waits for the tenant's rate limit.
	maxPageWaits = 30
	// ShortPageWait is enough for a rate limit, and too short for a daily share, such as that of the audit log.
	ShortPageWait = time.Minute
)

// AwaitPage sends the request for one page, and repeats it after a rate limit that asks for a wait of at most longest. A command may
// have more pages than the limit allows at once.
func AwaitPage[Request, Page any](ctx context.Context, send func(context.Context, Request) (*Page, error), request Request,
	longest time.Duration,
) (*Page, error) {
	for waits := 0; ; waits++ {
		page, err := send(ctx, request)
		limited, ok := errors.AsType[*client.Error](err)
		if !ok || limited.Code != "rate_limited" || limited.RetryAfter > longest || waits == maxPageWaits {
			return page, err
		}
		if !ctxtime.Sleep(ctx, limited.RetryAfter) {
			return nil, err
		}
	}
}
