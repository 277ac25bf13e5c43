package input

import (
	"errors"
	"regexp"
	"strings"
	"unicode"
)

// quotes are the characters that [Value] removes in pairs.
const quotes = `"'“”‘’`

var (
	// ErrSpaceInPattern is the error that [Patterns] returns for a space or a semicolon outside of quotes.
	ErrSpaceInPattern = errors.New(`a pattern contains a space or a semicolon; separate patterns with commas, as in invoice.*,refund.*, ` +
		`or put a type that contains a space in quotes, as in "Order Created"`)
	errStrayQuote = errors.New("a pattern has an unmatched quote; separate patterns with commas, and quote each one by itself")
)

// Patterns parses a list of patterns for event types, which commas separate. The result is never nil.
//
// Some senders have types with spaces, so a space could be part of a pattern as well as separate two. Such a pattern must
// therefore be in quotes.
func Patterns(text string) ([]string, error) {
	patterns := []string{}
	for item := range strings.SplitSeq(text, ",") {
		pattern := Value(item)
		isQuoted := pattern != Trim(item)
		switch {
		case pattern == "":
			continue
		case isQuoted && hasQuotedNeighbors(pattern), !isQuoted && hasSeparator(pattern):
			return nil, ErrSpaceInPattern
		case !isQuoted && hasOuterQuote(pattern):
			return nil, errStrayQuote
		}
		patterns = append(patterns, pattern)
	}
	return patterns, nil
}

// FormatPatterns writes a list in the form that [Patterns] reads.
func FormatPatterns(patterns []string) string {
	var items []string
	for _, pattern := range patterns {
		if hasSeparator(pattern) || hasOuterQuote(pattern) {
			pattern = `"` + pattern + `"`
		}
		items = append(items, pattern)
	}
	return strings.Join(items, ", ")
}

// hasSeparator reports whether a text has a character that people use between the items of a list.
func hasSeparator(text string) bool {
	return strings.ContainsFunc(text, unicode.IsSpace) || strings.Contains(text, ";")
}

func hasOuterQuote(text string) bool { return strings.Trim(text, quotes) != text }

// hasQuotedNeighbors matches what remains of "a" "b" once its outer quotes are removed.
var hasQuotedNeighbors = regexp.MustCompile(`[` + quotes + `]\s+[` + quotes + `]`).MatchString
