package tomlfile

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"
)

// Lines is a range of lines in a document. The indexes start at 0; From is inclusive, and To is exclusive.
type Lines struct{ From, To int }

// End is an index beyond the last line of any document.
const End = MaxBytes

// Section is either a table with its header, or the top of a document, which is the part before the first table. Its Lines
// end with its last statement.
type Section struct {
	Lines
	Name string // "" for the top
	Keys map[string]Lines
}

// Sections returns the top of the document, and then its tables in their order.
func (d *Document) Sections() []Section {
	sections := []Section{{Keys: map[string]Lines{}}}
	var parser unstable.Parser
	parser.Reset(d.Strict)
	for parser.NextExpression() {
		statement := parser.Expression()
		var parts []string
		var offset int
		for key := statement.Key(); key.Next(); {
			parts = append(parts, string(key.Node().Data))
			offset = int(key.Node().Raw.Offset)
		}
		name := strings.Join(parts, ".")
		first := lineAt(d.Strict, offset)
		if statement.Kind != unstable.KeyValue {
			sections = append(sections, Section{Lines{first, first + 1}, name, map[string]Lines{}})
			continue
		}
		section := &sections[len(sections)-1]
		section.To = lineAt(d.Strict, int(statement.Raw.Offset+statement.Raw.Length)) + 1
		section.Keys[name] = Lines{first, section.To}
	}
	return sections
}

// lineEnd matches what [input.Lines] takes as the end of a line.
var lineEnd = regexp.MustCompile(`\r\r\n|\r\n|\r|\n`)

// Replace returns a new document in which text replaces the lines in the range `old`. If that range lies beyond the end of
// the document, the text is appended. The result is parsed with [ParseSettings].
func (d *Document) Replace(old Lines, text string) (*Document, error) {
	lines := splitLines(string(d.text))
	from := min(old.From, len(lines))
	to := min(old.To, len(lines))
	lines = slices.Replace(lines, from, to, splitLines(text)...)
	end := "\n"
	if bytes.Contains(d.text, []byte("\r\n")) {
		end = "\r\n"
	}
	return ParseSettings([]byte(strings.Join(append(lines, ""), end)))
}

func splitLines(text string) []string {
	lines := lineEnd.Split(text, -1)
	if last := len(lines) - 1; lines[last] == "" {
		return lines[:last]
	}
	return lines
}

// Set returns a new document in which a key of a section has the given value. A new key is added after the section's last
// statement. A nil value removes the key.
func (d *Document) Set(section Section, key string, value any) (*Document, error) {
	old, exists := section.Keys[key]
	if !exists {
		old = Lines{section.To, section.To}
	}
	if value == nil {
		return d.Replace(old, "")
	}
	return d.Replace(old, Statement(key, value))
}

// Statement returns a line that assigns a value to a bare key. The value is a string, a list of strings, a whole number or a
// bool.
func Statement(key string, value any) string {
	switch value := value.(type) {
	case string:
		return key + " = " + quoted(value) + "\n"
	case []string:
		elements := make([]string, len(value))
		for i, element := range value {
			elements[i] = quoted(element)
		}
		return key + " = [" + strings.Join(elements, ", ") + "]\n"
	}
	return fmt.Sprintf("%s = %v\n", key, value)
}

// quoted returns text as a TOML basic string. [strconv.Quote] would write escapes that TOML lacks.
func quoted(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case strconv.IsPrint(r):
			b.WriteRune(r)
		default:
			fmt.Fprintf(&b, `\U%08X`, r)
		}
	}
	return `"` + b.String() + `"`
}
