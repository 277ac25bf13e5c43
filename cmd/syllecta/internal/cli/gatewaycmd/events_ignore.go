package gatewaycmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

// ignorableStatuses are the statuses of events that can be ignored.
var ignorableStatuses = []string{"delivery_failed", "queued", "held"}

func newEventsIgnore(f *cli.TenantFlags) *cobra.Command {
	r := &changeFlags{bulkFlags: bulkFlags{TenantFlags: f}, done: "ignored", statuses: ignorableStatuses, send: ignorePage}
	r.report = r.printIgnored
	cmd := &cobra.Command{
		Use:   "ignore [EVENT]",
		Short: "Stop delivering one or more events",
		Long: `Stop delivering events that are queued, held or failed.

Specify one event by ID, or select several with the filter flags. To select all events, use
"--type '*'". Before it ignores several events, the command asks for confirmation unless you pass
--yes.

You can still replay an ignored event while its payload is stored. The payload is kept for as long
as a dead letter's: 30 days, unless the plan sets a different period.`,
		Example: `  syllecta events ignore evt_0000000000001c9n6bq1v3k2fg --tenant shop
  syllecta events ignore --tenant shop --provider stripe --destination retired --dry-run

  # To ignore events without confirmation:
  syllecta events ignore --api-key-file key --status delivery_failed --to 2026-11-01 --yes --json`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeEvents(f)),
	}
	r.addTo(cmd, 0, "maximum `number` of events to ignore (default all)")
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		if err := r.check(cmd, args, filterFlags); err != nil {
			return err
		}
		r.all = !cmd.Flags().Changed("limit")
		if len(args) == 0 {
			return r.changeMany(ctx, c, types.EventReplay{})
		}
		done, err := c.IgnoreEvent(ctx, args[0])
		return f.Print(done, err, func() error {
			return f.Term.Say("%s was ignored; you can replay it until its payload is deleted, "+
				"which is in 30 days unless the plan sets a different period", args[0])
		})
	})
	return cmd
}

// ignorePage marks one page of events as ignored. It takes and returns the API types for replaying events, because
// changeFlags uses those types for both subcommands.
func ignorePage(c *client.Client, ctx context.Context, r types.EventReplay) (*types.ReplayedEvents, error) {
	page, err := c.IgnoreEvents(ctx, types.EventIgnore{
		EventFilter: r.EventFilter, Status: r.Status, Limit: r.Limit, DryRun: r.DryRun, Cursor: r.Cursor,
	})
	if err != nil {
		return nil, err
	}
	return &types.ReplayedEvents{OK: page.OK, Matched: page.Matched, Replayed: page.Ignored, DryRun: page.DryRun, More: page.More,
		NextCursor: page.NextCursor, Note: page.Note}, nil
}

func (r *changeFlags) printIgnored(sum *types.ReplayedEvents) error {
	ignored := types.IgnoredEvents{OK: sum.OK, Matched: sum.Matched, Ignored: sum.Replayed, DryRun: sum.DryRun, More: sum.More,
		NextCursor: sum.NextCursor, Note: sum.Note}
	return r.Print(ignored, nil, func() error {
		r.noteWhy(sum, "undelivered")
		return r.Term.Say("%s", r.summary(sum, words.Form(sum.Replayed, "was", "were")))
	})
}
