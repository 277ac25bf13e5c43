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
	"github.com/syllecta/syllecta/internal/input"
)

// destinationTable returns a table with one line for each destination.
func destinationTable(t *cli.Terminal, list []types.Destination) table.Writer {
	w := t.NewTable("DESTINATION", "STATE", "DELIVERIES", "QUEUED", "EVENT TYPES", "URL")
	for i := range list {
		x := list[i].AsSource()
		r := cli.Row(list[i].Name, "", "", queuedText(x), takenText(x), x.CallbackURL)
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

// patternsText returns the event types as --event-types takes them, so a type with a space has quotes.
func patternsText(x *types.Source) string {
	var patterns []string
	for _, pattern := range x.EventTypes {
		patterns = append(patterns, input.FormatPatterns([]string{pattern}))
	}
	return cmp.Or(strings.Join(patterns, ","), "all")
}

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
		lines := slices.Concat(basics, filterLines(x), attemptLines(x), timeLines(x),
			[][2]string{deliveriesLine(x)}, deliveryLines(f, &x.Delivery), roomLines(x.Room))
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
// has several destinations, the summary names those that fail, or else those whose state is unknown.
func describeDeliveries(x *types.Source) (summary string, colour text.Color) {
	if len(x.Destinations) == 0 {
		return describeDestination(x)
	}

	namesByState := make(map[string][]string)
	var failing []string
	for i := range x.Destinations {
		name := x.Destinations[i].Name
		state, stateColour := describeDestination(x.Destinations[i].AsSource())
		namesByState[state] = append(namesByState[state], name)
		if stateColour == text.Reset {
			continue
		}
		failing = append(failing, name)
		if colour != text.FgRed { // red outranks yellow
			summary = state
			colour = stateColour
		}
	}

	unknown := namesByState[deliveriesUnknown]
	switch {
	case namesByState[deliveriesHeld] != nil: // the cause holds all destinations of the tenant
		return deliveriesHeld, text.FgYellow
	case failing != nil:
		if len(failing) > 1 {
			summary = commonState(len(failing), namesByState)
		}
		return summary + ": " + strings.Join(failing, ", "), colour
	case unknown != nil && namesByState[deliveriesOK] != nil:
		return deliveriesUnknown + ": " + strings.Join(unknown, ", "), text.Reset
	case unknown != nil:
		return deliveriesUnknown, text.Reset
	case namesByState[deliveriesOK] != nil:
		return deliveriesOK, text.Reset
	}
	return deliveriesNone, text.Reset
}

// commonState returns one state for several destinations that need attention.
func commonState(destinations int, namesByState map[string][]string) string {
	stuck := len(namesByState[partlyStuck])
	switch destinations {
	case stuck:
		return partlyStuck
	case stuck + len(namesByState[deliveriesRetrying]):
		return deliveriesRetrying
	}
	return "failing"
}

// describeDestination is describeDeliveries for a single destination.
func describeDestination(x *types.Source) (state string, colour text.Color) {
	delivers := x.CallbackURL != "" && x.Enabled
	if delivers && x.Delivery.Held {
		return deliveriesHeld, text.FgYellow
	}
	state, colour = describeDelivery(&x.Delivery)
	if colour == text.Reset && !delivers {
		state = deliveriesNone
	}
	return state, colour
}
