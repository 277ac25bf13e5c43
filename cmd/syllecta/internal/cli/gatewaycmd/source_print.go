package gatewaycmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/deliverydefaults"
	"github.com/syllecta/syllecta/internal/stucktext"
)

// listedSource is a source in a list. Tenant, the tenant's slug, is set only if the list has the sources of all tenants.
type listedSource struct {
	Tenant string `json:"tenant,omitzero"`
	types.Source
}

// printSources prints one line for each source.
func printSources(t *cli.Terminal, list []listedSource, allTenants bool) error {
	w := t.NewTable("TENANT", "ID", "SOURCE", "STATE", "DELIVERIES", "QUEUED", "SECRETS", "DESTINATION", "WEBHOOKS COME IN AT")
	w.SetColumnConfigs([]table.ColumnConfig{{Name: "TENANT", Hidden: !allTenants}})
	for i := range list {
		x := &list[i].Source
		to := x.CallbackURL
		if n := len(x.Destinations); n > 0 {
			to = cli.Count(n, "destination")
		}
		r := cli.Row(list[i].Tenant, x.ID, sourceTitle(x), "", "",
			queuedText(x), strconv.Itoa(len(x.Secrets)), to, x.IngressPath)
		r[3], r[4] = stateCells(t, x)
		w.AppendRow(r)
	}
	return t.PrintTable(w)
}

// stateCells returns the state of a source and that of its deliveries. A state that needs attention is coloured.
func stateCells(t *cli.Terminal, x *types.Source) (state, deliveries string) {
	state = cli.Printable(sourceState(x))
	if state != "enabled" {
		state = t.Paint(text.FgRed, state)
	}
	summary, colour := describeDeliveries(x)
	if summary == deliveriesUnknown && x.Failed() > 0 { // otherwise it would look like a new source
		summary += fmt.Sprintf(" (%d failed)", x.Failed())
	}
	deliveries = cli.Printable(summary)
	if colour != text.Reset {
		deliveries = t.Paint(colour, deliveries)
	}
	return state, deliveries
}

func sourceState(x *types.Source) string {
	state := "disabled"
	if x.Enabled {
		state = "enabled"
	}
	if off := x.DisabledDestinations(); len(off) > 0 && len(off) < len(x.Destinations) {
		state = "disabled for " + strings.Join(off, ", ")
	}
	if x.Intake.Refusing != nil {
		state += ", refusing"
	}
	return state
}

func stateWithReason(x *types.Source) string {
	if x.DisabledReason == "" {
		return sourceState(x)
	}
	return sourceState(x) + ": " + x.DisabledReason
}

func urlText(x *types.Source) string {
	if x.CallbackURL == fsm.ListenerURL {
		return listenersText(x)
	}
	return cmp.Or(x.CallbackURL, "none: events are stored, but not delivered")
}

// reportSource prints a source, and its signing secret if the response contains it.
func reportSource(f *cli.TenantFlags, x *types.Source, err error) error {
	return reportSourceWith(f, x, err, printSource)
}

func reportSourceWith(f *cli.TenantFlags, x *types.Source, err error, asText func(*cli.TenantFlags, *types.Source) error) error {
	if err == nil {
		warnOfClearedHeaders(f.Term, x.ClearedHeaders)
		warnOfSecrets(f.Term, x.Secrets...)
		warnOfResignSecrets(f.Term, x)
	}
	return f.Print(x, err, func() error {
		if x.IngressURL == "" && x.IngressPath != "" {
			x.IngressURL = strings.TrimSuffix(f.Addresses()[0], "/") + x.IngressPath
		}
		return asText(f, x)
	})
}

func printSource(f *cli.TenantFlags, x *types.Source) error {
	if err := printSteps(f.Term, leadingSecretStep(f.Term, x)); err != nil {
		return err
	}
	if err := printSourceWith(f, x, endingOf); err != nil {
		return err
	}
	return printTrailingSecret(f.Term, x)
}

func printSourceWith(f *cli.TenantFlags, x *types.Source, describeSecret func(*types.SourceSecret) string) error {
	options, err := json.Marshal(x.Options)
	if err != nil {
		return err
	}

	w := f.Term.NewTable("FIELD", "VALUE")
	lines := [][2]string{
		{"id", x.ID}, {"source", sourceTitle(x)}, {"state", stateWithReason(x)}, {"webhooks come in at", x.IngressURL},
	}
	shared := [][2]string{ // the settings that apply to all destinations
		{"delivers", deliveredForm(x)}, {"options", string(options)}, {"dedupe window", types.Exactly(x.DedupeWindowSeconds)},
	}
	if x.Dedupe != "" {
		shared = append(shared, [2]string{"dedupe", x.Dedupe})
	}
	if x.OrderBy != "" {
		shared = append(shared, [2]string{"order by", x.OrderBy})
	}
	if len(x.Destinations) > 0 {
		// Omit the source's delivery settings and state, because they describe only the first destination.
		lines = slices.Concat(lines, shared, timeLines(x), intakeLines(f, x))
	} else {
		lines = append(lines, [2]string{"destination", urlText(x)})
		if len(x.EventTypes) > 0 {
			lines = append(lines, [2]string{"event types", patternsText(x)})
		}
		lines = append(lines, filterLines(x)...)
		lines = slices.Concat(lines, shared, attemptLines(x), timeLines(x), intakeLines(f, x),
			[][2]string{deliveriesLine(x)}, deliveryLines(f, &x.Delivery), roomLines(x.Room))
	}
	for _, line := range slices.Concat(lines, stuckLines(f, x)) {
		w.AppendRow(cli.Row(line[0], line[1]))
	}
	for i := range x.Secrets {
		s := &x.Secrets[i]
		w.AppendRow(cli.Row("secret "+s.ID, describeSecret(s)+", since "+s.CreatedAt.String()))
	}
	if len(x.Secrets) == 0 {
		w.AppendRow(cli.Row("secrets", "none"))
	}
	return printWithSigning(f.Term, w, x)
}

// attemptLines returns the settings of a destination's attempts.
func attemptLines(x *types.Source) [][2]string {
	lines := [][2]string{
		{"retry delays", retryText(x)},
		{"concurrent deliveries", cli.LimitOr(x.MaxConcurrency, fmt.Sprint(deliverydefaults.Concurrency, " (default)"))},
		{"deliveries per second", cli.LimitOr(x.MaxPerSecond, "no limit (default)")},
	}
	if x.Resigns {
		lines = append(lines, [2]string{"provider's signature", resignText(x)})
	}
	return append(lines, headerLines(x.HeaderNames, x.TimeoutSeconds)...)
}

func timeLines(x *types.Source) [][2]string {
	return [][2]string{{"created", x.CreatedAt.String()}, {"changed", x.UpdatedAt.String()}}
}

// printWithSigning prints the table of fields w, with a row for an old signing secret that is still valid. It then prints the
// destinations if there are several.
func printWithSigning(t *cli.Terminal, w table.Writer, x *types.Source) error {
	if !x.PreviousSigningSecretEndsAt.IsZero() {
		w.AppendRow(cli.Row("old signing secret", "still valid until "+x.PreviousSigningSecretEndsAt.String()))
	}
	err := t.PrintTable(w)
	if all := slices.Concat(x.Destinations, x.TemporaryDestinations); err == nil && len(all) > 0 {
		err = printPart(t, destinationTable(t, all))
	}
	return err
}

// endingOf returns the last characters of a secret, by which people recognise it.
func endingOf(s *types.SourceSecret) string {
	if s.Hint == "" {
		return "too short to show its ending"
	}
	return "ends in " + s.Hint
}

func deliveredForm(x *types.Source) string {
	if x.Raw {
		return "the provider's original body"
	}
	return "normalized JSON"
}

func retryText(x *types.Source) string {
	if len(x.RetryDelaysSeconds) == 0 {
		return types.Exactly(deliverydefaults.DelaySeconds()...) + " (default)"
	}
	return types.Exactly(x.RetryDelaysSeconds...)
}

// These are states of a destination's deliveries.
const (
	deliveriesOK = "ok"
	// partlyStuck is the state of a destination that accepts events, while some keep failing.
	partlyStuck = "partly stuck"
	// deliveriesRetrying means that events wait for a retry, and that the leader has seen no success.
	deliveriesRetrying = "retrying"
	// deliveriesUnknown means that the leader reports no outcome. A new leader knows nothing about earlier successes.
	deliveriesUnknown = "unknown"
	deliveriesHeld    = "held"
	deliveriesNone    = "none"
)

// describeDelivery returns the state of the deliveries in a few words for a table, with its colour.
func describeDelivery(d *types.SourceDelivery) (words string, colour text.Color) {
	succeeded := !d.LastSuccessAt.IsZero()
	// A first attempt is due at once, so only a retry can lie ahead. The margin allows for the difference of two clocks.
	awaitsRetry := time.Until(d.NextAttemptAt.Time) > time.Minute
	switch {
	case d.Breaker != "closed":
		return "breaker " + d.Breaker, text.FgRed
	case !d.FailingSince.IsZero():
		return "failing", text.FgYellow
	case succeeded && d.Stuck != nil:
		return partlyStuck, text.FgYellow
	case succeeded:
		return deliveriesOK, text.Reset
	case d.Stuck != nil || awaitsRetry:
		return deliveriesRetrying, text.FgYellow
	}
	return deliveriesUnknown, text.Reset
}

// deliveriesLine returns the table row with the state of one destination's deliveries. It has space to explain the word.
func deliveriesLine(x *types.Source) [2]string {
	state, _ := describeDeliveries(x)
	switch state {
	case deliveriesOK:
		state += ": last success at " + x.Delivery.LastSuccessAt.String()
	case deliveriesUnknown:
		state += ": no outcome is known since the last election or change of the destination"
	case deliveriesHeld:
		state += ": the tenant is suspended, or all deliveries are held"
	}
	return [2]string{"deliveries", state}
}

// queuedText returns the number of events that wait for a source's destinations, and says how many of them are held.
func queuedText(x *types.Source) string {
	queued := strconv.FormatInt(x.Queued(), 10)
	switch held := x.Held(); held {
	case 0:
		return queued
	case x.Queued():
		return queued + " (held)"
	default:
		return fmt.Sprintf("%s (%d held)", queued, held)
	}
}

// intakeLines returns table rows about the webhooks that the source has accepted and refused, with warnings and next steps.
func intakeLines(f *cli.TenantFlags, x *types.Source) (lines [][2]string) {
	in := &x.Intake
	if !in.LastAcceptedAt.IsZero() {
		lines = append(lines, [2]string{"last webhook accepted", in.LastAcceptedAt.String()})
	}
	if !in.OldestPayloadAt.IsZero() {
		lines = append(lines, [2]string{"oldest delivered payload", in.OldestPayloadAt.String()})
	}
	if r := in.Refusing; r != nil {
		lines = append(lines, [2]string{"rejecting since", r.FirstAt.String() + ", " + cli.Count(r.Count, "webhook")})
	}
	for _, r := range in.Refusals {
		lines = append(lines, [2]string{"rejected", fmt.Sprintf("%d, last at %s: %s", r.Count, r.LastAt, r.Text)})
	}
	stillBlamesOption := func(r types.Refusal) bool { return r.Option != "" && !in.LastAcceptedAt.After(r.LastAt.Time) }
	if slices.ContainsFunc(in.Refusals, stillBlamesOption) {
		lines = append(lines, [2]string{"", "read about the options with: syllecta manual webhooks/other-senders.md"})
	}
	if n := in.AwaitingReplay; n > 0 {
		lines = append(lines,
			[2]string{"kept for replay", cli.Count(n, "event") + " that reached no destination"},
			[2]string{"", f.WithTenant("events list --status ignored --provider " + x.Provider + " --source " + x.Name)})
	}
	if v := in.MixedVersions; len(v) == 2 {
		lines = append(lines,
			[2]string{"warning", "a webhook in API version " + v[1] + " was dropped as a duplicate of one in " + v[0]},
			[2]string{"", "create a separate source for the new version; see: syllecta manual webhooks/providers.md#change-the-api-version"})
	}
	if n := in.PayloadMismatches; n > 0 {
		lines = append(lines,
			[2]string{"mismatched duplicates", "for " + cli.Count(n, "event") + "; some providers change a field in each retry"},
			[2]string{"", f.WithTenant("events list --status payload_mismatch --provider " + x.Provider + " --source " + x.Name)})
	}
	return lines
}

// stuckLines returns table rows about the stuck events of each destination of a source, with the commands that show them.
func stuckLines(f *cli.TenantFlags, x *types.Source) (lines [][2]string) {
	destinations := x.Destinations
	if len(destinations) == 0 {
		destinations = []types.Destination{{Delivery: x.Delivery}}
	}
	for i := range destinations {
		name, stuck := destinations[i].Name, destinations[i].Delivery.Stuck
		if stuck == nil {
			continue
		}
		label := "stuck"
		if name != "" {
			label += " at " + name
		}
		list := f.WithTenant("events list " + stucktext.Filter(x.Provider, x.Name, name, stuck.Type, stuck.OtherTypes))
		lines = slices.Concat(lines, stuckSummary(f, label, stuck), [][2]string{{"", list}})
	}
	return lines
}

// stuckSummary returns table rows that describe stuck events and lead to one of them. stuck may be nil.
func stuckSummary(f *cli.TenantFlags, label string, stuck *types.StuckEvents) [][2]string {
	if stuck == nil {
		return nil
	}
	last := stuck.LastFailure
	text := stucktext.Describe(stuck.Count, stuck.Type, stuck.OtherTypes, last.Error, last.StatusCode)
	return [][2]string{{label, text}, {"", f.WithTenant("events show " + stuck.EventID)}}
}

// roomLines returns table rows for the API's field room: how many more undelivered events and bytes fit, and how long that
// capacity lasts.
func roomLines(r *types.SourceRoom) [][2]string {
	if r == nil {
		return nil
	}
	bytes := fmt.Sprintf("%d MiB", r.Bytes>>20)
	if r.Bytes < 10<<20 {
		bytes = cli.Count(r.Bytes, "byte")
	}
	lines := [][2]string{{"remaining backlog capacity", cli.Count(r.Events, "event") + " or " + bytes}}
	if r.LastsSeconds != nil {
		lasts := types.Roughly(time.Duration(*r.LastsSeconds) * time.Second)
		lines = append(lines, [2]string{"backlog full in", "about " + lasts + " at the recent rate, if nothing is delivered"})
	}
	if r.Disk {
		lines[len(lines)-1][1] += " (limited by free disk space)"
	}
	return lines
}

// deliveryLines returns table rows with the detailed state of a destination's deliveries.
func deliveryLines(f *cli.TenantFlags, d *types.SourceDelivery) [][2]string {
	lines := [][2]string{{"breaker", d.Breaker}}
	if !d.PausedUntil.IsZero() && !d.Held {
		lines = append(lines,
			[2]string{"paused until", d.PausedUntil.String() + ", by " + d.PausedBy},
			[2]string{"", "to resume now, run: " + f.WithTenant("events replay --status queued")})
	}
	if !d.FailingSince.IsZero() {
		lines = append(lines, [2]string{"nothing delivered since", d.FailingSince.String()})
	}
	if f := d.LastFailure; f != nil {
		why := f.Error
		if f.StatusCode != 0 {
			why = fmt.Sprintf("status %d", f.StatusCode)
		}
		lines = append(lines, [2]string{"last attempt", why + " at " + f.At.String()})
	}
	queued := strconv.FormatInt(d.Queued, 10)
	if !d.NextAttemptAt.IsZero() {
		queued += ", next attempt at " + d.NextAttemptAt.String()
	}
	label := "events queued"
	if d.Held {
		label = "events held"
	}
	lines = append(lines, [2]string{"attempts in flight", strconv.Itoa(d.InFlight)}, [2]string{label, queued})
	if d.Failed > 0 {
		lines = append(lines, [2]string{"dead letters", strconv.FormatInt(d.Failed, 10)})
	}
	return lines
}
