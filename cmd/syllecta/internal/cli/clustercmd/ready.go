package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// readyEvery is the time between two requests to a node that is not ready.
const readyEvery = 200 * time.Millisecond

func newReady(t *cli.Terminal) *cobra.Command {
	f := cli.NewAdminFlags(t)
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "ready",
		Short: "Check whether a node is ready, or wait until it is",
		Long: `Check whether a node is ready, and print the reason if it is not. No token is required. If you
specify several nodes with --server, all of them must be ready.

The command exits with 0 (ready) or 1 (not ready), so you can use it as a container health check.`,
		Example: `  syllecta ready
  syllecta ready --wait 30s --server https://10.0.0.11:4000 --ca-file tls/ca.pem`,
	}
	f.AddServers(cmd.Flags())
	cmd.Flags().DurationVar(&wait, "wait", 0, "maximum `time` to wait, such as 30s; by default, the command checks once")
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, _ []string) error {
		if wait < 0 {
			return cli.UsageErrorf("--wait: %s is negative; use a duration such as 30s", wait)
		}
		return awaitReady(f, cmd.Context(), wait)
	})
	return cmd
}

// awaitReady polls until all servers are ready, or until the duration `wait` has passed. It prints the reason for waiting
// whenever that reason changes. If `wait` is 0, it asks only once.
func awaitReady(f *cli.AdminFlags, ctx context.Context, wait time.Duration) error {
	if wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, wait, fmt.Errorf("gave up after %s", wait))
		defer cancel()
	}
	var last error
	for {
		probes, err := probeAll(f, ctx, f.Addresses(), "")
		if err != nil {
			return err
		}
		switch why := whyNotReady(probes); {
		case why == nil:
			return f.Term.PrintText("ready\n")
		case wait == 0, ctx.Err() != nil && last == nil:
			return cli.Fail(cli.ExitFailure, why)
		case ctx.Err() != nil:
			// The last request was cut off, so the error of the previous one is more useful.
			return cli.Fail(cli.ExitFailure, fmt.Errorf("%w: %w", context.Cause(ctx), last))
		case last == nil || why.Error() != last.Error():
			last = why
			fmt.Fprint(f.Term.Err, cli.ErrorLine(fmt.Errorf("waiting: %w", why)))
		}
		ctxtime.Sleep(ctx, readyEvery)
	}
}

func whyNotReady(probes []probe) (why error) {
	for _, p := range probes {
		if p.readyErr != nil {
			why = errors.Join(why, fmt.Errorf("%s is not ready: %w", p.url, p.readyErr))
		}
	}
	return why
}
