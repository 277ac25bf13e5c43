package gatewaycmd

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/fsm"
)

// destinationTable returns a table with one line for each destination.
func destinationTable(t *cli.Terminal, list []types.Destination) table.Writer {
	w := t.NewTable("DESTINATION", "STATE", "DELIVERIES", "QUEUED", "EVENT TYPES", "URL")
	for i := range list {
		x := list[i].AsSource()
		r := cli.Row(list[i].Name, "", "", strconv.FormatInt(x.Delivery.Queued, 10), takenText(x), x.CallbackURL)
		if x.CallbackURL == fsm.ListenerURL {
			r[5] = listenersText(x)
		}
		r[1], r[2] = stateCells(t, x)
		w.AppendRow(r)
	}
	return w
}

// listenersText says whether listeners are connected to a destination, and with which keys.
func listenersText(x *types.Source) string {
	if len(x.ListenerKeys) == 0 {
		return x.Delivery.ListenerText()
	}
	var keys []string
	for _, key := range x.ListenerKeys {
		keys = append(keys, keyText(key))
	}
	return x.Delivery.ListenerText() + " with " + strings.Join(keys, ", ")
}

func keyText(key types.ListenerKey) string {
	switch {
	case key.ID == "":
		return "the " + key.Name
	case key.Name == "":
		return key.ID
	}
	return strconv.Quote(key.Name) + " (" + key.ID + ")"
}

func patternsText(x *types.Source) string { return cmp.Or(strings.Join(x.EventTypes, ","), "all") }

// reportDestination prints a destination, and its signing secret if the response contains it.
func reportDestination(f *cli.TenantFlags, d *types.Destination, err error) error {
	if err == nil {
		warnOfClearedHeaders(f.Term, d.ClearedHeaders)
		warnOfResignSecret(f.Term, d.ResignWarning)
	}
	return f.Print(d, err, func() error {
		x := d.AsSource()
		w := f.Term.NewTable("FIELD", "VALUE")
		basics := [][2]string{
			{"destination", d.Name}, {"state", stateWithReason(x)}, {"url", urlText(x)}, {"event types", patternsText(x)},
		}
		lines := slices.Concat(basics, filterLines(x), attemptLines(x), timeLines(x), deliveryLines(f, &x.Delivery), roomLines(x.Room))
		lines = append(lines, stuckSummary(f, "stuck", d.Delivery.Stuck)...)
		for _, line := range lines {
			w.AppendRow(cli.Row(line[0], line[1]))
		}
		if err := printSteps(f.Term, leadingSecretStep(f.Term, x)); err != nil {
			return err
		}
		if err := printWithSigning(f.Term, w, x); err != nil {
			return err
		}
		return printTrailingSecret(f.Term, x)
	})
}

// describeDeliveries summarises the deliveries to all destinations of a source, in a few words and a colour. If the source
// has several destinations, the summary names those that fail.
func describeDeliveries(x *types.Source) (summary string, colour text.Color) {
	if len(x.Destinations) == 0 {
		summary, colour = describeDelivery(&x.Delivery)
		delivers := x.CallbackURL != "" && x.Enabled
		if summary == "ok" && !delivers {
			summary = "none"
		}
		return summary, colour
	}

	summary = "none"
	colour = text.Reset
	var failing []string
	onlyStuck := true
	for i := range x.Destinations {
		state, stateColour := describeDeliveries(x.Destinations[i].AsSource())
		if stateColour != text.Reset {
			failing = append(failing, x.Destinations[i].Name)
			onlyStuck = onlyStuck && state == partlyStuck
		}
		// Keep the worst state. Red outranks yellow, which outranks "ok", which outranks "none".
		replacesHarmless := colour == text.Reset && state != "none"
		if stateColour == text.FgRed || replacesHarmless {
			summary = state
			colour = stateColour
		}
	}

	if len(failing) > 1 && !onlyStuck {
		summary = "failing"
	}
	if len(failing) > 0 {
		summary += ": " + strings.Join(failing, ", ")
	}
	return summary, colour
}
