package gatewaycmd

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

// changeFlags are the flags and steps that the verbs replay and ignore share. Both count the selected events, ask, and change the
// events page by page. A replay's request and response have every field that ignoring needs, so they stand for both.
type changeFlags struct {
	bulkFlags
	// done is what happens to the events, such as "replayed".
	done     string
	statuses []string
	// send changes one page of events, or counts them. report prints the sum of all pages.
	send   func(*client.Client, context.Context, types.EventReplay) (*types.ReplayedEvents, error)
	report func(*types.ReplayedEvents) error

	limit int
	// all is set if no limit applies.
	all bool
}

func (r *changeFlags) addTo(cmd *cobra.Command, limit int, limitUsage string) {
	r.bulkFlags.addTo(cmd, r.statuses)
	cmd.Flags().IntVar(&r.limit, "limit", limit, limitUsage)
}

// check refuses a command line that names an event and describes several, or does neither. Each of the flags in enough describes
// several events.
func (r *changeFlags) check(cmd *cobra.Command, args, enough []string) error {
	given := ""
	for _, name := range slices.Concat(enough, []string{"limit", "dry-run", "all", "cursor"}) {
		if cmd.Flags().Changed(name) {
			given = name
		}
	}
	switch {
	case len(args) == 1 && given != "":
		return cli.UsageErrorf("--%s cannot be used with the id of an event", given)
	case len(args) == 0 && !slices.ContainsFunc(enough, cmd.Flags().Changed):
		return errNoSelection
	case cmd.Flags().Changed("limit"):
		if err := cli.InRange("limit", r.limit, 1, maxEventsLimit); err != nil {
			return err
		}
	}
	return r.filter.check(cmd, r.statuses)
}

// changeMany counts the events, asks for confirmation, and changes them. The flags complete the request.
func (r *changeFlags) changeMany(ctx context.Context, c *client.Client, request types.EventReplay) error {
	request.EventFilter, request.Status = r.filter.EventFilter, r.filter.status
	return bulkChange[*types.ReplayedEvents]{
		send: func(dryRun bool) (*types.ReplayedEvents, error) {
			request.DryRun = dryRun
			return r.sendPages(ctx, c, request)
		},
		count:   func(sum *types.ReplayedEvents) (int64, int64) { return sum.Matched, sum.Replayed },
		confirm: r.confirm,
		report:  r.report,
		partly:  r.done + " before the error",
	}.run(ctx, &r.bulkFlags)
}

// A replay that has filled a destination's quota waits for deliveries. It stops after maxQuotaPauses without progress.
const quotaPause, maxQuotaPauses = time.Second, 30

// refusalsOfOlderClusters are the codes with which each earlier release, or a cluster at its level, refuses oldestFirst.
var refusalsOfOlderClusters = []string{"upgrade_pending", "unknown_field", "missing_field"}

// sendPages returns the sum of the pages up to the limit. With an error, it returns the sum of the pages before.
func (r *changeFlags) sendPages(ctx context.Context, c *client.Client, request types.EventReplay) (*types.ReplayedEvents, error) {
	limit := int64(r.limit)
	if r.all {
		limit = math.MaxInt64
	}
	sum := new(types.ReplayedEvents)
	for pauses := 0; ; {
		request.Limit = min(limit-sum.Matched, maxEventsLimit)
		page, err := r.sendPage(ctx, c, request)
		if request.OldestFirst && slices.Contains(refusalsOfOlderClusters, client.CodeOf(err)) {
			r.Term.Note("the cluster's feature level is too low for oldest first, so the pages go from new events to old ones")
			request.OldestFirst = false
			continue
		}
		if err != nil {
			return sum, err
		}
		if pauses--; page.Replayed > 0 {
			pauses = maxQuotaPauses
		}
		if r.all && page.QuotaFull && pauses > 0 && ctxtime.Sleep(ctx, quotaPause) { // the next request counts the rest again
			page = &types.ReplayedEvents{Matched: page.Replayed, Replayed: page.Replayed, NextCursor: page.NextCursor}
		}
		if sum.Matched+sum.PassedOver > 0 && !page.QuotaFull {
			page.Note = "" // it is about an empty last page
		}
		page.Matched += sum.Matched
		page.Replayed += sum.Replayed
		page.PassedOver += sum.PassedOver
		page.WithoutPayload += sum.WithoutPayload
		page.Filtered += sum.Filtered
		if sum = page; sum.NextCursor == "" || sum.QuotaFull || sum.Matched >= limit {
			return sum, nil
		}
		request.Cursor = sum.NextCursor
	}
}

// sendPage sends one request. A command for all events may have more pages than the rate limit allows at once, so it waits for its turn.
func (r *changeFlags) sendPage(ctx context.Context, c *client.Client, request types.EventReplay) (*types.ReplayedEvents, error) {
	if !r.all {
		return r.send(c, ctx, request)
	}
	return cli.AwaitPage(ctx, func(ctx context.Context, request types.EventReplay) (*types.ReplayedEvents, error) {
		return r.send(c, ctx, request)
	}, request, math.MaxInt64)
}

// summary says how many events were changed, or would be. tense is the verb for a real run, such as "will be".
func (r *changeFlags) summary(sum *types.ReplayedEvents, tense string) string {
	events := sum.Replayed
	if sum.DryRun {
		events, tense = sum.Matched, "would be"
	}
	text := cli.Count(events, "event") + " " + tense + " " + r.done
	if sum.More {
		text += ", and there are more"
	}
	return text
}

// noteWhy shows the node's note, and says so if nothing was selected. defaultStatus is what a request without a status selects.
func (r *changeFlags) noteWhy(sum *types.ReplayedEvents, defaultStatus string) {
	r.Term.Note(sum.Note)
	if sum.Matched+sum.PassedOver == 0 {
		r.Term.Note("the filters select no " + strings.TrimSpace(cmp.Or(r.filter.status, defaultStatus)+" event"))
	}
}

// confirm asks before more than one event is changed.
func (r *changeFlags) confirm(ctx context.Context, plan *types.ReplayedEvents) error {
	if plan.Matched <= 1 {
		return nil
	}
	events := cli.Count(plan.Matched, "event")
	return r.Term.Confirm(ctx, cli.Question{
		Stakes:    events + " would be " + r.done,
		Prompt:    events + " will be " + r.done + ".",
		Unchanged: "nothing is " + r.done,
	})
}
