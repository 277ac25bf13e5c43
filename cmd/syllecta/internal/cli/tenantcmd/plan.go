package tenantcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/words"
)

const (
	// unlimitedPlan is the built-in plan without limits. It never changes, and tenants without another plan have it.
	unlimitedPlan = "unlimited"
	// starterPlan is the built-in plan that can be changed, but not deleted.
	starterPlan = "starter"
)

// onExceedWords are the values of a plan's onExceed. The first is the default.
var onExceedWords = []string{"reject", "hold"}

func newPlan(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Manage plans, which set limits for tenants",
		Long: `Manage plans. A plan sets the limits for the tenants that use it. Changes take effect immediately on
all nodes.

There are two built-in plans: "unlimited" is the default and cannot be changed, and "starter" is an
example that you can edit or copy.`,
		Example: `  syllecta plan set gold --monthly-claims 1000000 --requests-per-second 200
  syllecta tenant update shop --plan gold
  syllecta plan list --json`,
	}
	f := cli.NewAdminFlags(t)
	f.HintAtList("plans", "plan list")
	f.AddTo(cmd)
	cmd.AddCommand(newPlanList(f), newPlanShow(f), newPlanSet(f), newPlanDelete(f))
	return cmd
}

func newPlanList(f *cli.AdminFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List all plans",
		Example: `  syllecta plan list
  syllecta plan list --server http://10.0.0.1:4000 --json`,
		RunE: f.AsAdmin(func(ctx context.Context, c *client.Client, _ []string) error {
			all, err := c.Plans(ctx)
			return f.Print(all, err, func() error { return printPlans(f.Term, all.Plans...) })
		}),
	}
}

func newPlanShow(f *cli.AdminFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a plan's limits",
		Example: `  syllecta plan show starter
  syllecta plan show gold --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completePlans(f)),
		RunE: f.AsAdmin(func(ctx context.Context, c *client.Client, args []string) error {
			found, err := c.Plan(ctx, args[0])
			return f.Print(found, err, func() error { return printPlans(f.Term, *found) })
		}),
	}
}

func newPlanDelete(f *cli.AdminFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete an unused plan",
		Long:  "Delete a plan that no tenant uses. The built-in plans cannot be deleted.",
		Example: `  syllecta plan delete gold
  syllecta plan delete gold --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completePlans(f, unlimitedPlan, starterPlan)),
		RunE: f.AsAdmin(func(ctx context.Context, c *client.Client, args []string) error {
			done, err := c.DeletePlan(ctx, args[0])
			return f.Print(done, err, func() error { return f.Term.Say("plan %s was deleted", args[0]) })
		}),
	}
}

const maxRetentionDays = fsm.MaxRetentionMs / 86_400_000

// planLimits are the limits of a plan: the flags of plan set, and the columns of plan list and plan show.
var planLimits = []planLimit{
	{"monthly-claims", "CLAIMS PER MONTH", "no limit", fsm.MaxMonthlyClaims,
		"maximum `number` of locks granted per calendar month (UTC); 0 means no limit",
		func(p *types.Plan) *int64 { return &p.MonthlyClaims }},
	{"requests-per-second", "REQUESTS PER SECOND", "no limit", fsm.MaxRequestsPerSecond,
		"maximum `number` of claims per second for each API key; 0 means no limit",
		func(p *types.Plan) *int64 { return &p.RequestsPerSecond }},
	{"max-ttl-seconds", "MAX TTL SECONDS", "by node", fsm.MaxTTLMs / 1000,
		"maximum TTL that a request can set, in `seconds`; 0 uses the node settings",
		func(p *types.Plan) *int64 { return &p.MaxTTLSeconds }},
	{"max-body-bytes", "MAX BODY BYTES", "by node", fsm.MaxBodyBytes,
		"maximum size of a saved result's body, in `bytes`; 0 uses the node settings",
		func(p *types.Plan) *int64 { return &p.MaxBodyBytes }},
	{monthlyEvents, "EVENTS PER MONTH", "no limit", fsm.MaxMonthlyClaims,
		"maximum `number` of webhook events accepted per calendar month (UTC); 0 means no limit",
		func(p *types.Plan) *int64 { return &p.MonthlyEvents }},
	{"event-retention", "EVENT DAYS", "180", maxRetentionDays, "number of `days` to keep events; 0 uses the default of 180",
		func(p *types.Plan) *int64 { return &p.EventRetentionDays }},
	{"payload-retention", "PAYLOAD DAYS", "30", maxRetentionDays,
		"number of `days` to keep event payloads, subject to the tenant's payload policy; 0 uses the default of 30",
		func(p *types.Plan) *int64 { return &p.PayloadRetentionDays }},
	{"max-stored-bytes", "STORED BYTES", "no limit", fsm.MaxMonthlyClaims,
		"maximum total size of locks, results and events, in `bytes`; at the limit, new locks and events are rejected; 0 means no limit",
		func(p *types.Plan) *int64 { return &p.MaxStoredBytes }},
	{"max-events", "STORED EVENTS", "default", fsm.MaxMonthlyClaims,
		"maximum `number` of stored events; 0 uses the default of 5,000,000",
		func(p *types.Plan) *int64 { return &p.MaxEvents }},
	{"max-event-bytes", "EVENT BYTES", "default", fsm.MaxMonthlyClaims,
		"maximum total size of stored events, in `bytes`; 0 uses the default of 32 GiB; if both this and --max-events are 0, " +
			"delivered and ignored events have a separate limit of 256 MiB",
		func(p *types.Plan) *int64 { return &p.MaxEventBytes }},
}

const monthlyEvents = "monthly-events"

// planLimit describes one limit of a plan, for its flag and its column.
type planLimit struct {
	flag   string
	column string
	zero   string // the text that the column shows for 0
	high   int64  // the largest value
	usage  string
	of     func(*types.Plan) *int64 // returns the limit's field in a plan
}

// planSetFlags are the flags of plan set.
type planSetFlags struct {
	limits   []int64 // in the order of planLimits
	onExceed string
}

func (s *planSetFlags) addTo(cmd *cobra.Command) {
	s.limits = make([]int64, len(planLimits))
	for i, l := range planLimits {
		cmd.Flags().Int64Var(&s.limits[i], l.flag, 0, l.usage)
	}
	cmd.Flags().StringVar(&s.onExceed, "on-exceed", "",
		"action for events that exceed --monthly-events: "+words.OneOf(onExceedWords)+" (held events are kept until you replay them)")
	cli.OfferChoices(cmd, "on-exceed", onExceedWords)
}

// check refuses invalid values.
func (s *planSetFlags) check(cmd *cobra.Command) error {
	for i, l := range planLimits {
		if err := cli.InRange(l.flag, s.limits[i], 0, l.high); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("on-exceed") && !slices.Contains(onExceedWords, s.onExceed) {
		return cli.UsageErrorf("--on-exceed: invalid value %q; it must be %s", cli.Shorten(s.onExceed), words.OneOf(onExceedWords))
	}
	return nil
}

// change returns a copy of plan with the values of the flags that were given.
func (s *planSetFlags) change(cmd *cobra.Command, plan types.Plan) types.Plan {
	for i, l := range planLimits {
		if cmd.Flags().Changed(l.flag) {
			*l.of(&plan) = s.limits[i]
		}
	}
	plan.OnExceed = cmp.Or(s.onExceed, plan.OnExceed)
	return plan
}

func newPlanSet(f *cli.AdminFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create a plan or update its limits",
		Long: `Create a plan, or update the limits that you specify. A new plan has no limits other than the ones
that you specify.

The command reads the plan and then writes it back in full. If two people update the same plan at
the same time, one change can overwrite the other.`,
		Example: `  syllecta plan set gold --monthly-claims 1000000 --max-ttl-seconds 604800
  syllecta plan set gold --monthly-events 50000 --on-exceed hold --payload-retention 7
  syllecta plan set gold --requests-per-second 0 --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completePlans(f, unlimitedPlan)),
	}
	var given planSetFlags
	given.addTo(cmd)
	cmd.RunE = f.AsAdmin(func(ctx context.Context, c *client.Client, args []string) error {
		if err := given.check(cmd); err != nil {
			return err
		}
		before, err := c.Plan(ctx, args[0])
		isNew := client.CodeOf(err) == cli.CodeNotFound
		if isNew {
			before = &types.Plan{Name: args[0]}
		} else if err != nil {
			return err
		}

		after := given.change(cmd, *before)
		kept, err := c.PutPlan(ctx, after)
		return f.Print(kept, err, func() error {
			if err := printPlans(f.Term, *kept); err != nil {
				return err
			}
			return f.Term.Say("%s", describeChange(before, &after, isNew))
		})
	})
	return cmd
}

// describeChange says whether the plan is new, and which limits have changed.
func describeChange(before, after *types.Plan, isNew bool) string {
	if isNew {
		return fmt.Sprintf("created plan %s; assign it to a tenant with: syllecta tenant update SLUG --plan %[1]s", after.Name)
	}
	var changes []string
	for _, l := range planLimits {
		was := *l.of(before)
		is := *l.of(after)
		if was != is {
			changes = append(changes, fmt.Sprintf("%s from %d to %d", l.flag, was, is))
		}
	}
	if before.OnExceed != after.OnExceed {
		changes = append(changes, fmt.Sprintf("on-exceed from %s to %s", cmp.Or(before.OnExceed, onExceedWords[0]),
			after.OnExceed))
	}
	if len(changes) == 0 {
		return fmt.Sprintf("plan %s is unchanged", after.Name)
	}
	return fmt.Sprintf("updated plan %s: %s", after.Name, strings.Join(changes, ", "))
}

func printPlans(t *cli.Terminal, plans ...types.Plan) error {
	columns := []any{"NAME"}
	for _, l := range planLimits {
		columns = append(columns, l.column)
	}
	w := t.NewTable(columns...)
	for _, p := range plans {
		cells := []string{p.Name}
		for _, l := range planLimits {
			cell := cli.LimitOr(*l.of(&p), l.zero)
			if l.flag == monthlyEvents && p.MonthlyEvents > 0 && p.OnExceed == onExceedWords[1] {
				cell += ", then " + p.OnExceed
			}
			cells = append(cells, cell)
		}
		w.AppendRow(cli.Row(cells...))
	}
	return t.PrintTable(w)
}
