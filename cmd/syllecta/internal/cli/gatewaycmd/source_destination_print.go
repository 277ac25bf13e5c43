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
)

// destinationTable has one line for each destination.
func destinationTable(t *cli.Terminal, list []types.Destination) table.Writer {
	w := t.NewTable("DESTINATION", "STATE", "DELIVERIES", "QUEUED", "EVENT TYPES", "URL")
	for i := range list {
		x := list[i].AsSource()
		r := cli.Row(list[i].Name, "", "", strconv.FormatInt(x.Delivery.Queued, 10), takenText(x), x.CallbackURL)
		r[1], r[2] = stateCells(t, x)
		w.AppendRow(r)
	}
	return w
}

func patternsText(x *types.Source) string { return cmp.Or(strings.Join(x.EventTypes, ","), "all") }

// reportDestination prints a destination, and its signing secret if the response contains it.
func reportDestination(f *cli.TenantFlags, d *types.Destination, err error) error {
	if err == nil {
		warnOfClearedHeaders(f.Term, d.ClearedHeaders)
	}
	return f.Print(d, err, func() error {
		x := d.AsSource()
		w := f.Term.NewTable("FIELD", "VALUE")
		for _, line := range slices.Concat([][2]string{
			{"destination", d.Name}, {"state", stateWithReason(x)}, {"url", urlText(x)}, {"event types", patternsText(x)},
		}, filterLines(x), attemptLines(x), timeLines(x), deliveryLines(&x.Delivery), roomLines(x.Room)) {
			w.AppendRow(cli.Row(line[0], line[1]))
		}
		return printWithSigning(f.Term, w, x)
	})
}

// describeDeliveries is describeDelivery for all destinations of a source. Of several, it names those that fail.
func describeDeliveries(x *types.Source) (words string, colour text.Color) {
	if len(x.Destinations) == 0 {
		if words, colour = describeDelivery(&x.Delivery); words == "ok" && (x.CallbackURL == "" || !x.Enabled) {
			words = "none"
		}
		return words, colour
	}
	words, colour = "none", text.Reset
	var failing []string
	for i := range x.Destinations {
		w, c := describeDeliveries(x.Destinations[i].AsSource())
		if c != text.Reset {
			failing = append(failing, x.Destinations[i].Name)
		}
		if c == text.FgRed || colour == text.Reset && w != "none" {
			words, colour = w, c
		}
	}
	if len(failing) > 1 {
		words = "failing"
	}
	if len(failing) > 0 {
		words += ": " + strings.Join(failing, ", ")
	}
	return words, colour
}
