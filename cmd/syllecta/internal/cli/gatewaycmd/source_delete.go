package gatewaycmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

func newSourceDelete(f *cli.TenantFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete SOURCE",
		Short: "Delete a source that has no events left to deliver",
		Long: `Delete a source. The source must have no queued events, held events or dead letters. You can still
view its past events afterward, but their payloads are lost.

If the source keeps unmatched events for a replay, they can then never be delivered. In that case,
the command asks for confirmation unless you pass --yes.

The cluster rejects webhooks for a deleted source, so turn them off at the provider first. To pause
deliveries instead, use "syllecta source disable".`,
		Example: `  syllecta source delete stripe --tenant shop
  syllecta source delete src_2Qx… --tenant shop --yes --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeSources(f)),
	}
	yes := cmd.Flags().Bool("yes", false, "skip the confirmation prompt")
	cmd.RunE = asSource(f, func(ctx context.Context, c *client.Client, id string, args []string) error {
		if !*yes {
			source, err := c.Source(ctx, id, types.SourceQuery{})
			if err != nil {
				return f.WithHint(err)
			}
			if err := confirmUnmatched(ctx, f.Term, source, args[0]); err != nil {
				return err
			}
		}
		done, err := c.DeleteSource(ctx, id)
		return f.Print(done, err, func() error { return f.Term.Say("source %s was deleted", args[0]) })
	})
	return cmd
}

// confirmUnmatched asks for confirmation if deleting a source would destroy unmatched events. named is the user's name for the
// source.
func confirmUnmatched(ctx context.Context, t *cli.Terminal, source *types.Source, named string) error {
	n := source.Intake.AwaitingReplay
	if n == 0 {
		return nil
	}
	// The cluster would reject the deletion, so a question is pointless. But the request must not be sent without one, because
	// the last event may be delivered in the meantime. The counts lack the events that a plan holds, so those fail only afterward.
	if source.Queued()+source.Failed() > 0 {
		return cli.Fail(cli.ExitConflict,
			errors.New("the source has queued, held or failed events; deliver or ignore them first; nothing was deleted"))
	}

	lost := "the " + words.Form(n, "payload", "payloads") + " of " + words.Count(n, "unmatched event", "unmatched events") +
		", which reached no destination"
	return t.Confirm(ctx, cli.Question{
		Stakes:    "deleting " + named + " would destroy " + lost,
		Prompt:    cli.Printable("Deleting " + named + " will destroy " + lost + ". This cannot be undone."),
		Unchanged: "nothing was deleted",
	})
}
