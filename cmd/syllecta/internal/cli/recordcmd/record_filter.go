package recordcmd

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// addRecordFilter adds the flags that select records by time, saved status and takeover.
func addRecordFilter(cmd *cobra.Command, query *types.LockQuery) {
	flags := cmd.Flags()
	flags.StringVar(&query.Since, "since", "", "`instant` since which the records were saved or locked, such as \"2026-11-30 12:00\" (UTC) or 1h for an hour ago, or first day")
	flags.StringVar(&query.Until, "until", "", "`instant` before which the records were saved or locked, or last day (UTC)")
	flags.StringVar(&query.Status, "status", "", "saved `status` of the results: 402, 4xx, 400-499, or 400+ for 400 and above")
	flags.BoolVar(&query.TakenOver, "taken-over", false, "only records whose lock was taken over, so that the work may have run twice")
	for _, name := range []string{"since", "until", "status"} {
		cli.CompleteFlag(cmd, name, cobra.NoFileCompletions)
	}
}

// checkRecordFilter brings the flags into the form of the API. With a filter, the default state is any in which a record can match.
func checkRecordFilter(cmd *cobra.Command, query *types.LockQuery) error {
	now := time.Now().UTC().Truncate(time.Millisecond)
	if err := cmp.Or(cli.ReadPeriodEnd(cmd, "since", &query.Since, now), cli.ReadPeriodEnd(cmd, "until", &query.Until, now)); err != nil {
		return err
	}
	switch {
	case cmd.Flags().Changed("status") && query.Status == "":
		return cli.UsageErrorf("--status: it must not be empty")
	case cmd.Flags().Changed("state"):
	case query.Status != "":
		query.State = "completed"
	case query.Filtered():
		query.State = "any"
	}
	return nil
}

// listRecords returns the first page that has records, because an empty table would say that there are none. With a filter, a page
// says little about the rest, so listRecords goes on until it has query.Limit records.
func listRecords(ctx context.Context, c *client.Client, query types.LockQuery) (*types.LockList, error) {
	all, err := cli.AwaitPage(ctx, c.Locks, query, cli.ShortPageWait)
	for limit := query.Limit; err == nil && all.Cursor != ""; {
		found := int64(len(all.Records) + len(all.Completed))
		if found >= limit || found > 0 && !query.Filtered() {
			break
		}
		query.Cursor, query.Limit = all.Cursor, limit-found
		var page *types.LockList
		if page, err = cli.AwaitPage(ctx, c.Locks, query, cli.ShortPageWait); err != nil {
			return nil, err
		}
		all.Records, all.Completed, all.Cursor = append(all.Records, page.Records...), append(all.Completed, page.Completed...), page.Cursor
		if query.Filtered() {
			*all.Searched += *page.Searched
		}
	}
	return all, err
}
