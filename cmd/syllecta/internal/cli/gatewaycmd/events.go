package gatewaycmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/words"
)

const (
	defaultEventsLimit = 50
	maxEventsLimit     = 10_000
)

// eventStatuses are the values that `events list --status` accepts.
var eventStatuses = []string{"queued", "processed", "delivery_failed", "held", "ignored", "cached", "payload_mismatch", "unmatched"}

func newEvents(t *cli.Terminal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Inspect and replay webhook events",
		Long: `Inspect webhook events and their deliveries, and replay events. The statuses are:

  queued           waiting for the next delivery attempt
  processed        delivered successfully
  delivery_failed  a dead letter: every attempt in the retry schedule failed
  held             over the plan's limit, a disabled source or destination, or a suspended tenant
  ignored          not delivered: no destination, or ignored by hand
  cached           a duplicate, which was not delivered again

The --status filter accepts two more values. "--status payload_mismatch" selects events that had a
duplicate with a different payload. "--status unmatched" selects events that were ignored because
they matched no destination. The tenant's payload policy determines whether the payloads of
unmatched events are kept.

If you use the admin token, specify the tenant with --tenant. An API key always acts on its own
tenant, and needs the events:read permission to view events and webhooks:write to change them.`,
		Example: `  syllecta events list --tenant shop --status delivery_failed
  syllecta events replay --tenant shop --status delivery_failed --from 2026-11-01 --dry-run
  syllecta events tail --api-key-file key`,
	}
	f := cli.NewTenantFlags(t)
	f.HintAtList("events", "events list")
	f.AddTo(cmd, cli.OneTenantUsage)
	cmd.AddCommand(cli.ReadOnly(newEventsList(f), newEventsSearch(f), newEventsShow(f), newEventsTail(f))...)
	cmd.AddCommand(newEventsReplay(f), newEventsIgnore(f), newEventsForget(f), newEventsErase(f))
	return cmd
}

// eventFilter has the flags that select events.
type eventFilter struct {
	types.EventFilter
	status string
}

// addTo adds the flags of the filter to a command. The parameter `allowed` lists the values that --status accepts. If it is
// nil, addTo omits --status, --from and --to.
func (f *eventFilter) addTo(cmd *cobra.Command, allowed []string) {
	flags := cmd.Flags()
	flags.StringVar(&f.Provider, "provider", "", "filter by provider `name`, such as stripe")
	flags.StringVar(&f.Source, "source", "", "filter by source `name`, without the provider: \"eu\" for stripe/eu, \"default\" for stripe")
	flags.StringVar(&f.Destination, "destination", "", "filter by destination `name`; a source's first destination is named \"default\"")
	flags.StringVar(&f.Type, "type", "",
		"filter by event `type`: Syllecta's (payment.refunded), the provider's (charge.refunded) or the fine type (failed:permanent); "+
			"* matches any characters")
	for _, name := range []string{"provider", "source", "destination", "type"} {
		cli.CompleteFlag(cmd, name, cobra.NoFileCompletions)
	}
	if allowed == nil {
		return
	}
	flags.StringVar(&f.status, "status", "", "filter by `status`: "+words.OneOf(allowed))
	flags.StringVar(&f.From, "from", "",
		"only events received since this `instant`: a date, a time such as \"2026-11-30 12:00\" (UTC), or 1h for an hour ago")
	flags.StringVar(&f.To, "to", "", "only events received before this `instant`; a date includes that whole day (UTC)")
	cli.OfferChoices(cmd, "status", allowed)
	cli.CompleteFlag(cmd, "from", cobra.NoFileCompletions)
	cli.CompleteFlag(cmd, "to", cobra.NoFileCompletions)
}

// check converts the values to the form that the API expects, and refuses values that no node accepts.
func (f *eventFilter) check(cmd *cobra.Command, allowed []string) error {
	f.status = types.EventStatus(f.status)
	if cmd.Flags().Changed("status") && !slices.Contains(allowed, f.status) {
		return cli.UsageErrorf("--status: invalid value %q; it must be %s", cli.Shorten(f.status), words.OneOf(allowed))
	}

	now := time.Now().UTC().Truncate(time.Millisecond)
	if err := cmp.Or(cli.ReadPeriodEnd(cmd, "from", &f.From, now), cli.ReadPeriodEnd(cmd, "to", &f.To, now)); err != nil {
		return err
	}

	f.Provider = providerName(f.Provider)
	for _, name := range []string{"provider", "source", "destination", "type"} {
		if cmd.Flags().Changed(name) && cmd.Flags().Lookup(name).Value.String() == "" {
			return cli.UsageErrorf("--%s: it must not be empty", name)
		}
	}
	return nil
}

// completeEvents returns a shell completion that offers the ids of the newest events for the first argument.
func completeEvents(f *cli.TenantFlags) cobra.CompletionFunc {
	newest := func(c *client.Client, ctx context.Context) (*types.EventPage, error) {
		return c.Events(ctx, types.EventQuery{Counts: new(false)})
	}
	return cli.CompleteFirst(cli.CompleteWith(f.Client, newest, func(page *types.EventPage) (offers []cobra.Completion) {
		for _, e := range page.Events {
			offers = append(offers, cli.Offer(e.EventID, e.Provider+"/"+e.Source+" "+e.Type+" "+e.Status))
		}
		return offers
	}))
}

func newEventsList(f *cli.TenantFlags) *cobra.Command {
	var filter eventFilter
	var cursor string
	var limit int
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List events, newest first, with counts by provider and status",
		Long: `List events, newest first, with counts by provider and status.

The counts include all events that match --provider, --source, --destination, --type, --from and
--to. The CACHED column counts each duplicate webhook once, as "syllecta usage" does. The other
columns count a webhook once for each of its destinations.`,
		Example: `  syllecta events list --tenant shop
  syllecta events list --tenant shop --status cached --provider stripe
  syllecta events list --api-key-file key --type 'payment.*' --from 2026-11-01 --limit 1000 --json`,
	}
	filter.addTo(cmd, eventStatuses)
	cmd.Flags().IntVar(&limit, "limit", defaultEventsLimit, "maximum `number` of events to list")
	idPrefix := cmd.Flags().String("id-prefix", "", "only events whose Syllecta ID or provider ID starts with this `text`")
	cmd.Flags().StringVar(&cursor, "cursor", "", "continue from the `cursor` that the previous page returned")
	cli.CompleteFlag(cmd, "cursor", cobra.NoFileCompletions)
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, _ []string) error {
		if err := filter.check(cmd, eventStatuses); err != nil {
			return err
		}
		if err := cli.InRange("limit", limit, 1, maxEventsLimit); err != nil {
			return err
		}
		query := types.EventQuery{EventFilter: filter.EventFilter, Status: filter.status, IDPrefix: *idPrefix, Cursor: cursor}
		found, err := listEvents(ctx, c, query, limit)
		return f.Print(found, err, func() error { return printEvents(f.Term, found) })
	})
	return cmd
}

// eventPageEvents is the largest number of events in one response.
const eventPageEvents = 500

// listEvents requests pages until it has `limit` events or no page is left. It returns the events as one page.
func listEvents(ctx context.Context, c *client.Client, query types.EventQuery, limit int) (*types.EventPage, error) {
	all := &types.EventPage{Events: []types.Event{}}
	for {
		query.Limit = int64(min(limit-len(all.Events), eventPageEvents))
		page, err := c.Events(ctx, query)
		if err != nil {
			return nil, err
		}
		if page.Counts != nil {
			all.Counts = page.Counts
			all.HistorySince = page.HistorySince
		}
		all.Events = append(all.Events, page.Events...)
		all.Note = page.Note
		all.NextCursor = page.NextCursor
		query.Cursor = page.NextCursor
		if page.NextCursor == "" || len(all.Events) >= limit {
			return all, nil
		}
	}
}

func newEventsShow(f *cli.TenantFlags) *cobra.Command {
	var raw, large bool
	cmd := &cobra.Command{
		Use:   "show EVENT",
		Short: "Show an event with its delivery attempts, duplicates and payload",
		Long: `Show an event with its delivery attempts, its duplicates, and whatever is still stored of its
payload.

Sensitive values are masked. If the tenant's payload policy is raw_debug_window, you can reveal them
with --raw.`,
		Example: `  syllecta events show evt_0000000000001c9n6bq1v3k2fg --tenant shop
  syllecta events show evt_0000000000001c9n6bq1v3k2fg --api-key-file key --raw --json`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cli.CompleteFirst(completeEvents(f)),
	}
	cmd.Flags().BoolVar(&raw, "raw", false, "show sensitive values unmasked, if the tenant's payload policy allows it")
	cmd.Flags().BoolVar(&large, "large", false, "show the payload even if it was larger than about 1 MiB when the provider sent it")
	cmd.RunE = f.ForTenant(func(ctx context.Context, c *client.Client, args []string) error {
		found, err := c.Event(ctx, args[0], types.PayloadQuery{Raw: raw, Large: large})
		if client.CodeOf(err) == cli.CodeNotFound {
			return explainUnknownEvent(ctx, f, c, args[0], err)
		}
		return f.Print(found, err, func() error {
			if err := printEvent(f.Term, found); err != nil {
				return err
			}
			if raw {
				f.Term.Note(whyStillMasked(found, f.Tenant()))
			}
			return nil
		})
	})
	return cmd
}

// whyStillMasked explains why --raw has not revealed an event's sensitive values. It returns "" if nothing is masked. The tenant
// is "" if the caller gave only an API key.
func whyStillMasked(e *types.Event, tenant string) string {
	switch {
	case e.PayloadForm == "redacted":
		return "--raw cannot reveal sensitive values, because the redacted_payload policy kept only a redacted copy of this payload"
	case e.Masked != nil && *e.Masked:
		return "sensitive values are still masked, because --raw requires the payload policy raw_debug_window, " +
			"which also keeps payloads for up to 30 days; an admin can set it with: " +
			"syllecta tenant update " + cli.ShellWord(cmp.Or(tenant, "TENANT")) + " --payload-policy raw_debug_window"
	}
	return ""
}

// maxSuggestedEvents limits the events that explainUnknownEvent suggests. A provider's id can belong to several events, for
// example one for each destination.
const maxSuggestedEvents = 5

// explainUnknownEvent adds to the error notFound what was searched, and which command to try. People often paste the
// provider's id, and Stripe's ids begin with evt_, too.
func explainUnknownEvent(ctx context.Context, f *cli.TenantFlags, c *client.Client, id string, notFound error) error {
	page, err := c.Events(ctx, types.EventQuery{ID: id, Limit: maxSuggestedEvents})
	if err != nil { // the lookup only improves the hint
		return f.WithHint(notFound)
	}
	if len(page.Events) == 0 {
		return fmt.Errorf("%w; Syllecta's and the providers' ids were searched; to search payloads, run: %s",
			notFound, f.WithTenant("syllecta events search "+cli.ShellWord(id)))
	}
	var commands []string
	for _, e := range page.Events {
		commands = append(commands, f.WithTenant("syllecta events show "+cli.ShellWord(e.EventID)))
	}
	return fmt.Errorf("%w; this command takes Syllecta's ids, but that is a provider's id; run: %s",
		notFound, strings.Join(commands, ", or: "))
}

// printEvents prints the events and their counts. If there are more events, it also prints the cursor for listing them.
func printEvents(t *cli.Terminal, found *types.EventPage) error {
	if err := printEventTable(t, found.Events...); err != nil {
		return err
	}
	t.Note(found.Note)
	if err := printCounts(t, found.Counts); err != nil || found.NextCursor == "" {
		return err
	}
	_, err := fmt.Fprintf(t.Err, "note: there are more events; continue with --cursor %s\n", cli.Printable(found.NextCursor))
	return err
}

// maxTypeWidth limits the columns with types, so that one long event type does not widen the whole table.
const maxTypeWidth = 64

// printEventTable prints one row for each event. The provider's id is the last column, where it needs no limit.
func printEventTable(t *cli.Terminal, events ...types.Event) error {
	w := t.NewTable("EVENT", "RECEIVED", "PROVIDER", "SOURCE", "DESTINATION", "TYPE", "STATUS", "ATTEMPTS", "DUPLICATES", "NEXT ATTEMPT",
		"PROVIDER'S TYPE", "PROVIDER'S ID")
	named := slices.ContainsFunc(events, func(e types.Event) bool { return destinationOf(&e) != "" })
	typesDiffer := slices.ContainsFunc(events, func(e types.Event) bool { return e.ProviderRawType != e.Type })
	shorten := func(s string, width int) string { return text.Snip(s, width, "…") }
	w.SetColumnConfigs([]table.ColumnConfig{
		{Name: "DESTINATION", Hidden: !named},
		{Name: "TYPE", WidthMax: maxTypeWidth, WidthMaxEnforcer: shorten},
		{Name: "PROVIDER'S TYPE", WidthMax: maxTypeWidth, WidthMaxEnforcer: shorten, Hidden: !typesDiffer},
	})
	for _, e := range events {
		w.AppendRow(cli.Row(e.EventID, e.ReceivedAt.String(), e.Provider, e.Source, destinationOf(&e), typeText(&e), e.Status,
			strconv.FormatInt(e.Attempts, 10), strconv.FormatInt(e.ReplayCount, 10), e.NextAttemptAt.String(), e.ProviderRawType, e.ID))
	}
	return t.PrintTable(w)
}

// destinationOf returns the name of an event's destination for display. It is "" if the source has only one destination.
func destinationOf(e *types.Event) string {
	if e.Unmatched {
		return "(none matched)"
	}
	return e.Destination
}

// printCounts shows how many events each provider has of each status.
func printCounts(t *cli.Terminal, byProvider map[string]types.EventCounts) error {
	if len(byProvider) == 0 {
		return nil
	}
	w := t.NewTable("PROVIDER", "QUEUED", "PROCESSED", "DELIVERY FAILED", "HELD", "IGNORED", "CACHED")
	for _, provider := range slices.Sorted(maps.Keys(byProvider)) {
		n := byProvider[provider]
		duplicates := cmp.Or(n.CachedWebhooks, n.Cached) // the API omits the first count if the two are equal
		counts := cli.Numbers([]int64{n.Queued, n.Processed, n.DeliveryFailed, n.Held, n.Ignored, duplicates})
		w.AppendRow(cli.Row(append([]string{provider}, counts...)...))
	}
	return printPart(t, w)
}

// printEvent prints an event, followed by its attempts and duplicates if it has any, and by its payload.
func printEvent(t *cli.Terminal, e *types.Event) error {
	if err := printEventTable(t, *e); err != nil {
		return err
	}
	if err := printAttempts(t, e.AttemptLog); err != nil {
		return err
	}
	if err := printDuplicates(t, e.Duplicates); err != nil {
		return err
	}
	_, err := fmt.Fprint(t.Out, payloadText(e))
	return err
}

func printAttempts(t *cli.Terminal, attempts []types.EventAttempt) error {
	if len(attempts) == 0 {
		return nil
	}
	w := t.NewTable("ATTEMPT", "AT", "MS", "STATUS", "ERROR", "REPLAY")
	var answers strings.Builder
	for _, a := range attempts {
		status := ""
		if a.StatusCode != 0 {
			status = strconv.Itoa(a.StatusCode)
		}
		w.AppendRow(cli.Row(strconv.FormatInt(a.Number, 10), a.At.String(), strconv.FormatInt(a.LatencyMs, 10),
			status, a.Error, a.Replay))
		if a.Answer != "" {
			fmt.Fprintf(&answers, "\nThe destination's response to attempt %d:\n", a.Number)
			for line := range strings.Lines(a.Answer) {
				line = strings.ReplaceAll(line, "\t", "  ")
				line = strings.TrimRight(line, "\r\n")
				answers.WriteString("  " + cli.Printable(line) + "\n")
			}
		}
	}
	if err := printPart(t, w); err != nil {
		return err
	}
	return t.PrintText(answers.String() + withheldText(attempts))
}

// withheldText returns a paragraph for each reason why response bodies were withheld, with the numbers of the attempts.
func withheldText(attempts []types.EventAttempt) string {
	numbersByNote := make(map[string][]string)
	for _, a := range attempts {
		if note := a.WithheldNote(); note != "" {
			numbersByNote[note] = append(numbersByNote[note], strconv.FormatInt(a.Number, 10))
		}
	}
	var b strings.Builder
	for _, note := range slices.Sorted(maps.Keys(numbersByNote)) {
		numbers := numbersByNote[note]
		label := words.Form(len(numbers), "Attempt", "Attempts")
		fmt.Fprintf(&b, "\n%s %s: %s\n", label, strings.Join(numbers, ", "), cli.Printable(note))
	}
	return b.String()
}

// printDuplicates prints the oldest duplicate first, as printAttempts does. The API lists them newest first.
func printDuplicates(t *cli.Terminal, duplicates []types.Duplicate) error {
	if len(duplicates) == 0 {
		return nil
	}
	w := t.NewTable("DUPLICATE AT", "SOURCE")
	for _, d := range slices.Backward(duplicates) {
		w.AppendRow(cli.Row(d.At.String(), d.Source))
	}
	return printPart(t, w)
}

// printPart prints an empty line and a table, so that the table stands apart from earlier output.
func printPart(t *cli.Terminal, w table.Writer) error {
	if _, err := fmt.Fprintln(t.Out); err != nil {
		return err
	}
	return t.PrintTable(w)
}

// payloadText returns the text that follows an event's tables: remarks about the event, then its headers, and then its
// payload or the reason why the payload is not shown.
func payloadText(e *types.Event) string {
	if e.Erased {
		return "\nThe event was erased. It cannot be delivered again.\n"
	}
	var parts []string
	if e.Unmatched {
		next := "have the provider send the event again."
		if e.PayloadForm == "raw" {
			next = "replay the event."
		}
		parts = append(parts,
			"No destination matches this event. Change a destination's --event-types, --filter or --callback-url, then "+next)
	}
	if e.Status == "held" && e.ReplayError != "" {
		parts = append(parts, "A replay is not possible: "+cli.Printable(e.ReplayError)+".")
	}
	if e.Forgotten {
		parts = append(parts, "The event was forgotten, so one resend from the provider is accepted as a new event.")
	}
	if e.Resent {
		parts = append(parts, "This is the resend of a forgotten event, with an Idempotency-Key of its own.")
	}
	if e.PayloadMismatch {
		parts = append(parts, "A duplicate had a different payload; this is the first one.")
	}
	var headers []string
	for _, name := range slices.Sorted(maps.Keys(e.Headers)) {
		for _, value := range e.Headers[name] {
			headers = append(headers, cli.Printable(name+": "+value))
		}
	}
	if len(headers) > 0 {
		parts = append(parts, strings.Join(headers, "\n"))
	}
	switch {
	case e.PayloadError != "":
		parts = append(parts, "The payload is not shown: "+cli.Printable(e.PayloadError))
	case e.Headers["Content-Length"] != nil: // only an event without a body has that header
		parts = append(parts, "The request had no body. The event consists of its headers.")
	case len(e.Payload) == 0:
		parts = append(parts, "The payload is no longer stored; see the tenant's payload policy.")
	default:
		parts = append(parts, cli.IndentedJSON(e.Payload))
	}
	return "\n" + strings.Join(parts, "\n\n") + "\n"
}
