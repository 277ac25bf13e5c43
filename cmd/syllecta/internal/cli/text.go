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

// Printable replaces the characters that would control the terminal. All untrusted text must pass through it.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if input.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

var plainWord = regexp.MustCompile(`^[\w./:@+-]+$`)

// ShellWord quotes a word if a shell would otherwise change it. It is for commands that the user copies from the output.
func ShellWord(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, `'`, `'\''`) + "'"
}

// maxShownBytes limits how much of an untrusted text is shown.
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

// ShortDuration formats a duration, given in milliseconds, with about three digits: "250ms", "1m5s".
func ShortDuration(ms int64) string {
	if ms < 1_000 {
		return fmt.Sprintf("%dms", ms)
	}
	return (time.Duration(ms) * time.Millisecond).Round(time.Second).String()
}

// IndentedJSON formats JSON for display. Its strings cannot control the terminal: JSON escapes the C0 control characters,
// and IndentedJSON replaces the other control characters.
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

// OneLine joins the lines of a message, such as those that errors.Join produces, with semicolons.
func OneLine(message string) string {
	return strings.Join(strings.FieldsFunc(message, func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}

// LimitOr returns a limit as text. If the limit is 0, it returns the text in the parameter `none`.
func LimitOr(limit int64, none string) string {
	if limit == 0 {
		return none
	}
	return strconv.FormatInt(limit, 10)
}
