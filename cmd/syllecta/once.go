package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/fsm"
)

// The exit codes of once. All others belong to the command.
const (
	exitTryAgain   = 75  // EX_TEMPFAIL of sysexits.h
	exitOnceFailed = 125 // as with timeout and env
	exitSignal     = 128 // and the number of the signal that ended the command, as in a shell
)

// maxSignal is the highest number of a signal on Linux.
const maxSignal = 64

// commandPatience is how long a command may outlive SIGTERM, and how long its children may keep its output open.
const commandPatience = 10 * time.Second

type onceFlags struct {
	adminFlags
	apiKeyFile, scope, key   string
	wait, lease, ttl         time.Duration
	keepFailures, atMostOnce bool
}

func newOnce(t *terminal) *cobra.Command {
	f := &onceFlags{adminFlags: adminFlags{t: t}}
	cmd := &cobra.Command{
		Use:   "once --scope SCOPE --key KEY [flags] -- COMMAND [ARGUMENT...]",
		Short: "Run a command once, on one of many machines",
		Long: `Runs a command unless it has been run with this scope and key, and saves its exit code and the last
200 KB of its output. Every later call prints that output and exits with that code.

If the command fails, the next call runs it again. If the machine dies, the next call runs it when
the lease has expired. If the lease is lost, the command gets SIGTERM, and SIGKILL 10 s later.
SYLLECTA_FENCE gives the command a number that rises with each lock.

Exit codes, beside those of the command:
  75   another call still holds the lock, or no leader responds: try again
  125  any other failure of syllecta once`,
		Example: `  syllecta once --scope deploy --key 2026-12-17 -- ./deploy.sh
  syllecta once --scope invoices --key "$(date +%Y-%m)" --ttl 1000h --at-most-once -- ./send.sh`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			code, err := f.once(cmd.Context(), args)
			if err != nil {
				return &failure{code: cmp.Or(code, exitOnceFailed), err: err}
			}
			if code != exitOK {
				return &failure{code: code, err: errors.New("the command has failed"), logged: true}
			}
			return nil
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return &failure{code: exitOnceFailed, err: suggestFlag(cmd, err)}
	})
	flags := cmd.Flags()
	flags.SetInterspersed(false) // flags after the command are the command's
	f.addServers(flags)
	flags.StringVar(&f.apiKeyFile, "api-key-file", "", "`file` with an API key [SYLLECTA_API_KEY with the key itself]")
	flags.StringVar(&f.scope, "scope", "", "`name` of a group of keys, such as deploy; required")
	flags.StringVar(&f.key, "key", "", "`name` of the work within the scope, such as a date; required")
	flags.DurationVar(&f.wait, "wait", client.DefaultWait, "how long to wait for another call that runs the command")
	flags.DurationVar(&f.lease, "lease", time.Minute, "how long the lock outlives a machine that dies: 1s to 24h")
	flags.DurationVar(&f.ttl, "ttl", 0, "how long the result is kept; then the command runs again (default: the cluster's, 24h)")
	flags.BoolVar(&f.keepFailures, "keep-failures", false, "save a failure, too, so that the command does not run again")
	flags.BoolVar(&f.atMostOnce, "at-most-once", false, "refuse to run if an earlier call was cut off; all calls need this flag")
	return cmd
}

func (f *onceFlags) check(command []string) error {
	switch {
	case f.scope == "" || f.key == "":
		return errors.New("--scope and --key are required: together they name the work")
	case len(command) == 0:
		return errors.New("the command is missing: write it after --")
	case f.lease.Milliseconds() < fsm.MinLeaseMs || f.lease.Milliseconds() > fsm.MaxLeaseMs:
		return fmt.Errorf("--lease: %s is not allowed; it must be 1s to 24h", f.lease)
	case f.wait < 0 || f.ttl < 0:
		return errors.New("--wait and --ttl must not be negative")
	}
	return nil
}

// client returns one that waits for servers to come back, unlike those of the other verbs: a result must not get lost.
func (f *onceFlags) client() (_ *client.Client, err error) {
	key := f.t.env("SYLLECTA_API_KEY")
	if f.apiKeyFile != "" {
		if key, err = readSecret("API key", f.apiKeyFile); err != nil {
			return nil, err
		}
	}
	return client.New(client.WithAPIKey(key), client.WithServers(f.addresses()...), client.WithCAFile(f.caFile))
}

// once returns the exit code. It is client.Once with two differences: a saved failure has output, and a result shrinks to fit.
func (f *onceFlags) once(ctx context.Context, command []string) (int, error) {
	if err := f.check(command); err != nil {
		return 0, err
	}
	c, err := f.client()
	if err != nil {
		return 0, err
	}
	options := []client.ClaimOption{client.Wait(f.wait), client.Lease(f.lease), client.TTL(f.ttl)}
	if f.atMostOnce {
		options = append(options, client.AtMostOnce())
	}
	switch claim, err := c.Claim(ctx, f.scope, f.key, options...); {
	case errors.Is(err, client.ErrUnavailable):
		return exitTryAgain, fmt.Errorf("the command was not run: %w", err)
	case errors.Is(err, client.ErrOutcomeUnknown):
		return 0, fmt.Errorf("the command was not run: %w with: syllecta record complete %[2]s, or: syllecta record delete %[2]s",
			err, shellWord(f.scope)+" "+shellWord(f.key))
	case err != nil:
		return 0, fmt.Errorf("the command was not run: %w", err)
	case claim.Record != nil:
		return replayRun(f.t, claim.Record)
	case claim.Lock == nil:
		return exitTryAgain, fmt.Errorf("another call still holds the lock after %s; try again, or raise --wait", f.wait)
	default:
		return f.hold(ctx, claim.Lock, command)
	}
}

// hold runs the command, and tells the cluster what came of it.
func (f *onceFlags) hold(ctx context.Context, lock *client.Lock, command []string) (int, error) {
	if !signal.Ignored(syscall.SIGHUP) { // or a closed session would end the renewals, and leave a script's children at work
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	working, stop := lock.KeepAlive(ctx)
	defer stop()
	// A reader that leaves, such as head, must not end this process between the work and its result.
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	defer signal.Stop(brokenPipe)

	var output outputTail
	cmd := exec.CommandContext(working, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "SYLLECTA_FENCE="+strconv.FormatUint(lock.Fence(), 10))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = f.t.in, &outputStream{&output, f.t.out, false}, &outputStream{&output, f.t.err, true}
	ctx = context.WithoutCancel(ctx)
	if err := runStoppable(cmd, commandPatience); cmd.ProcessState == nil {
		return 0, errors.Join(fmt.Errorf("the command was not run: %w", err), lock.Release(ctx))
	}
	code := cmd.ProcessState.ExitCode()
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		code = exitSignal + int(status.Signal())
	}

	killed := code > exitSignal && code <= exitSignal+maxSignal
	switch stopped := context.Cause(working); {
	case code == exitOK, f.keepFailures && stopped == nil:
		if err := output.save(ctx, lock, code); err != nil {
			return 0, fmt.Errorf("the command has exited with %d, but its result may not be saved: %w", code, err)
		}
	case errors.Is(stopped, client.ErrLockLost):
		return 0, fmt.Errorf("the command was stopped: %w", stopped)
	case (stopped != nil || killed) && f.atMostOnce: // it was cut off halfway, so the lock must lapse
	default:
		if err := lock.Release(ctx); err != nil {
			return code, fmt.Errorf("cannot release the lock: %w", err)
		}
	}
	return code, nil
}

// runStoppable runs a command, which gets SIGTERM when its context ends. Without a terminal it has its own process group, so that the
// children of a script get the signal, too. With one it stays in ours, or it could not ask for a password.
func runStoppable(cmd *exec.Cmd, patience time.Duration) error {
	// The pipes are ours, because exec closes its own after WaitDelay with all that a slow reader has left in them.
	var copying sync.WaitGroup
	defer copying.Wait()
	for _, stream := range []*io.Writer{&cmd.Stdout, &cmd.Stderr} {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		to := *stream
		*stream = w
		copying.Go(func() { copyOutput(to, r) })
		defer func() {
			w.Close()
			_ = r.SetReadDeadline(time.Now().Add(patience)) // fails if all is copied
		}()
	}
	cmd.WaitDelay = patience
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	var killGroup *time.Timer
	cmd.Cancel = func() error {
		group := -cmd.Process.Pid
		_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // orphans become our children, for which we can wait
		killGroup = time.AfterFunc(patience, func() { _ = syscall.Kill(group, syscall.SIGKILL) })
		return syscall.Kill(group, syscall.SIGTERM)
	}
	if tty, err := os.Open("/dev/tty"); err == nil {
		tty.Close()
		cmd.SysProcAttr.Setpgid = false
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	}
	err := cmd.Run()
	if killGroup != nil { // a shell ends before its children, which must not work beside the next holder
		defer killGroup.Stop()
		for waited := error(nil); waited == nil || waited == syscall.EINTR; {
			_, waited = syscall.Wait4(-cmd.Process.Pid, nil, 0, nil)
		}
	}
	return err
}

// copyOutput copies a pipe to its end. After the pipe's deadline it copies only what is in it by then.
func copyOutput(to io.Writer, pipe *os.File) {
	defer pipe.Close()
	if _, err := io.Copy(to, pipe); errors.Is(err, os.ErrDeadlineExceeded) {
		_ = pipe.SetReadDeadline(time.Time{})
		left, _ := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ)
		_, _ = io.CopyN(to, pipe, int64(left))
	}
}
