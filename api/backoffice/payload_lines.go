package backoffice

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// maxShownPayload is how many bytes of a payload a page shows.
const maxShownPayload = 64 << 10

// jsonLine is a line of formatted JSON. Name is the field's name with its colon, or "".
type jsonLine struct{ Indent, Name, Value string }

var jsonField = regexp.MustCompile(`^( *)("(?:[^"\\]|\\.)*":)?(.*)$`)

// linesOf formats a payload. cut is set if the text was truncated to maxShownPayload.
func linesOf(payload json.RawMessage) (lines []jsonLine, cut bool) {
	if payload == nil {
		return nil, false
	}
	text, err := indentStart(payload)
	if err != nil {
		return []jsonLine{{Value: string(payload)}}, false
	}
	cut = len(text) > maxShownPayload
	if cut {
		text = strings.ToValidUTF8(text[:maxShownPayload], "")
	}
	for line := range strings.Lines(text) {
		if m := jsonField.FindStringSubmatch(strings.TrimSuffix(line, "\n")); m != nil {
			lines = append(lines, jsonLine{m[1], m[2], m[3]})
		}
	}
	return lines, cut
}

// indentStart indents JSON until the text exceeds maxShownPayload. Indenting all of a deeply nested payload could take a hundred
// times its size.
func indentStart(payload []byte) (string, error) {
	lenient := []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
	var out strings.Builder
	decoder := jsontext.NewDecoder(bytes.NewBuffer(payload), lenient...)
	encoder := jsontext.NewEncoder(&out, append(lenient, jsontext.WithIndent("  "), jsontext.PreserveRawStrings(true))...)
	for out.Len() <= maxShownPayload+len("\n") {
		token, err := decoder.ReadToken()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", err
		}
		if err := encoder.WriteToken(token); err != nil {
			return "", err
		}
	}
	return strings.TrimSuffix(out.String(), "\n"), nil
}
