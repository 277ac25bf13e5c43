package recordcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
)

const (
	// maxReleaseExamples is how many keys `record release` shows before it asks.
	maxReleaseExamples = 10
	// maxListingRestarts is how often `record release` lists the locks anew, because a change of leader has ended the listing.
	maxListingRestarts = 3
)

// releaseReport is what `record release` prints with --json.
type releaseReport struct {
	Matched  int64    `json:"matched"`
	Released int64    `json:"released"`
	DryRun   bool     `json:"dryRun"`
	Examples []string `json:"examples"`
}

func newRecordRelease(f *cli.TenantFlags) *cobra.Command {
	query := types.LockQuery{State: "lapsed", Limit: maxRecordsLimit}
	var dryRun, yes bool
	cmd := &cobra.Command{
		Use:   "release SCOPE",
		Short: "Release the lapsed locks that were acquired in a period",
		Long: `Release the lapsed locks of a scope that were acquired between --since and --until, so that their
keys are no longer blocked. The next caller of each key does the work again, so first make sure that
the interrupted work had no effect.

The period applies to the time at which a lock was acquired or last taken over, not to the end of its
lease. "record list --state lapsed" with the same scope and period shows the same locks.

The command counts the locks, asks for confirmation, and releases only those that it has counted. It
keeps saved results, active locks, and locks that are renewed or taken over in the meantime. If it is
interrupted, run it again. The audit log records the scope and the number of locks, but no keys.`,
		Example: `  syllecta record release orders --since "2026-11-30 12:00" --until "2026-11-30 12:10" --tenant shop

  # Only count the locks of the last hour:
  syllecta record release orders --since 1h --until now --api-key-file key --dry-run --json`,
		Args: cobra.ExactArgs(1),
	}
	flags := cmd.Flags()
	flags.StringVar(&query.Since, "since", "",
		"only locks acquired since this `instant`: a date, a time such as \"2026-11-30 12:00\" (UTC), or 1h for an hour ago (required)")
	flags.StringVar(&query.Until, "until", "",
		"only locks acquired before this `instant`, such as now; a date includes that whole day (UTC) (required)")
	flags.BoolVar(&dryRun, "dry-run", false, "count the matching locks and show examples, without releasing anything")
	flags.BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cli.CompleteFlag(cmd, "since", cobra.NoFileCompletions)
	cli.CompleteFlag(cmd, "until", cobra.NoFileCompletions)

	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		query.Scope = args[0]
		if err := checkReleaseQuery(cmd, &query); err != nil {
			return err
		}
		locks, err := listLapsed(ctx, c, query)
		if err != nil {
			return fmt.Errorf("nothing was released: %w", f.WithHint(err))
		}

		report := newReleaseReport(locks, dryRun)
		if len(locks) == 0 {
			return f.Term.Print(report, func() error { return sayNothingToRelease(f, query) })
		}
		if dryRun {
			return f.Term.Print(report, func() error { return f.Term.PrintText(report.planText(query)) })
		}
		if !yes {
			if err := f.Term.Confirm(ctx, report.question(query)); err != nil {
				return err
			}
		}
		if report.Released, err = releaseAll(ctx, c, query.Scope, locks); err != nil {
			return report.stopped(f, err)
		}
		return f.Term.Print(report, func() error { return f.Term.PrintText(report.doneText()) })
	})
	return cmd
}

// checkReleaseQuery requires the scope and both ends of the period, because a listing without them selects more locks.
func checkReleaseQuery(cmd *cobra.Command, query *types.LockQuery) error {
	if query.Scope == "" {
		return cli.UsageErrorf("SCOPE must not be empty")
	}
	if query.Since == "" || query.Until == "" {
		return cli.UsageErrorf("specify the period with both --since and --until, such as --since 1h --until now")
	}
	return readPeriod(cmd, query)
}

// listLapsed returns the locks of all pages.
func listLapsed(ctx context.Context, c *client.Client, query types.LockQuery) (locks []types.ListedLock, err error) {
	restarts := 0
	for {
		page, err := cli.AwaitPage(ctx, c.Locks, query, cli.ShortPageWait)
		// The server has accepted all other fields with the first page.
		cursorExpired := query.Cursor != "" && client.CodeOf(err) == "invalid_field"
		if cursorExpired && restarts < maxListingRestarts {
			restarts++
			query.Cursor = ""
			locks = nil
			continue
		}
		if err != nil {
			return nil, err
		}

		for _, l := range page.Records {
			locks = append(locks, types.ListedLock{Key: l.Key, Fence: int64(l.Fence), LeaseEndsAt: l.LeaseEndsAt.String()})
		}
		if page.Cursor == "" {
			return locks, nil
		}
		query.Cursor = page.Cursor
	}
}

// releaseAll returns the number of released locks, also with an error.
func releaseAll(ctx context.Context, c *client.Client, scope string, locks []types.ListedLock) (released int64, err error) {
	for part := range slices.Chunk(locks, fsm.MaxLocksPerRelease) {
		done, err := cli.AwaitPage(ctx, c.ReleaseLapsedLocks, types.LapsedLocks{Scope: scope, Locks: part}, cli.ShortPageWait)
		if err != nil {
			return released, err
		}
		released += done.Released
	}
	return released, nil
}

func newReleaseReport(locks []types.ListedLock, dryRun bool) *releaseReport {
	r := &releaseReport{Matched: int64(len(locks)), DryRun: dryRun, Examples: []string{}}
	for _, l := range locks[:min(len(locks), maxReleaseExamples)] {
		r.Examples = append(r.Examples, l.Key)
	}
	return r
}

// periodText shows the period as the server reads it, so that the user notices a wrong time zone.
func periodText(query types.LockQuery) string {
	return "acquired from " + query.Since + " to " + query.Until
}

func sayNothingToRelease(f *cli.TenantFlags, query types.LockQuery) error {
	f.Term.Note("to see the lapsed locks of all scopes, run: syllecta " + f.ListCommand())
	return f.Term.Say("nothing to release: the scope %q has no lapsed locks %s", query.Scope, periodText(query))
}

func (r *releaseReport) planText(query types.LockQuery) string {
	text := "would release " + cli.Count(r.Matched, "lapsed lock") + " " + periodText(query) + ", such as:\n"
	for _, key := range r.Examples {
		text += "  " + cli.Printable(key) + "\n"
	}
	return text
}

func (r *releaseReport) question(query types.LockQuery) cli.Question {
	return cli.Question{
		Stakes:    cli.Count(r.Matched, "lapsed lock") + " would be released",
		Prompt:    r.planText(query) + "The next caller of each key does the work again, even if the first attempt had an effect.",
		Unchanged: "nothing was released",
	}
}

// stopped returns the error for a release that has failed, and may have released some of the locks.
func (r *releaseReport) stopped(f *cli.TenantFlags, err error) error {
	return fmt.Errorf("stopped after %d of %s: %w; run the command again to release those that are left",
		r.Released, cli.Count(r.Matched, "lapsed lock"), f.WithHint(err))
}

func (r *releaseReport) doneText() string {
	text := "released " + cli.Count(r.Released, "lapsed lock") + "; the next caller of each key will do the work again\n"
	if skipped := r.Matched - r.Released; skipped > 0 {
		text += "skipped " + cli.Count(skipped, "lock") + ": completed, renewed, taken over or already gone\n"
	}
	return text
}
