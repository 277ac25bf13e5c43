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

// erasedPerRequest limits how many events one request erases, so that the request ends within the client's timeout for one
// attempt.
const erasedPerRequest = 2_000

// erasure is one run of the command `events erase`.
type erasure struct {
	bulkFlags
}

func newEventsErase(f *cli.TenantFlags) *cobra.Command {
	r := &erasure{bulkFlags: bulkFlags{TenantFlags: f}}
	cmd := &cobra.Command{
		Use:   "erase [EVENT...]",
		Short: "Permanently delete the payloads of events",
		Long: `Permanently delete the payloads, headers and responses of events, including their copies for other
destinations. The provider's id is replaced, because it may contain personal data. An erased event
is never delivered again.

If the provider resends the event, the resend is dropped only if it counts as a duplicate. Otherwise
it is stored and delivered as a new event. For example, that happens after the dedupe window, with
"--dedupe off", and by default for a generic event without an id.

Specify events by ID, or select them with the filter flags. To select all events, use "--type '*'".
The command asks for confirmation unless you pass --yes. If it is interrupted, run it again.`,
		Example: `  syllecta events erase evt_0000000000001c9n6bq1v3k2fg --tenant shop
  syllecta events erase --tenant shop --provider stripe --to 2026-11-01 --dry-run

  # To erase events without confirmation:
  syllecta events erase --api-key-file key --type 'customer.*' --yes --json`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeEvents(f),
	}
	r.addTo(cmd, erasableStatuses)
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, ids []string) error {
		switch described := slices.ContainsFunc(filterFlags, cmd.Flags().Changed); {
		case len(ids) > 0 && described:
			return cli.UsageErrorf("event IDs cannot be combined with filter flags")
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

// erasuresOf removes duplicate ids, and divides the rest into requests of the size that the API allows.
func erasuresOf(ids []string) (requests []types.EventErasure) {
	unique := slices.Compact(slices.Sorted(slices.Values(ids)))
	for some := range slices.Chunk(unique, fsm.MaxEventsPerErasure) {
		requests = append(requests, types.EventErasure{EventIDs: some})
	}
	return requests
}

// run counts the events, asks for confirmation, and erases them.
func (r *erasure) run(ctx context.Context, c *client.Client, requests []types.EventErasure) error {
	return bulkChange[*types.ErasedEvents]{
		send:        func(dryRun bool) (*types.ErasedEvents, error) { return r.sendAll(ctx, c, requests, dryRun) },
		count:       func(sum *types.ErasedEvents) (int64, int64) { return sum.Matched, sum.Erased },
		confirm:     r.confirm,
		report:      r.report,
		partialNote: "erased before the error; run the command again for the rest",
	}.run(ctx, &r.bulkFlags)
}

// sendAll sends each request, repeats it for every further page, and returns the sum of the counts in the responses. After
// an error, it returns the sum up to that error.
func (r *erasure) sendAll(ctx context.Context, c *client.Client, requests []types.EventErasure,
	dryRun bool,
) (*types.ErasedEvents, error) {
	sum := &types.ErasedEvents{OK: true, DryRun: dryRun}
	for i, request := range requests {
		request.DryRun = dryRun
		if !dryRun && request.EventIDs == nil {
			request.Limit = erasedPerRequest
		}
		lastRequest := i == len(requests)-1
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

			request.Cursor = page.NextCursor
			more = page.NextCursor != ""
			finished := lastRequest && !more
			if !dryRun && !finished {
				r.Term.Note(wereCounted(sum.Erased) + " erased so far")
			}
		}
	}
	return sum, nil
}

// confirm asks for confirmation even for a single event, because an erasure cannot be undone.
func (r *erasure) confirm(ctx context.Context, plan *types.ErasedEvents) error {
	return r.Term.Confirm(ctx, cli.Question{
		Stakes:    plannedErasure(plan, "would"),
		Prompt:    plannedErasure(plan, "will") + ". This cannot be undone.",
		Unchanged: "nothing was erased",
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
			r.Term.Note(wereCounted(sum.AlreadyErased) + " already erased")
		} else if sum.Matched == 0 {
			r.Term.Note(cmp.Or(sum.Note, "the filters match no event"))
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
