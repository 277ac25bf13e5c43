package webhook

import (
	"net/http"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/syllecta/syllecta/fsm"
)

// Refusals returns the filters that refuse a payload.
func Refusals(filters []fsm.Filter, payload []byte) []fsm.FilterID {
	return Router{Filters: filters}.Route(&Event{Payload: payload}).Refused
}

// withSingleStars returns equivalent filters in which consecutive * wildcards are merged into one. That limits the work of
// matching. Matching takes one step for each star, and searches the value for the text that follows the star. If there is
// text between all stars, a short value is used up after a few steps.
func withSingleStars(filters []fsm.Filter) []fsm.Filter {
	short := make([]fsm.Filter, len(filters))
	for i, filter := range filters {
		short[i].ID = filter.ID
		for _, field := range filter.Fields {
			field.Values = slices.Clone(field.Values)
			for j, pattern := range field.Values {
				if strings.Trim(pattern, "*") == "" {
					// The pattern has only stars. Do not shorten it to a single star, because "*" also matches an object and
					// "**" does not.
					field.Values[j] = pattern[:min(len(pattern), 2)]
				} else if strings.Contains(pattern, "**") {
					field.Values[j] = string(slices.CompactFunc([]byte(pattern), func(a, b byte) bool { return a == '*' && b == '*' }))
				}
			}
			short[i].Fields = append(short[i].Fields, field)
		}
	}
	return short
}

// watchFilters adds the fields that the filters check to a pointerTree. Call the returned function after the tree has
// scanned a payload. It returns the filters that refuse that payload.
func watchFilters(tree *pointerTree, filters []fsm.Filter, header http.Header) func() []fsm.FilterID {
	matches := make([][]fieldMatch, len(filters))
	for i, filter := range filters {
		matches[i] = make([]fieldMatch, len(filter.Fields))
		for j, field := range filter.Fields {
			match := &matches[i][j]
			match.patterns = field.Values
			name, isHeader := HeaderNamedBy(field.Pointer)
			if !isHeader {
				*tree = append(*tree, watch{pointer: field.Pointer, visit: match.compare, elements: true})
				continue
			}
			for _, value := range header.Values(name) {
				match.compareText(value)
			}
		}
	}
	return func() (refused []fsm.FilterID) {
		for i, filter := range filters {
			if slices.ContainsFunc(matches[i], fieldMatch.fails) {
				refused = append(refused, filter.ID)
			}
		}
		return refused
	}
}

// fieldMatch compares one field of a payload with its patterns.
type fieldMatch struct {
	patterns      []string
	seen, matched bool
}

// noValue is the only pattern that matches null, an empty array or a missing field. So * matches only a field that has a
// value.
const noValue = "null"

func (m fieldMatch) fails() bool {
	return !m.matched && (m.seen || !slices.Contains(m.patterns, noValue))
}

func (m *fieldMatch) compare(value jsontext.Value) {
	m.seen = true
	switch value.Kind() {
	case jsontext.KindNull:
		m.matched = m.matched || slices.Contains(m.patterns, noValue)
	case jsontext.KindBeginObject, jsontext.KindBeginArray:
		m.matched = m.matched || slices.Contains(m.patterns, "*")
	default:
		m.compareText(plainText(value))
	}
}

func (m *fieldMatch) compareText(text string) {
	m.seen = true
	m.matched = m.matched || slices.ContainsFunc(m.patterns, func(pattern string) bool { return fsm.MatchesPattern(pattern, text) })
}

// plainText returns the text of a string, or a number or boolean as it was written; otherwise "".
func plainText(value jsontext.Value) string {
	switch value.Kind() {
	case jsontext.KindString:
		text, _ := jsontext.AppendUnquote(nil, value) // a lone surrogate becomes U+FFFD, and the rest is still decoded
		return string(text)
	case jsontext.KindNumber, jsontext.KindTrue, jsontext.KindFalse:
		return string(value)
	default:
		return ""
	}
}
