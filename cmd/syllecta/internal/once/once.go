// Package once runs a command under the lock of a record, and saves its exit code and output. `syllecta once` is its command line.
//
// Three processes take part. The holder is the calling process: it claims the lock, renews the lease and saves the result. The
// supervisor is a second process of the same program: it starts the command, passes the output on, and stops the command before
// the lease expires, even if the holder is killed or frozen. The third process is the command.
//
// A program that imports this package becomes the supervisor during its initialisation, if its argv[0] is "once-supervisor".
// [Call.Run] affects the whole calling process. It catches signals, and on Linux it makes the process adopt those of its
// descendants whose parents have ended.
package once

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/fsm"
)

// The exit codes that `syllecta once` produces itself. Any other code comes from the command that it runs.
const (
	exitOK       = 0
	exitFailure  = 1   // for a saved failure that has no exit code
	exitTryAgain = 75  // EX_TEMPFAIL of sysexits.h
	ExitFailed   = 125 // `syllecta once` itself has failed; the tools timeout and env use the same code
	exitSignal   = 128 // is added to the number of the signal that ended the command, as in a shell
)

// maxSignal is the highest number of a signal on Linux.
const maxSignal = 64

// exitNothingHappened is the exit code with which the shell command given in --reconcile reports that the work was not done.
// Shells, signals and common tools do not use this code for a failure.
const exitNothingHappened = 119

// ownersVariable is the environment variable that tells a command under which locks it runs. It lists the owner of each
// lock, which is the name of the claim that got the lock. A nested `syllecta once` uses the list to detect that it would
// wait for its own parent.
const ownersVariable = "SYLLECTA_OWNERS"

// maxClaims bounds how often a call claims again because it has lost the lock before the command could start.
const maxClaims = 8

// These constants limit how long a call waits before it exits, while the client tries in the background to free the key.
const (
	flushTime = 15 * time.Second
	// protectedFlushTime applies with --at-most-once or --reconcile. It is longer, because a later call does not simply take
	// over such a lock when it lapses. If the lock is not freed, it can block the key for --ttl, or else for 30 days.
	protectedFlushTime = time.Minute
	// signalledFlushTime applies once the call's context has ended.
	signalledFlushTime = time.Second
)

// Call is one call of `syllecta once`. The fields from Scope to ReleaseExitCodes are the flags of that command.
type Call struct {
	Scope, Key               string
	Reconcile                string // a shell command; "" for none
	Wait, Lease, TTL         time.Duration
	KeepFailures, AtMostOnce bool
	ReleaseExitCodes         []int // nil if the flag is not given

	// Remedy lists the commands that an error suggests if the outcome of an earlier call is unknown.
	Remedy         string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Check returns an error if the flags are invalid or the command is missing.
func (call *Call) Check(command []string) error {
	switch {
	case call.Scope == "" || call.Key == "":
		return errors.New("--scope and --key are required; together they identify the work")
	case len(command) == 0:
		return errors.New("the command is missing; specify it after --")
	case call.Lease.Milliseconds() < fsm.MinLeaseMs || call.Lease.Milliseconds() > fsm.MaxLeaseMs:
		return fmt.Errorf("--lease: invalid value %s; it must be from 1s to 24h", call.Lease)
	case call.Wait < 0 || call.TTL < 0:
		return errors.New("--wait and --ttl must not be negative")
	case call.ReleaseExitCodes != nil && !call.isProtected():
		return errors.New("--release-exit-codes requires --reconcile or --at-most-once; without them, every failure releases the key")
	case len(call.ReleaseExitCodes) > 0 && call.KeepFailures:
		return errors.New("--release-exit-codes must be empty with --keep-failures, which saves every failure")
	}
	return nil
}

// isProtected reports whether the command must not simply run again after a crash.
func (call *Call) isProtected() bool { return call.AtMostOnce || call.Reconcile != "" }

// Run runs the command unless an earlier call has saved a result, and returns the exit code. If Run returns an error together
// with the code 0, the caller should exit with ExitFailed.
//
// Run works like client.Once, with two differences: a saved failure includes the output, and a result that is too large is
// shortened until it fits.
func (call *Call) Run(ctx context.Context, c *client.Client, command []string) (int, error) {
	owners := strings.Fields(os.Getenv(ownersVariable))
	if call.heldBy(ctx, c, owners) {
		return 0, errors.New("the command was not run: this call is nested in the command that holds the lock, so it would wait for " +
			"itself; use a different key")
	}

	for claims := 1; ; claims++ {
		code, err := call.claimAndHold(ctx, c, owners, command)
		if errors.Is(err, errLostBeforeStart) && claims < maxClaims {
			continue
		}
		if !errors.Is(err, errUnsaved) { // After errUnsaved, holder.save has already waited for the client.
			call.flush(ctx, c)
		}
		return code, err
	}
}

// flush gives the client time to free a key whose claim or release got no response.
func (call *Call) flush(ctx context.Context, c *client.Client) {
	// Waiting for longer than one lease is useless, because the lock has lapsed by then, and the next call can take it over.
	limit := min(call.Lease, flushTime)
	if call.isProtected() {
		limit = protectedFlushTime
	}

	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(signalledFlushTime, cancel) })
	defer stop()
	if c.Flush(flushing) != nil && ctx.Err() == nil {
		fmt.Fprintln(call.Stderr, "syllecta: the key may still be locked, because the cluster did not respond")
	}
}

func (call *Call) claimAndHold(ctx context.Context, c *client.Client, owners, command []string) (int, error) {
	began := time.Now()
	claim, err := call.claim(ctx, c)
	switch {
	case errors.Is(err, client.ErrUnavailable):
		return exitTryAgain, fmt.Errorf("the command was not run: %w", err)
	case errors.Is(err, client.ErrOutcomeUnknown):
		return 0, fmt.Errorf("the command was not run: %w: an earlier caller started the work but saved no result; find out "+
			"what happened, then complete or delete the record with: %s", client.ErrOutcomeUnknown, call.Remedy)
	case err != nil:
		return 0, fmt.Errorf("the command was not run: %w", err)
	case claim.Record != nil:
		return call.replayRun(claim.Record)
	case claim.Lock == nil:
		return exitTryAgain, fmt.Errorf("another call still holds the lock after %s; try again, or raise --wait", call.Wait)
	default:
		h := &holder{Call: call, client: c, lock: claim.Lock, owners: append(owners, claim.Lock.Owner())}
		return h.hold(ctx, began, command)
	}
}

func (call *Call) claim(ctx context.Context, c *client.Client) (client.Claim, error) {
	options := []client.ClaimOption{client.Wait(call.Wait), client.Lease(call.Lease), client.TTL(call.TTL)}
	if call.AtMostOnce {
		options = append(options, client.AtMostOnce())
	}
	if call.Reconcile != "" {
		// The option Reconcile tells the client that this call checks whether an earlier holder has done the work. The
		// option needs a function, but Client.Claim never calls it. The holder runs the command of --reconcile itself.
		unused := func(context.Context, *client.Lock) (any, bool, error) { return nil, false, errors.ErrUnsupported }
		options = append(options, client.Reconcile(unused))
	}
	return c.Claim(ctx, call.Scope, call.Key, options...)
}

// heldBy reports whether one of the owners holds the lock. If the record cannot be read, it returns false, and leaves it to
// the claim to report the error.
func (call *Call) heldBy(ctx context.Context, c *client.Client, owners []string) bool {
	if len(owners) == 0 {
		return false
	}
	found, err := c.Record(ctx, types.RecordQuery{Scope: call.Scope, Key: call.Key})
	return err == nil && found.State == "locked" && slices.Contains(owners, found.Owner)
}
