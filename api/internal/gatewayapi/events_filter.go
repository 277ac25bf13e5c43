package gatewayapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/webhook"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// providerName returns the name under which a provider's sources and events are stored. It takes an alias, and any case.
func providerName(typed string) (name string, known bool) {
	if p, known := webhook.ProviderNamed(input.Value(typed)); known {
		return p.Name, true
	}
	return input.Choice(typed, fsm.OwnProvider)
}

// sourceName returns the name of a source as it is stored.
func sourceName(typed string) string {
	if name := input.Value(typed); name != "" { // an empty one would select all
		return strings.ToLower(name)
	}
	return typed
}

// whyNoEvents explains a query that has found nothing, or returns "". It is a note and no problem, because the events of a deleted
// source can still be selected.
func whyNoEvents(dir *fsm.Directory, q *fsm.EventQuery) string {
	if why := cmp.Or(whyNoSource(dir, q), whyNoDestination(dir, q, q.Destination)); why != "" || q.Type == "" {
		return why
	}
	return fmt.Sprintf("no event that the other filters select has a type like %q; each name of a type counts, in the same case, "+
		"and * stands for any characters", q.Type)
}

// selectedDestinations returns the destinations of the sources that a query selects.
func selectedDestinations(dir *fsm.Directory, q *fsm.EventQuery) []*fsm.Source {
	return slices.DeleteFunc(slices.Clone(dir.Sources(q.Tenant)), func(s *fsm.Source) bool {
		return q.Provider != "" && s.Provider != q.Provider || q.Source != "" && s.Name != q.Source
	})
}

// maxNamedDestinations keeps a note short: a tenant may have hundreds of destinations.
const maxNamedDestinations = 20

// whyNoDestination names the destinations of the selected sources if none has that name. Otherwise it returns "".
func whyNoDestination(dir *fsm.Directory, q *fsm.EventQuery, name string) string {
	var names []string
	for _, s := range selectedDestinations(dir, q) {
		names = append(names, s.DestinationName())
	}
	if name == "" || slices.Contains(names, name) {
		return ""
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > maxNamedDestinations {
		names = append(names[:maxNamedDestinations], "and more")
	}
	return fmt.Sprintf("no destination has the name %q; the destinations are: %s", name, cmp.Or(strings.Join(names, ", "), "none"))
}

// whyNoSource says that the provider or the source of a query does not exist, or returns "".
func whyNoSource(dir *fsm.Directory, q *fsm.EventQuery) string {
	if _, known := providerName(q.Provider); q.Provider != "" && !known {
		return fmt.Sprintf("there is no provider %q; there are %s, %s", q.Provider, strings.Join(providerNames(), ", "), fsm.OwnProvider)
	}
	if len(selectedDestinations(dir, q)) > 0 || q.Provider == "" && q.Source == "" {
		return ""
	}
	note := "the tenant has no source"
	if q.Source != "" {
		note += fmt.Sprintf(" %q", q.Source)
	}
	if q.Provider != "" {
		note += " of " + q.Provider
	}
	return note
}
