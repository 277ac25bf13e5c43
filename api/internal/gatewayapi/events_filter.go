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

// providerName returns the name under which a provider's sources and events are stored. It accepts aliases, and ignores
// case.
func providerName(typed string) (name string, known bool) {
	if p, known := webhook.ProviderNamed(input.Value(typed)); known {
		return p.Name, true
	}
	return input.Choice(typed, fsm.OwnProvider)
}

// sourceName returns the name of a source as it is stored.
func sourceName(typed string) string {
	// If nothing is left after trimming, return the text as it was typed, because an empty name would select all sources.
	if name := input.Value(typed); name != "" {
		return strings.ToLower(name)
	}
	return typed
}

// whyNoEvents returns a note that explains why a query has found nothing, or "" if it has no explanation. An unknown source
// gives only a note and not an error, because a query may select the events of a deleted source.
func whyNoEvents(dir *fsm.Directory, q *fsm.EventQuery) string {
	if why := cmp.Or(whyNoSource(dir, q), whyNoDestination(dir, q, q.Destination)); why != "" {
		return why
	}
	if q.Type == "" {
		return ""
	}
	return fmt.Sprintf("no selected event has a type that matches %q; the pattern is case-sensitive, is compared with "+
		"the normalized, provider and fine types, and can use * for any characters", q.Type)
}

// selectedDestinations returns the destinations of the sources that a query selects.
func selectedDestinations(dir *fsm.Directory, q *fsm.EventQuery) []*fsm.Source {
	return slices.DeleteFunc(slices.Clone(dir.Sources(q.Tenant)), func(s *fsm.Source) bool {
		otherProvider := q.Provider != "" && s.Provider != q.Provider
		otherSource := q.Source != "" && s.Name != q.Source
		return otherProvider || otherSource
	})
}

// maxNamedDestinations limits how many destinations a note lists, because a tenant may have hundreds.
const maxNamedDestinations = 20

// whyNoDestination looks for the given name among the destinations of the sources that q selects. If no destination has that
// name, it returns a note that lists the destinations. It returns "" if the name is found or is empty.
func whyNoDestination(dir *fsm.Directory, q *fsm.EventQuery, name string) string {
	var names []string
	for _, s := range selectedDestinations(dir, q) {
		names = append(names, s.DestinationName())
		for _, temporary := range dir.TemporaryDestinations(s) {
			names = append(names, temporary.Destination)
		}
	}
	if name == "" || slices.Contains(names, name) {
		return ""
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if len(names) > maxNamedDestinations {
		names = append(names[:maxNamedDestinations], "and more")
	}
	return fmt.Sprintf("no destination is named %q; the destinations are: %s", name, cmp.Or(strings.Join(names, ", "), "none"))
}

// whyNoSource returns a note if the provider or the source of a query does not exist. Otherwise it returns "".
func whyNoSource(dir *fsm.Directory, q *fsm.EventQuery) string {
	if _, known := providerName(q.Provider); q.Provider != "" && !known {
		if advice := adviseSourceFlags(dir.Sources(q.Tenant), q.Provider); advice != "" {
			return fmt.Sprintf("unknown provider %q; %s", q.Provider, advice)
		}
		return fmt.Sprintf("unknown provider %q; use one of %s, %s",
			q.Provider, strings.Join(providerNames(), ", "), fsm.OwnProvider)
	}
	selectsAllSources := q.Provider == "" && q.Source == ""
	if selectsAllSources || len(selectedDestinations(dir, q)) > 0 {
		return ""
	}
	if advice := adviseSourceFlags(dir.Sources(q.Tenant), q.Source); advice != "" {
		return "the source filter takes only a source's own name; " + advice
	}
	note := "the tenant has no source"
	if q.Source != "" {
		note += fmt.Sprintf(" %q", q.Source)
	}
	if q.Provider != "" {
		note += " for the provider " + q.Provider
	}
	return note
}

// adviseSourceFlags names the filters for a source that was typed as the source commands take it: PROVIDER, PROVIDER/NAME or
// an id. It returns "" if no source fits. The filters must not accept those forms themselves, because an erasure that has
// always selected nothing would then erase events.
func adviseSourceFlags(sources []*fsm.Source, typed string) string {
	provider, name, hasName := strings.Cut(sourceName(typed), "/")
	provider, _ = providerName(provider)
	if !hasName {
		name = fsm.DefaultSourceName
	}
	usesProvider := false
	for _, s := range sources {
		matchesName := s.Provider == provider && s.Name == name
		if matchesName || strings.EqualFold(s.OriginID(), typed) {
			return fmt.Sprintf("to select that source, use --provider %s --source %s", s.Provider, s.Name)
		}
		usesProvider = usesProvider || s.Provider == provider
	}
	if usesProvider && !hasName {
		return "to select all sources of that provider, use --provider " + provider
	}
	return ""
}
