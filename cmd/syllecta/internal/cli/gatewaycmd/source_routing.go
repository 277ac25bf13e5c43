package gatewaycmd

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

// routingFlags are the flags that name fields of the payload.
type routingFlags struct {
	filter  []string
	orderBy string
}

func (r *routingFlags) addFilterTo(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&r.filter, "filter", nil,
		"deliver only events whose payload matches `POINTER=VALUE`, such as '/data/currency=eur', or whose header matches "+
			"header:NAME=VALUE; repeat for more values or fields; \"\" matches all events")
}

func (r *routingFlags) addOrderTo(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.orderBy, "order-by", "",
		"keep events in order if they have the same value at this JSON `pointer`, such as /customer/id, or in header:NAME; \"\" uses the "+
			"default ordering")
}

// read copies the values of the flags that the user gave into the settings `to`.
func (r *routingFlags) read(cmd *cobra.Command, to *types.SourceSettings) error {
	to.OrderBy = cli.IfGiven(cmd, "order-by", &r.orderBy)
	if !cmd.Flags().Changed("filter") {
		return nil
	}
	to.Filter = map[string][]string{}
	for _, text := range r.filter {
		pointer, value, found := strings.Cut(text, "=")
		namesField := strings.HasPrefix(pointer, "/") || strings.HasPrefix(pointer, "header:")
		switch {
		case text == "":
		case !found || !namesField:
			return cli.UsageErrorf("--filter: %q is invalid; use POINTER=VALUE, such as /data/currency=eur, or header:NAME=VALUE",
				cli.Shorten(text))
		default:
			to.Filter[pointer] = append(to.Filter[pointer], value)
		}
	}
	return nil
}

// filterLines returns a line for each field of a destination's filter. It quotes the values, so that a value which contains
// a comma is not mistaken for two values.
func filterLines(x *types.Source) (lines [][2]string) {
	for _, pointer := range slices.Sorted(maps.Keys(x.Filter)) {
		var values []string
		for _, value := range x.Filter[pointer] {
			values = append(values, strconv.Quote(value))
		}
		lines = append(lines, [2]string{"filter", pointer + " is " + strings.Join(values, " or ")})
	}
	return lines
}

// takenText summarises which events a destination receives.
func takenText(x *types.Source) string {
	if len(x.Filter) > 0 {
		return patternsText(x) + " (filtered)"
	}
	return patternsText(x)
}

// typeText returns an event's type, followed by its finer type if it has one. A finer type such as page.messaging:echo,
// which already contains the type, is shown alone.
func typeText(e *types.Event) string {
	if e.FineType == "" || e.Type == "" || strings.HasPrefix(e.FineType, e.Type+":") {
		return cmp.Or(e.FineType, e.Type)
	}
	return e.Type + " (" + e.FineType + ")"
}
