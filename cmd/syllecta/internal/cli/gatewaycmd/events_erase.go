package gatewaycmd

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
)

// erasableStatuses are the values of --status for an erasure.
var erasableStatuses = []string{"delivery_failed", "queued", "held", "processed", "ignored", "unmatched"}

// erasedPerRequest keeps a request short enough for the time that the client gives one attempt.
const erasedPerRequest = 2_000

// erasure is one run of events erase.
type erasure struct {
	bulkFlags
}

func newEventsErase(f *cli.TenantFlags) *cobra.Command {
	r := &erasure{bulkFlags: bulkFlags{TenantFlags: f}}
	cmd := &cobra.Command{
		Use:   "erase [EVENT...]",
		Short: "Delete the payloads of events for good, and keep their resends duplicates",
		Long: "Delete the payloads, headers and responses of events, also in their copies for other destinations. An erased event is\n" +
			"never delivered again, and the provider's resend stays a duplicate. Name the events, or describe them with flags;\n" +
			"--type '*' selects all. The command asks first, unless --yes is given. After an interruption, run it again.",
		Example: `  syllecta events erase evt_0000000000001c9n6bq1v3k2fg --tenant shop
  syllecta events erase --tenant shop --provider stripe --to 2026-11-01 --dry-run
  syllecta events erase --api-key-file key --type 'customer.*' --yes --json`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeEvents(f),
	}
	r.addTo(cmd, erasableStatuses)
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, ids []string) error {
		switch described := slices.ContainsFunc(filterFlags, cmd.Flags().Changed); {
		case len(ids) > 0 && described:
			return cli.UsageErrorf("name events by their ids, or describe them with flags, but not both")
		case len(ids) == 0 && !described:
			return errNoSelection
		}
		if err := r.filter.check(cmd, erasableStatuses); err != nil {
			return err
		}
		if len(ids) > 0 {
			return r.run(ctx, c, erasuresOf(ids))
		}
		return r.run(ctx, c, []types.EventErasure{{EventFilter: r.filter.EventFilter, Status: r.filter.status}})
	})
	return cmd
}

// erasuresOf returns the requests that name the events.
func erasuresOf(ids []string) (requests []types.EventErasure) {
	for some := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(ids))), fsm.MaxEventsPerErasure) {
		requests = append(requests, types.EventErasure{EventIDs: some})
	}
	return requests
}

// run counts the events, asks for confirmation, and erases them.
func (r *erasure) run(ctx context.Context, c *client.Client, requests []types.EventErasure) error {
	return bulkChange[*types.ErasedEvents]{
		send:    func(dryRun bool) (*types.ErasedEvents, error) { return r.sendAll(ctx, c, requests, dryRun) },
		count:   func(sum *types.ErasedEvents) (int64, int64) { return sum.Matched, sum.Erased },
		confirm: r.confirm,
		report:  r.report,
		partly:  "erased before the error; run the command again for the rest",
	}.run(ctx, &r.bulkFlags)
}

// sendAll returns the sum of all pages of the requests. With an error, it returns the sum of the pages before.
func (r *erasure) sendAll(ctx context.Context, c *client.Client, requests []types.EventErasure, dryRun bool) (*types.ErasedEvents, error) {
	sum := &types.ErasedEvents{OK: true, DryRun: dryRun}
	for i, request := range requests {
		if request.DryRun = dryRun; !dryRun && request.EventIDs == nil {
			request.Limit = erasedPerRequest
		}
		for more := true; more; {
			page, err := cli.AwaitPage(ctx, c.EraseEvents, request, cli.ShortPageWait)
			if err != nil {
				return sum, err
			}
			sum.Matched += page.Matched
			sum.Undelivered += page.Undelivered
			sum.AlreadyErased += page.AlreadyErased
			sum.Erased += page.Erased
			if sum.Matched+sum.AlreadyErased == 0 {
				sum.Note = page.Note
			}
			request.Cursor, more = page.NextCursor, page.NextCursor != ""
			if !dryRun && (more || i < len(requests)-1) {
				r.Term.Note(wereCounted(sum.Erased) + " erased so far")
			}
		}
	}
	return sum, nil
}

// confirm asks even for one event, because nothing undoes an erasure.
func (r *erasure) confirm(ctx context.Context, plan *types.ErasedEvents) error {
	return r.Term.Confirm(ctx, cli.Question{
		Stakes:    plannedErasure(plan, "would"),
		Prompt:    plannedErasure(plan, "will") + ". This cannot be undone.",
		Unchanged: "nothing is erased",
	})
}

func plannedErasure(plan *types.ErasedEvents, tense string) string {
	text := cli.Count(plan.Matched, "event") + " " + tense + " be erased"
	if plan.Matched > 0 {
		text += ", with any copies for other destinations"
	}
	if plan.Undelivered > 0 {
		text += "; " + wereCounted(plan.Undelivered) + " not delivered yet"
	}
	return text
}

func (r *erasure) report(sum *types.ErasedEvents) error {
	return r.Print(sum, nil, func() error {
		if sum.AlreadyErased > 0 {
			r.Term.Note(wereCounted(sum.AlreadyErased) + " erased already")
		} else if sum.Matched == 0 {
			r.Term.Note(cmp.Or(sum.Note, "the filters select no event"))
		}
		switch {
		case sum.DryRun:
			return r.Term.Say("%s", plannedErasure(sum, "would"))
		case sum.Erased == 1:
			return r.Term.Say("1 event was erased")
		default:
			return r.Term.Say("%d events were erased", sum.Erased)
		}
	})
}
