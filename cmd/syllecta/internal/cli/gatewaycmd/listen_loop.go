package gatewaycmd

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// reconnectAfter is the pause after a request to the cluster has failed.
const reconnectAfter = 500 * time.Millisecond

// listener fetches the attempts of one destination, and sends them to a service.
//
// Each of its workers asks the cluster for an attempt, and returns the response with its next request. One worker always asks. A
// worker that gets an attempt starts another if none is left to ask, and a spare worker ends when it gets nothing. So the
// destination's settings alone decide how many attempts run at a time, and an idle listener has one open request.
type listener struct {
	term                  *cli.Terminal
	api                   *client.Client
	sourceID, destination string
	service               *service
	recreate              func(context.Context) error // adds a temporary destination again; nil for a permanent one

	probe    func(context.Context) nodeState // checks the nodes while the listener starts
	patience time.Duration                   // see lostLeaderPatience

	quotedSource    string              // names the source in a suggested command
	withTenant      func(string) string // completes a suggested command
	signatureAdvice []string            // says which secret verifies which header; empty for a permanent destination
	told            told

	workers  *errgroup.Group
	asking   atomic.Int32 // the workers that have no attempt
	isCutOff atomic.Bool  // the user knows that the cluster does not respond
	printing sync.Mutex
}

// run serves the destination until ctx ends, or until the cluster refuses the listener for good.
func (l *listener) run(ctx context.Context) error {
	l.workers, ctx = errgroup.WithContext(ctx)
	l.workers.SetLimit(fsm.MaxSourceConcurrency + 1)
	finishing, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	context.AfterFunc(ctx, func() { time.AfterFunc(farewellTime, stop) })

	l.startWorker(ctx, finishing)
	return l.workers.Wait()
}

// startWorker starts a worker unless there are too many. The worker asks until ctx ends, and finishes its attempt until `finishing` ends.
func (l *listener) startWorker(ctx, finishing context.Context) {
	l.asking.Add(1)
	if !l.workers.TryGo(func() error { return l.work(ctx, finishing) }) {
		l.asking.Add(-1)
	}
}

func (l *listener) work(ctx, finishing context.Context) error {
	var unreported *types.ListenerResponse
	for {
		attempt, err := l.ask(ctx, unreported)
		if err == nil {
			unreported = nil
		}

		switch {
		case attempt != nil:
			if l.asking.Add(-1) == 0 {
				l.startWorker(ctx, finishing)
			}
			result := l.service.send(finishing, attempt)
			unreported = &result.response
			if err := l.print(result); err != nil {
				l.reportLast(finishing, unreported)
				return err
			}
			l.explain(ctx, result)
			l.asking.Add(1)
		case ctx.Err() != nil:
			l.reportLast(finishing, unreported)
			return nil
		case isFinal(err):
			return err
		case unreported == nil && l.leaveIfSpare():
			return nil
		case err != nil:
			l.reportCutOff(err)
			ctxtime.Sleep(ctx, reconnectAfter)
		}
	}
}

// reportLast returns a response, if there is one, without asking for another attempt.
func (l *listener) reportLast(ctx context.Context, response *types.ListenerResponse) {
	if response != nil {
		// If this request fails, the attempt times out, and the cluster retries it.
		_, _ = l.api.Listen(ctx, l.sourceID, l.destination, types.Listening{Response: response, Last: true})
	}
}

// ask returns a response to the cluster, and waits for the next attempt. The attempt is nil if there was none in time.
func (l *listener) ask(ctx context.Context, response *types.ListenerResponse) (*types.ListenerAttempt, error) {
	// After a failure, the first request does not wait, so that the user learns at once that the connection is back.
	wasCutOff := l.isCutOff.Load()
	next, err := l.api.Listen(ctx, l.sourceID, l.destination, types.Listening{Response: response, Last: wasCutOff})
	if l.recreate != nil && client.CodeOf(err) == cli.CodeNotFound {
		return nil, l.recreate(ctx)
	}
	if err != nil {
		return nil, err
	}
	if wasCutOff && l.isCutOff.Swap(false) {
		l.note("reconnected")
	}
	l.noteSharing(next.SharedWith)
	return next.Attempt, nil
}

// leaveIfSpare reports whether another worker asks, too. If so, the calling worker must end.
func (l *listener) leaveIfSpare() bool {
	for {
		n := l.asking.Load()
		if n <= 1 {
			return false
		}
		if l.asking.CompareAndSwap(n, n-1) {
			return true
		}
	}
}

// isFinal reports whether the cluster itself has refused a request for good. Whatever a proxy or a hotel's network responds may pass.
func isFinal(err error) bool {
	status := statusOf(err)
	isRefusal := status >= http.StatusBadRequest && status < http.StatusInternalServerError
	mayPass := status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	return isRefusal && !mayPass && client.CodeOf(err) != ""
}

func statusOf(err error) int {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Status
	}
	return 0
}

func (l *listener) reportCutOff(err error) {
	if !l.isCutOff.Swap(true) {
		l.note("retrying until the cluster responds: " + cli.OneLine(err.Error()))
	}
}

func (l *listener) note(text string) {
	l.printing.Lock()
	defer l.printing.Unlock()
	l.term.Note(text)
}

func (l *listener) print(r *attemptResult) error {
	l.printing.Lock()
	defer l.printing.Unlock()
	return l.term.Print(r, func() error { return l.term.Say("%s", r.line()) })
}
