package codec

import (
	"bytes"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/internal/input"
)

// Text returns a JSON body without its byte order mark. It converts nothing, because a conversion replaces invalid characters,
// and two keys could then become one. The decoder rejects invalid UTF-8.
func Text(body []byte) ([]byte, *problem.Problem) {
	// JSON begins with an ASCII character. In UTF-16 and UTF-32, that puts a zero among the first four bytes, even after a mark.
	if bytes.IndexByte(body[:min(len(body), 4)], 0) >= 0 {
		return nil, problem.InvalidJSON.New("the body is encoded as UTF-16 or UTF-32; send it as UTF-8")
	}
	return bytes.TrimPrefix(body, []byte("\ufeff")), nil
}

// readString converts a string to the canonical spelling that handlers expect, and checks it. It leaves keys and other
// identifiers exactly as they were sent. `fault` is an error message, or "" for a valid string.
func (f *boundField) readString(text string) (value, fault string) {
	hasFormat := f.format != "" && f.format != "text"
	switch {
	case f.enum != nil:
		var known bool
		text, known = input.Choice(text, f.enum...)
		if !known {
			text, _ = input.Choice(types.EventStatus(text), f.enum...)
		}
	case f.name == "provider" && f.format == "slug":
		text = strings.ToLower(input.Trim(text))
	case f.format == "date", f.format == "dateOrTime":
		if text, fault = f.canonicalDate(text); fault != "" {
			return "", fault
		}
	case hasFormat, f.secret && strings.ContainsFunc(text, unicode.IsControl):
		// Do not trim a text that has only white space. It would become empty, and an empty URL would remove a destination.
		if trimmed := input.Trim(text); trimmed != "" {
			text = trimmed
		}
	}
	return text, f.textFault(text)
}

// canonicalDate returns a day as 2006-01-02. If the field's format is dateOrTime, it also accepts an instant, and returns that in
// RFC 3339 and UTC.
func (f *boundField) canonicalDate(text string) (value, fault string) {
	day, err := input.Day(text, time.UTC, time.Now())
	if err == nil {
		return day.Format(time.DateOnly), ""
	}
	if f.format == "date" {
		return "", "is not a valid date: " + err.Error()
	}

	at, fault := readTime(text)
	if fault != "" {
		return "", fault
	}
	return at.UTC().Format(time.RFC3339Nano), ""
}

// lostPlus matches a time whose zone offset has a space in place of the +. That happens when a client does not escape the +
// in a URL's query.
var lostPlus = regexp.MustCompile(`(T[\d:.]+) (\d\d:?\d\d)$`)

// readTime parses an instant. Text without a zone means UTC.
func readTime(text string) (at time.Time, fault string) {
	at, err := input.Time(lostPlus.ReplaceAllString(text, "$1+$2"), time.UTC, time.Now())
	if err != nil {
		return at, "is not a valid time: " + err.Error()
	}
	return at, ""
}
