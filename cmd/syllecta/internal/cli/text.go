package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/words"
)

// Printable replaces the characters that would control the terminal. All text that others chose must pass through it.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if input.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

var plainWord = regexp.MustCompile(`^[\w./:@+-]+$`)

// ShellWord quotes a word of a command that people paste, if a shell would change it.
func ShellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, `'`, `'\''`) + "'"
}

// maxShownBytes bounds how much text from others is shown.
const maxShownBytes = 200

// Shorten cuts a message so that it fits one line of a terminal.
func Shorten(message string) string {
	message = Printable(message)
	if len(message) <= maxShownBytes {
		return message
	}
	return strings.ToValidUTF8(message[:maxShownBytes], "") + "…"
}

// OrEmpty returns an empty list for nil, so that JSON has [] instead of null.
func OrEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// Count returns a number with its noun: "1 node", "3 nodes".
func Count[N int | int64](n N, thing string) string { return words.Count(n, thing, thing+"s") }

// ShortDuration returns milliseconds in about three digits: "250ms", "1m5s".
func ShortDuration(ms int64) string {
	if ms < 1_000 {
		return fmt.Sprintf("%dms", ms)
	}
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// IndentedJSON returns JSON for people. Its strings cannot control the terminal: JSON escapes the C0 control characters, and
// IndentedJSON replaces the others.
func IndentedJSON(text json.RawMessage) string {
	var b bytes.Buffer
	if err := json.Indent(&b, text, "", "  "); err != nil {
		return Printable(string(text))
	}
	lines := strings.Split(b.String(), "\n")
	for i, line := range lines {
		lines[i] = Printable(line)
	}
	return strings.Join(lines, "\n")
}

// OneLine joins the lines of a message: joined errors come with newlines.
func OneLine(message string) string {
	return strings.Join(strings.FieldsFunc(message, func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}

// LimitOr returns a limit as text, or the text for no limit.
func LimitOr(limit int64, none string) string {
	if limit == 0 {
		return none
	}
	return strconv.FormatInt(limit, 10)
}
