package recordcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/once"
)

type onceFlags struct {
	*cli.AdminFlags
	apiKeyFile string
	call       once.Call

	releaseExitCodes []string
}

func newOnce(t *cli.Terminal) *cobra.Command {
	f := &onceFlags{AdminFlags: cli.NewAdminFlags(t)}
	cmd := &cobra.Command{
		Use:   "once --scope SCOPE --key KEY [flags] -- COMMAND [ARGUMENT...]",
		Short: "Run a command once, on one of many machines",
		Long: `Runs a command unless it has been run with this scope and key, and saves its exit code and the last
200 KB of its output. Every later call prints that output and exits with that code.

If the command fails, or its output cannot be written, the next call runs it again. If the machine
dies, the next call runs it when the lease has expired. SYLLECTA_FENCE gives the command a fencing
token: a number that rises with each lock.

Before the key is free, all processes of the command get SIGTERM, and SIGKILL after 10 s or before
the lease expires. Those that a successful command leaves running live on. Outside Linux the signals
reach only the command's process group, and at a terminal only the command itself.

With --reconcile or --at-most-once, a failure frees the key only if --release-exit-codes names its
exit code. Every other failure counts as a crash. Without that list, every exit code but those of
signals counts as harmless, and once warns.

After a crash, the next call first runs the shell command of --reconcile, which finds out what
happened, and exits with:
  0    the work is done: the output of --reconcile is saved, and the command does not run
  119  nothing happened, for certain: the command runs
With any other code the outcome stays unknown, and the command does not run.
SYLLECTA_EARLIER_ATTEMPT_AT tells --reconcile when the earlier attempt began, if the cluster knows.

Exit codes, beside those of the command:
  75   another call still holds the lock, or no leader responds: try again
  125  any other failure of syllecta once`,
		Example: `  syllecta once --scope deploy --key 2026-12-17 -- ./deploy.sh
  syllecta once --scope invoices --key "$(date +%G-W%V)" --ttl 8d --at-most-once --release-exit-codes= -- ./send.sh
  syllecta once --scope pay-rent --key 2026-12 --reconcile ./ask-bank.sh --release-exit-codes= -- ./pay.sh`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			// Refuse an empty --reconcile. The shell would exit with 0 for the empty command, and exit code 0 from
			// --reconcile means that the work is done.
			if cmd.Flags().Changed("reconcile") && strings.TrimSpace(f.call.Reconcile) == "" {
				return cli.Fail(once.ExitFailed, errors.New("--reconcile is empty: give it a command"))
			}
			if cmd.Flags().Changed("release-exit-codes") {
				if err := f.parseReleaseExitCodes(); err != nil {
					return cli.Fail(once.ExitFailed, err)
				}
			}
			code, err := f.once(cmd.Context(), args)
			if err != nil {
				return cli.Fail(cmp.Or(code, once.ExitFailed), err)
			}
			if code != cli.ExitOK {
				return cli.FailSilently(code, errors.New("the command has failed"))
			}
			return nil
		},
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return cli.Fail(once.ExitFailed, cli.SuggestFlag(cmd, err))
	})
	flags := cmd.Flags()
	flags.SetInterspersed(false) // flags after COMMAND are passed on to COMMAND
	f.AddServers(flags)
	flags.StringVar(&f.apiKeyFile, "api-key-file", "", "`file` with an API key [SYLLECTA_API_KEY with the key itself]")
	flags.StringVar(&f.call.Scope, "scope", "", "`name` of a group of keys, such as deploy; required")
	flags.StringVar(&f.call.Key, "key", "", "`name` of the work within the scope, such as a date; required")
	flags.DurationVar(&f.call.Wait, "wait", client.DefaultWait, "how long to wait for another call that runs the command")
	flags.DurationVar(&f.call.Lease, "lease", time.Minute, "how long the lock outlives a machine that dies: 1s to 24h")
	flags.DurationVar(&f.call.TTL, "ttl", 0, "how long the result is kept; then the command runs again (default: the cluster's, 24h)")
	flags.BoolVar(&f.call.KeepFailures, "keep-failures", false, "save a failure, too, so that the command does not run again")
	flags.BoolVar(&f.call.AtMostOnce, "at-most-once", false, "refuse to run if an earlier call was cut off; all calls need this flag")
	flags.StringVar(&f.call.Reconcile, "reconcile", "",
		"shell `command` that finds out whether an earlier call did the work; all calls need this flag")
	flags.StringSliceVar(&f.releaseExitCodes, "release-exit-codes", nil,
		"exit `codes` or ranges that prove that the command did nothing, such as 6,64-78; may be empty")
	return cmd
}

// parseReleaseExitCodes sets f.call.ReleaseExitCodes. An empty flag gives an empty list rather than nil, because with nil
// the call guesses which exit codes are harmless.
func (f *onceFlags) parseReleaseExitCodes() error {
	f.call.ReleaseExitCodes = []int{}
	for _, value := range f.releaseExitCodes {
		codes, ok := parseRange(value, func(code int) bool { return code >= 1 && code <= 255 })
		if !ok {
			return fmt.Errorf("--release-exit-codes: %q is not allowed; name codes or ranges from 1 to 255, such as 6,64-78", value)
		}
		f.call.ReleaseExitCodes = append(f.call.ReleaseExitCodes, codes...)
	}
	return nil
}

// once runs the command under its lock, and returns the exit code for this process.
func (f *onceFlags) once(ctx context.Context, command []string) (int, error) {
	call := f.call
	if err := call.Check(command); err != nil {
		return 0, err
	}
	c, err := f.PatientClient(f.apiKeyFile)
	if err != nil {
		return 0, err
	}
	call.Stdin = f.Term.In
	call.Stdout = f.Term.Out
	call.Stderr = f.Term.Err
	call.QuotedRecord = cli.ShellWord(call.Scope) + " " + cli.ShellWord(call.Key)
	return call.Run(ctx, c, command)
}
