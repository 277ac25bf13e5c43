package gatewaycmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// replayableStatuses are the statuses of events that can be replayed.
var replayableStatuses = []string{"delivery_failed", "queued", "held", "processed", "ignored", "unmatched"}

// replayFlags are the flags of `syllecta events replay`.
type replayFlags struct {
	changeFlags
	toDestination, cursor string
}

func newEventsReplay(f *cli.TenantFlags) *cobra.Command {
	r := &replayFlags{changeFlags: changeFlags{
		bulkFlags: bulkFlags{TenantFlags: f}, done: "replayed", statuses: replayableStatuses, send: (*client.Client).ReplayEvents,
	}}
	r.report = r.printReplayed
	cmd := &cobra.Command{
		Use:   "replay [EVENT]",
		Short: "Deliver one or more events again",
		Long: `Deliver events again, with a fresh retry schedule.

Specify one event by ID, or select several with the filter flags. By default, the filters select
only dead letters (status delivery_failed), and the command replays the newest 10,000. Use --status
to select a different status, and --all to remove the limit. For example, to replay all dead letters
of the destination "billing":

  syllecta events replay --tenant shop --provider stripe --destination billing --all

Before it replays several events, the command asks for confirmation unless you pass --yes.

Replaying a queued event starts its next attempt immediately. If retries to its destination are
paused, they resume. The command skips events that are held by their source (for example, because it
is disabled), and events whose payload has been deleted.

To backfill a destination with past webhooks, for example after you add it, use --to-destination.
The destination receives one copy of each selected webhook that matches its filters, even if that
webhook went to several other destinations. By default, a backfill selects events of every status
and sends all of them, oldest first, unless you set --limit. With an event ID, it sends only that
webhook. You can also backfill the temporary destination of "syllecta listen".

In contrast, --destination is only a filter: it selects events that already belong to a destination.`,
		Example: `  syllecta events replay evt_0000000000001c9n6bq1v3k2fg --tenant shop
  syllecta events replay --tenant shop --status delivery_failed --from 2026-11-01 --dry-run

  # To backfill a destination without confirmation:
  syllecta events replay --api-key-file key --provider stripe --from 7d --to-destination billing --yes --json`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeEvents(f)),
	}
	r.addTo(cmd, maxEventsLimit, "maximum `number` of events to replay")
	cmd.Flags().BoolVar(&r.all, "all", false, "replay all matching events, oldest first, with no limit")
	cmd.Flags().StringVar(&r.toDestination, "to-destination", "",
		"send the events to the destination with this `name`; by default, each event goes to its own destination")
	cmd.Flags().StringVar(&r.cursor, "cursor", "", "resume from the `cursor` at which an earlier replay with the same filters stopped")
	cli.CompleteFlag(cmd, "to-destination", cobra.NoFileCompletions)
	cli.CompleteFlag(cmd, "cursor", cobra.NoFileCompletions)
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		if err := r.check(cmd, args); err != nil {
			return err
		}
		if len(args) == 1 && r.toDestination != "" {
			return r.replayOneTo(ctx, c, args[0])
		}
		if len(args) == 1 {
			done, err := c.ReplayEvent(ctx, args[0])
			return r.Print(done, err, func() error { return r.Term.Say("%s is being replayed", args[0]) })
		}
		if r.toDestination != "" && !cmd.Flags().Changed("limit") {
			r.all = true
		}
		return r.changeMany(ctx, c, types.EventReplay{ToDestination: r.toDestination, OldestFirst: r.all, Cursor: r.cursor})
	})
	return cmd
}

func (r *replayFlags) check(cmd *cobra.Command, args []string) error {
	switch flags := cmd.Flags(); {
	case flags.Changed("to-destination") && r.toDestination == "":
		return cli.UsageErrorf("--to-destination: it must not be empty")
	case r.all && flags.Changed("limit"):
		return cli.UsageErrorf("--all cannot be used with --limit")
	}
	selectors := slices.Concat(filterFlags, []string{"limit", "dry-run", "all"})
	if len(args) == 0 {
		selectors = append(selectors, "to-destination")
	}
	return r.changeFlags.check(cmd, args, selectors)
}

// replayOneTo sends the webhook of one event to the destination of --to-destination.
func (r *replayFlags) replayOneTo(ctx context.Context, c *client.Client, id string) error {
	if id == "" { // without an id, the request would select every event
		return cli.UsageErrorf("the id of the event must not be empty")
	}
	sum, err := c.ReplayEvents(ctx, types.EventReplay{ID: id, ToDestination: r.toDestination, Limit: 1})
	switch {
	case err != nil:
		return r.WithHint(err)
	case sum.Matched+sum.PassedOver == 0:
		return cli.Fail(cli.ExitNotFound, fmt.Errorf(
			"the source of %s has no webhook with the id %q; list its webhooks with: %s",
			cli.Shorten(r.toDestination), cli.Shorten(id), r.WithTenant("syllecta events list")))
	}
	return r.printReplayed(sum)
}

// printReplayed prints the outcome of a replay. If a full quota has stopped the replay, it returns an error that says how
// to continue.
func (r *replayFlags) printReplayed(sum *types.ReplayedEvents) error {
	err := r.Print(sum, nil, func() error {
		r.noteSelection(sum)
		return r.Term.Say("%s", r.replayedText(sum))
	})
	if err == nil && sum.QuotaFull {
		return cli.Fail(cli.ExitQuota, fmt.Errorf(
			"the replay has stopped; to continue, repeat the command with --cursor %s", cli.Printable(sum.NextCursor)))
	}
	return err
}

// noteSelection prints the note that the API's response contains. If the flags selected no events, it explains why.
func (r *replayFlags) noteSelection(sum *types.ReplayedEvents) {
	if r.toDestination != "" {
		r.noteWhy(sum, "") // --to-destination selects every status
		return
	}
	r.noteWhy(sum, "delivery_failed")
	if name := r.filter.Destination; name != "" && sum.Matched+sum.PassedOver == 0 {
		r.Term.Note("--destination selects only events that already belong to that destination; " +
			"to send it other events, use --to-destination " + name)
	}
}

// replayedText says how many events are replayed, and why the others are not.
func (r *replayFlags) replayedText(sum *types.ReplayedEvents) string {
	otherCauses := "their deliveries are held, or the payload or source was deleted"
	if r.filter.status == "unmatched" || r.filter.status == "ignored" { // ignored events include the unmatched ones
		otherCauses = "no destination matches, or the payload or source was deleted"
	}

	text := r.summary(sum, "will be")
	for _, skipped := range []struct {
		events int64
		why    string
	}{
		{sum.WithoutPayload, "the payload is no longer stored"},
		{sum.Filtered, "excluded by the destination's filters"},
		{sum.PassedOver - sum.WithoutPayload - sum.Filtered, otherCauses},
	} {
		if skipped.events > 0 {
			text += fmt.Sprintf("; %s skipped: %s", wereCounted(skipped.events), skipped.why)
		}
	}

	sentToDestination := r.toDestination != "" && !sum.DryRun && !sum.QuotaFull
	if alreadyThere := sum.Matched - sum.Replayed; sentToDestination && alreadyThere > 0 {
		text += fmt.Sprintf("; %s already at the destination", wereCounted(alreadyThere))
	}
	return text
}
