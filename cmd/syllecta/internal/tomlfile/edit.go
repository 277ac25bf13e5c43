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

// Lines are the lines of a document from the index From up to, but without, the index To.
type Lines struct{ From, To int }

// End is an index behind the last line of any document.
const End = MaxBytes

// Section is the top of a document, or a table with its header. Its Lines end with its last statement.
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

// Replace returns a document of settings in which a text stands in the place of some lines. Lines behind the end append the text.
func (d *Document) Replace(old Lines, text string) (*Document, error) {
	lines := splitLines(string(d.text))
	lines = slices.Replace(lines, min(old.From, len(lines)), min(old.To, len(lines)), splitLines(text)...)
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

// Set returns a document in which a key of a section has a value. A new key follows the section's last statement, and nil removes the key.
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

// Statement returns the line that gives a bare key a value: a string, a list of strings, a whole number or a bool.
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

// quoted returns a basic string of TOML. [strconv.Quote] would write escapes that TOML lacks.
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
