package gatewaycmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

// bulkFlags are the flags of the subcommands that change many events: replay, ignore and erase.
type bulkFlags struct {
	*cli.TenantFlags
	filter      eventFilter
	dryRun, yes bool
}

// filterFlags are the flags that select events.
var filterFlags = []string{"provider", "source", "destination", "type", "status", "from", "to"}

var errNoSelection = cli.UsageErrorf(
	"specify an event ID, or select events with --status, --provider, --source, --destination, --type, --from or --to")

func (f *bulkFlags) addTo(cmd *cobra.Command, statuses []string) {
	f.filter.addTo(cmd, statuses)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "count the matching events without making changes")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
}

// bulkChange has the steps that differ between the subcommands replay, ignore and erase. Sum is the type of the API's
// response. The events are changed in pages, and the counts in the responses for all pages are added up.
type bulkChange[Sum any] struct {
	// send changes the events page by page, or only counts them. After an error, it returns the sum of the earlier pages.
	send    func(dryRun bool) (Sum, error)
	count   func(Sum) (matched, changed int64)
	confirm func(context.Context, Sum) error
	report  func(Sum) error
	// If an error interrupts the change, a note says how many events were changed until then. The note begins with a count
	// such as "3 were", and partialNote is the rest of its text.
	partialNote string
}

// run counts the events, asks for confirmation, and changes them. --dry-run stops after the count, and --yes skips the
// count and the question.
func (b bulkChange[Sum]) run(ctx context.Context, f *bulkFlags) error {
	if f.dryRun || !f.yes {
		plan, err := b.send(true)
		if err != nil {
			return f.WithHint(err)
		}
		if matched, _ := b.count(plan); f.dryRun || matched == 0 {
			return b.report(plan)
		}
		if err := b.confirm(ctx, plan); err != nil {
			return err
		}
	}
	sum, err := b.send(false)
	if err != nil {
		if _, changed := b.count(sum); changed > 0 {
			f.Term.Note(wereCounted(changed) + " " + b.partialNote)
		}
		return f.WithHint(err)
	}
	return b.report(sum)
}

// wereCounted returns a number with its verb: "1 was", "3 were".
func wereCounted(n int64) string { return words.Count(n, "was", "were") }
