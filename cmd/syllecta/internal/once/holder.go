package once

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/syllecta/syllecta/api/client"
)

var (
	// errLostBeforeStart makes the call claim again.
	errLostBeforeStart = errors.New("the lock was lost before the command could start")
	errUnsaved         = errors.New("its result may not be saved")
)

// holder is a call of once that has the lock.
type holder struct {
	*Call
	client  *client.Client
	lock    *client.Lock
	owners  []string
	signals chan os.Signal
	since   atomic.Pointer[time.Time] // the lease began no earlier
	renewed chan struct{}
}

// hold runs the command, and tells the cluster what came of it. The claim began at the given time.
func (h *holder) hold(ctx context.Context, began time.Time, command []string) (int, error) {
	h.signals, h.renewed = make(chan os.Signal, len(forwardedSignals())), make(chan struct{}, 1)
	signal.Notify(h.signals, forwardedSignals()...)
	defer signal.Stop(h.signals)
	h.since.Store(&began)
	if time.Since(began) > h.Lease/3 {
		if err := h.renew(ctx); err != nil {
			return h.notBegun(ctx, err)
		}
	}
	renewals, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go h.keepAlive(renewals)

	if h.Reconcile != "" && h.lock.Takeover() {
		if settled, code, err := h.settle(ctx); settled {
			return code, err
		}
	}
	return h.work(ctx, command)
}

// keepAlive is Lock.KeepAlive, but knows when the lease ends: the supervisor must stop the command by then, even without us.
func (h *holder) keepAlive(ctx context.Context) {
	for pause := time.Duration(0); ; pause = min(h.Lease/20, time.Second) {
		select {
		case <-ctx.Done():
			return
		case <-h.lock.Lost():
			return
		case <-time.After(max(pause, h.Lease/3-time.Since(*h.since.Load()))):
			_ = h.renew(ctx) // the lock is lost if all fail
		}
	}
}

func (h *holder) renew(ctx context.Context) error {
	sent := time.Now()
	if err := h.lock.Renew(ctx); err != nil {
		return err
	}
	h.since.Store(&sent)
	select {
	case h.renewed <- struct{}{}:
	default:
	}
	return nil
}

func (h *holder) leaseOrder() order {
	end := onThisClock(h.since.Load().Add(h.Lease))
	return order{BeginBy: end.Add(-h.Lease / 4), StopAt: end.Add(-h.Lease / 20), KillAt: end.Add(-h.Lease / 50)}
}

func (h *holder) lost() bool {
	select {
	case <-h.lock.Lost():
		return true
	default:
		return false
	}
}

// confirm returns nil if enough of the lease is left to start a command.
func (h *holder) confirm(ctx context.Context) error {
	if time.Since(*h.since.Load()) > h.Lease/2 { // the supervisor would not learn of a renewal by Confirm
		if err := h.renew(ctx); err != nil {
			return err
		}
	}
	return h.lock.Confirm(ctx)
}

// run runs a command under a supervisor. Unless the report is to be saved, all of its processes have ended when run returns.
func (h *holder) run(ctx context.Context, cmd *exec.Cmd, saves func(report) bool) (_ report, saving bool, _ error) {
	if err := cmp.Or(context.Cause(ctx), h.confirm(ctx)); err != nil {
		return report{NotRun: err.Error(), TooLate: errors.Is(err, client.ErrLockLost)}, false, nil
	}
	cmd.Env = append(append(os.Environ(), cmd.Env...), "SYLLECTA_FENCE="+strconv.FormatUint(h.lock.Fence(), 10),
		ownersVariable+"="+strings.Join(h.owners, " "))
	p, err := startSupervisor(cmd)
	if err != nil {
		return report{NotRun: err.Error()}, false, nil
	}
	p.send(h.leaseOrder())
	done := make(chan struct{})
	defer func() { done <- struct{}{} }()
	go func() {
		for lost := h.lock.Lost(); ; {
			select {
			case <-done:
				return
			case <-h.renewed:
				p.send(h.leaseOrder())
			case sig := <-h.signals:
				p.send(order{Signal: sig.(syscall.Signal)})
			case <-lost:
				lost = nil
				p.send(order{Signal: syscall.SIGTERM})
			}
		}
	}()
	r, err := p.awaitReport()
	saving = err == nil && r.NotRun == "" && saves(r)
	p.end(saving && !r.Stopped)
	return r, saving, err
}

// settle runs the command of --reconcile. The call is settled unless nothing has happened.
func (h *holder) settle(ctx context.Context) (settled bool, code int, err error) {
	// It gets no input, which is the command's. Its output is printed only when it has become the result.
	cmd := &exec.Cmd{Args: []string{"sh", "-c", h.Reconcile}, Stderr: h.Stderr, Env: []string{"SYLLECTA_EARLIER_ATTEMPT_AT="}}
	if at := h.lock.EarlierAttemptAt(); !at.IsZero() {
		cmd.Env[0] += at.UTC().Format(time.RFC3339)
	}
	r, saving, err := h.run(ctx, cmd, func(r report) bool { return r.ExitCode == exitOK && !r.Stopped && ctx.Err() == nil })
	switch {
	case saving:
		if err := h.save(ctx, &r.Output, exitOK); err != nil {
			return true, 0, fmt.Errorf("--reconcile has found the work done, but %w: %w", errUnsaved, err)
		}
		parts := slices.DeleteFunc(r.Output.Parts, func(p outputPart) bool { return p.Stderr })
		code, err = h.printRun(savedRun{OmittedBytes: r.Output.Omitted, Output: parts})
		return true, code, err
	case err != nil:
	case r.TooLate:
		code, err = h.notBegun(ctx, client.ErrLockLost)
		return true, code, err
	case r.NotRun != "":
		err = errors.New(r.NotRun)
	case r.Stopped || ctx.Err() != nil:
		err = errors.New("it was stopped")
	case r.ExitCode == exitNothingHappened:
		if err := h.lock.BeginAttempt(ctx); err != nil {
			code, err = h.notBegun(ctx, err)
			return true, code, err
		}
		return false, 0, nil
	default:
		err = fmt.Errorf("it has exited with %d, which is neither 0 (done) nor %d (nothing happened)", r.ExitCode, exitNothingHappened)
	}
	return true, 0, errors.Join(fmt.Errorf("the command was not run, and the doubt stays: --reconcile: %w", err), h.abandon(ctx))
}

func (h *holder) work(ctx context.Context, command []string) (int, error) {
	interrupted := func(r report) bool { return r.Stopped || ctx.Err() != nil }
	cmd := &exec.Cmd{Args: command, Stdin: h.Stdin, Stdout: h.Stdout, Stderr: h.Stderr}
	r, saving, err := h.run(ctx, cmd, func(r report) bool {
		return r.ExitCode == exitOK && r.WriteError == "" || h.KeepFailures && !interrupted(r) && !(h.Reconcile != "" && r.cutOff())
	})
	if err != nil { // as after a crash, the lock lapses
		return 0, fmt.Errorf("the command was stopped: %w", err)
	} else if r.TooLate {
		return h.notBegun(ctx, client.ErrLockLost)
	} else if r.NotRun != "" {
		return 0, h.notRun(ctx, errors.New(r.NotRun))
	}
	code, err := r.outcome()
	switch {
	case saving:
		if err := h.save(ctx, &r.Output, code); err != nil {
			return 0, fmt.Errorf("the command has exited with %d, but %w: %w", code, errUnsaved, err)
		}
	case r.LeaseEnded || h.lost():
		return 0, fmt.Errorf("the command was stopped: %w", client.ErrLockLost)
	default:
		err = errors.Join(err, h.fail(ctx, r, interrupted(r)))
	}
	return code, err
}

// fail ends the lock after a run that is not saved.
func (h *holder) fail(ctx context.Context, r report, interrupted bool) error {
	choseItsCode := !interrupted && r.WriteError == ""
	switch {
	case !h.isProtected():
		return h.release(ctx)
	case choseItsCode && slices.Contains(h.ReleaseExitCodes, r.ExitCode):
		return h.release(ctx)
	case h.ReleaseExitCodes == nil && !interrupted && !r.cutOff():
		return h.guessHarmless(ctx, r.ExitCode)
	default:
		h.leaveAsAfterCrash(ctx)
		return nil
	}
}

// guessHarmless is what calls without --release-exit-codes rely on.
func (h *holder) guessHarmless(ctx context.Context, exitCode int) error {
	fmt.Fprintf(h.Stderr, "syllecta: the exit code %d has freed a protected key, so the work may take effect twice; name the codes "+
		"that prove that nothing happened with --release-exit-codes, or none with --release-exit-codes=\n", exitCode)
	if h.Reconcile != "" {
		return h.abandon(ctx)
	}
	return h.release(ctx)
}

// leaveAsAfterCrash lets the lock lapse. A request of the command may still arrive, so --reconcile must wait for a whole lease.
func (h *holder) leaveAsAfterCrash(ctx context.Context) {
	if h.Reconcile == "" {
		return
	}
	renewing, cancel := context.WithTimeout(context.WithoutCancel(ctx), signalledFlushTime)
	defer cancel()
	_ = h.renew(renewing) // if that fails, the lock keeps what is left of its lease
}

// save tries for a lease more if the cluster gives no verdict. A signal ends that wait.
func (h *holder) save(ctx context.Context, output *outputTail, exitCode int) error {
	ctx = context.WithoutCancel(ctx)
	err := output.save(ctx, h.lock, exitCode)
	if err == nil || errors.Is(err, client.ErrLockLost) {
		return err
	}
	waiting, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	waiting, cancel := context.WithTimeout(waiting, h.Lease)
	defer cancel()
	if h.client.Flush(waiting) != nil {
		return err
	}
	return output.save(ctx, h.lock, exitCode) // learns the verdict, which may be that the output must shrink
}

// cutOff reports whether the command has failed by no decision of its own, so that the work may be done.
func (r report) cutOff() bool {
	return r.WriteError != "" || r.ExitCode > exitSignal && r.ExitCode <= exitSignal+maxSignal
}

// outcome returns the exit code of once, and a write error that this code does not explain.
func (r report) outcome() (int, error) {
	if r.WriteError == "" || r.ExitCode != exitOK && (r.ReaderLeft || r.Stopped) {
		return r.ExitCode, nil
	}
	code := r.ExitCode
	if code == exitSignal+int(syscall.SIGPIPE) { // from the supervisor's pipe
		code = exitOK
	}
	return cmp.Or(code, ExitFailed), errors.New("cannot write the output of the command: " + r.WriteError)
}

// notBegun is notRun for a lease that could not be confirmed.
func (h *holder) notBegun(ctx context.Context, cause error) (int, error) {
	if errors.Is(cause, client.ErrLockLost) {
		cause = errLostBeforeStart
	}
	return exitTryAgain, h.notRun(ctx, cause)
}

// notRun gives the lock up before any work. A doubt that came with the lock stays.
func (h *holder) notRun(ctx context.Context, cause error) error {
	giveUp := h.release
	if h.lock.Takeover() && (h.Reconcile != "" || !h.AtMostOnce) { // --at-most-once alone never takes over, whatever an old server says
		giveUp = h.abandon
	}
	err := giveUp(ctx)
	if errors.Is(err, client.ErrLockLost) { // perhaps to a repetition of its own claim, which GiveBack withdraws
		h.lock.GiveBack(ctx)
	}
	return errors.Join(fmt.Errorf("the command was not run: %w", cause), err)
}

func (h *holder) release(ctx context.Context) error {
	if err := h.lock.Release(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("cannot release the lock: %w", err)
	}
	return nil
}

func (h *holder) abandon(ctx context.Context) error {
	if err := h.lock.Abandon(ctx); err != nil {
		return fmt.Errorf("cannot shorten the lease: %w", err)
	}
	return nil
}
