package backoffice

import (
	"cmp"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/types"
)

// filterNames are the query parameters that select events, apart from "last", which rangeOf reads.
//
// During an upgrade, a node of the last release may receive the list's forms and bulk actions. It would ignore a new
// parameter, and so act on too many events. A new control must therefore send these parameters, with values that the last
// release applies or rejects.
var filterNames = []string{"from", "to", "status", "provider", "source", "destination", "type", "id"}

// addFilters adds the row of filters. sources is nil if the visitor may not see them.
func (l *eventList) addFilters(v *visit, sources *types.SourceList) {
	l.Type = l.query.Get("type")
	l.addTimeFilter(v)
	if sources == nil {
		l.addDestinationFilter(nil)
		return
	}
	l.addDestinationFilter(sources.Sources)
	l.addSourceFilter(sources.Sources)
}

func (l *eventList) addTimeFilter(v *visit) {
	l.Range = pick{Name: "Time", Chosen: l.window.shortName(v.b.cfg.Now().In(v.Zone))}
	for _, r := range eventRanges {
		l.Range.Choices = append(l.Range.Choices, choice{Name: r.Label, Path: l.withRange(r), Current: r == l.window.eventRange})
	}
	if l.window.eventRange == typedRange {
		l.From = pickerValue(l.query.Get("from"), l.window.from.In(v.Zone))
		l.Until = pickerValue(l.query.Get("to"), l.window.to.In(v.Zone))
	}
}

// pickerValue returns what the browser's picker shows for a parameter whose text, such as "12h", means the time `at`. That
// time is zero if the text is empty or was rejected.
func pickerValue(text string, at time.Time) string {
	switch {
	case isPickerValue(text):
		return text
	case at.IsZero():
		return ""
	default:
		return at.Format(localMinute)
	}
}

func isPickerValue(text string) bool {
	at, err := time.Parse(localMinute, text)
	return err == nil && at.Format(localMinute) == text // Parse also accepts an hour of one digit, which browsers reject
}

func (l *eventList) addSourceFilter(sources []types.Source) {
	l.Source = pick{Name: "Source", Chosen: cmp.Or(l.sourceName(), "any")}
	anySource := l.with("provider", "", "source", "", "destination", "")
	l.Source.Choices = []choice{{Name: "any", Path: anySource, Current: l.sourceName() == ""}}
	for _, s := range sources {
		name := sourceName(s.Provider, s.Name)
		l.Source.Choices = append(l.Source.Choices, choice{
			Name: name, Path: l.with("provider", s.Provider, "source", s.Name, "destination", ""), Current: name == l.sourceName(),
		})
	}
}

// FiltersExcept returns the hidden fields with which a form keeps the active filters that it does not replace.
func (l *eventList) FiltersExcept(replaced ...string) (kept []input) {
	keep := func(name, value string) {
		if value != "" && !slices.Contains(replaced, name) {
			kept = append(kept, input{Name: name, Value: value})
		}
	}
	keep("last", l.query.Get("last"))
	for _, name := range filterNames {
		keep(name, l.query.Get(name))
	}
	return kept
}
