package tenantcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/words"
)

// usageFlags are the flags of `syllecta usage`.
type usageFlags struct {
	*cli.TenantFlags
	days types.UsageQuery
}

func newUsage(t *cli.Terminal) *cobra.Command {
	f := &usageFlags{TenantFlags: cli.NewTenantFlags(t)}
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Show daily usage and limits for tenants",
		Long: `Show the usage of all tenants. With --tenant, show one tenant's daily usage, and its monthly total
compared with its limit. If you use an API key without an admin token, the command shows the usage
of the key's tenant.

  CLAIMS      locks granted; these count against the claim limit
  REPLAYS     claims that returned a saved result
  CONFLICTS   claims made while another client held the lock, or with a different fingerprint
  REJECTED    claims and events rejected by a plan limit, including the rate limit, or a suspension
  EVENTS      events accepted from providers; these count against the event limit
  DUPLICATES  events that a provider sent again
  DELIVERED   events delivered
  FAILED      failed delivery attempts
  STORED      current size of locks, results and events in bytes, regardless of the selected days

STORED includes the event history, which consists of delivered and ignored events. The Backoffice
shows storage without the history. With --tenant, this command shows both figures.

Days and months are in UTC.`,
		Example: `  syllecta usage --tenant shop
  syllecta usage --from 2026-11-01 --to 2026-11-30 --json
  syllecta usage --api-key-file key`,
	}
	f.AddTo(cmd, "show only the tenant with this `slug` (default all tenants)")
	flags := cmd.Flags()
	flags.StringVar(&f.days.From, "from", "", "first `day` to include, such as 2026-11-01, or 7d for a week ago")
	flags.StringVar(&f.days.To, "to", "", "last `day` to include, such as 2026-11-30 or yesterday")
	cli.CompleteFlag(cmd, "from", cobra.NoFileCompletions)
	cli.CompleteFlag(cmd, "to", cobra.NoFileCompletions)
	cmd.RunE = cli.Verb(func(cmd *cobra.Command, _ []string) error {
		if err := f.check(cmd); err != nil {
			return err
		}
		return f.show(cmd.Context())
	})
	return cmd
}

// check converts --from and --to to dates, and refuses invalid values.
func (f *usageFlags) check(cmd *cobra.Command) error {
	if err := readDay(cmd, "from", &f.days.From); err != nil {
		return err
	}
	if err := readDay(cmd, "to", &f.days.To); err != nil {
		return err
	}
	if f.days.From != "" && f.days.To != "" && f.days.From > f.days.To {
		return cli.UsageErrorf("--from: invalid value %s; it must not be after --to, %s", f.days.From, f.days.To)
	}
	return nil
}

// readDay replaces the time in a flag with its date in UTC, if the flag was given.
func readDay(cmd *cobra.Command, flag string, value *string) error {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	at, err := input.Time(*value, time.UTC, time.Now())
	if err != nil {
		return cli.UsageErrorf("--%s: invalid value %q: %w", flag, cli.Shorten(*value), err)
	}
	*value = at.UTC().Format(time.DateOnly)
	return nil
}

func (f *usageFlags) show(ctx context.Context) error {
	key, err := f.APIKey()
	if err != nil {
		return err
	}
	if key == "" && f.Tenant() == "" {
		return f.showAll(ctx)
	}
	c, err := f.Client()
	if err != nil {
		return err
	}
	used, err := c.Usage(ctx, f.days)
	return f.Print(used, err, func() error {
		w := f.Term.NewTable(append([]any{"DAY"}, usageColumns...)...)
		for _, d := range used.Days {
			w.AppendRow(cli.Row(append([]string{d.Day}, usageCells(&d.UsageCounts)...)...))
		}
		w.AppendRow(cli.Row(append([]string{"total"}, usageCells(&used.Total)...)...))
		if err := f.Term.PrintTable(w); err != nil {
			return err
		}
		return printMonth(f.Term, &used.Month)
	})
}

func (f *usageFlags) showAll(ctx context.Context) error {
	c, err := f.AdminClient()
	if err != nil {
		return err
	}
	all, err := c.AllUsage(ctx, f.days)
	return f.Print(all, err, func() error { return printTenantUsage(f.Term, all.Tenants) })
}

// printTenantUsage prints a row for each tenant, and their total. Scripts read the columns by position, so new columns go last.
func printTenantUsage(t *cli.Terminal, tenants []types.TenantUsage) error {
	columns := append(slices.Clone(usageColumns), "STORED")
	w := t.NewTable(append([]any{"ID", "SLUG"}, columns...)...)
	total := make([]int64, len(columns))
	for _, n := range tenants {
		counts := append(usageCounts(&n.Total), *n.StoredBytes)
		w.AppendRow(cli.Row(append([]string{n.ID, n.Slug}, cli.Numbers(counts)...)...))
		for i, count := range counts {
			total[i] += count
		}
	}
	w.AppendRow(cli.Row(append([]string{"total", ""}, cli.Numbers(total)...)...))
	return t.PrintTable(w)
}

// usageColumns are the titles of the counts, in the order of usageCounts.
var usageColumns = []any{"CLAIMS", "REPLAYS", "CONFLICTS", "REJECTED", "EVENTS", "DUPLICATES", "DELIVERED", "FAILED"}

func usageCounts(u *types.UsageCounts) []int64 {
	return []int64{u.Claims, u.Replays, u.Conflicts, u.Rejected, u.Events, u.Duplicates, u.Deliveries, u.DeliveryFailures}
}

func usageCells(u *types.UsageCounts) []string { return cli.Numbers(usageCounts(u)) }

// usageWarnPercent is the percentage of a monthly limit at which the command begins to warn.
const usageWarnPercent = 80

// printMonth prints the usage of a month, with its limits and warnings.
func printMonth(t *cli.Terminal, m *types.MonthUsage) error {
	out := "\n" + limitText(t, m, "claims", m.Claims, m.Limit, "no more locks are granted")
	if m.Events > 0 || m.EventLimit > 0 {
		out += limitText(t, m, "events", m.Events, m.EventLimit, "new events are rejected or held, depending on the plan,")
	}
	if m.StoredBytesLimit > 0 {
		out += fmt.Sprintf("stored now: %d of %d bytes\n", m.StoredBytes, m.StoredBytesLimit)
	} else if m.StoredBytes > 0 {
		out += fmt.Sprintf("stored now: %d bytes\n", m.StoredBytes)
	}
	if m.ReclaimableBytes > 0 {
		kept := m.StoredBytes - m.ReclaimableBytes
		out += fmt.Sprintf("without event history: %d bytes (%s); the history is evicted when space is needed\n", kept, words.Size(kept))
	}
	_, err := fmt.Fprint(t.Out, out)
	return err
}

// limitText says how much of a monthly limit is used, and adds a warning once the usage has reached usageWarnPercent. The
// parameter `counted` is a plural noun such as "claims". The parameter `then` describes what happens when the limit is
// reached.
func limitText(t *cli.Terminal, m *types.MonthUsage, counted string, used, limit int64, then string) string {
	if limit <= 0 {
		return fmt.Sprintf("%s: %d %s, no limit\n", cli.Printable(m.Month), used, counted)
	}
	percent := int64(100 * (float64(used) / float64(limit)))
	out := fmt.Sprintf("%s: %d of %d %s (%d%%), resets at %s\n",
		cli.Printable(m.Month), used, limit, counted, percent, m.ResetsAt)
	switch {
	case used >= limit:
		out += t.Paint(text.FgRed, "warning: ") +
			fmt.Sprintf("the monthly limit on %s has been reached: %s until %s\n", counted, then, m.ResetsAt)
	case percent >= usageWarnPercent:
		out += t.Paint(text.FgYellow, "warning: ") + fmt.Sprintf("%d%% of the monthly limit on %s has been used\n", percent, counted)
	}
	return out
}
