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

// addRecordFilter adds the flags that select records by time, by the status of the saved result, and by whether their lock
// was taken over.
func addRecordFilter(cmd *cobra.Command, query *types.LockQuery) {
	flags := cmd.Flags()
	flags.StringVar(&query.Since, "since", "",
		"only records saved or locked since this `instant`: a date, a time such as \"2026-11-30 12:00\" (UTC), or 1h for an hour ago")
	flags.StringVar(&query.Until, "until", "", "only records saved or locked before this `instant`; a date includes that whole day (UTC)")
	flags.StringVar(&query.Status, "status", "", "filter by the saved HTTP `status`, such as 402, 4xx, 400-499, or 400+ for 400 and above")
	flags.BoolVar(&query.TakenOver, "taken-over", false, "only records whose lock was taken over, which means that the work may have run twice")
	for _, name := range []string{"since", "until", "status"} {
		cli.CompleteFlag(cmd, name, cobra.NoFileCompletions)
	}
}

// checkRecordFilter converts the filter flags to the form that the API expects. A filter also changes the default of
// --state. With --status the default is "completed", because only a saved result has a status. With the other filters it is
// "any".
func checkRecordFilter(cmd *cobra.Command, query *types.LockQuery) error {
	if err := readPeriod(cmd, query); err != nil {
		return err
	}
	switch {
	case cmd.Flags().Changed("status") && query.Status == "":
		return cli.UsageErrorf("--status must not be empty")
	case cmd.Flags().Changed("state"): // keep the user's choice
	case query.Status != "":
		query.State = "completed"
	case query.Filtered():
		query.State = "any"
	}
	return nil
}

// readPeriod converts --since and --until to the form that the API expects.
func readPeriod(cmd *cobra.Command, query *types.LockQuery) error {
	now := time.Now().UTC().Truncate(time.Millisecond)
	sinceErr := cli.ReadPeriodEnd(cmd, "since", &query.Since, now)
	untilErr := cli.ReadPeriodEnd(cmd, "until", &query.Until, now)
	return cmp.Or(sinceErr, untilErr)
}

// listRecords fetches the records for one table. It skips empty pages, because an empty table would suggest that there are
// no records. Without a filter, it returns the first page that has records. With a filter, one page may hold only a few of
// the matches, so listRecords merges pages until it has query.Limit records.
func listRecords(ctx context.Context, c *client.Client, query types.LockQuery) (*types.LockList, error) {
	all, err := cli.AwaitPage(ctx, c.Locks, query, cli.ShortPageWait)
	if err != nil {
		return all, err
	}

	limit := query.Limit
	for all.Cursor != "" {
		found := int64(len(all.Records) + len(all.Completed))
		if found >= limit {
			break
		}
		if found > 0 && !query.Filtered() && query.WaitsFor == "" {
			break
		}

		query.Cursor = all.Cursor
		query.Limit = limit - found
		page, err := cli.AwaitPage(ctx, c.Locks, query, cli.ShortPageWait)
		if err != nil {
			return nil, err
		}
		all.Records = append(all.Records, page.Records...)
		all.Completed = append(all.Completed, page.Completed...)
		all.Cursor = page.Cursor
		if query.Filtered() {
			*all.Searched += *page.Searched
		}
	}
	return all, checkWaitsForApplied(query, all.Records)
}
