// Package tomlfile reads all of Syllecta's TOML files: a node's settings, cluster.toml and set-up files. It tolerates the
// encodings, line ends and unusual spaces that editors and web pages leave in a file. It edits single statements, so that
// comments and layout are preserved.
package tomlfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"

	"github.com/syllecta/syllecta/internal/input"
)

// MaxBytes bounds a file of settings.
const MaxBytes = 16 << 20

// Document is a valid TOML text. It is immutable.
type Document struct {
	// Values are the decoded values. A table is a map[string]any, and a list is a []any.
	Values map[string]any
	// Strict is the normalised text that the TOML library has parsed. Its lines have the same numbers as in the file.
	Strict []byte

	text []byte // as the user has written it, in UTF-8
}

// SyntaxError says where and why a text is not valid TOML.
type SyntaxError struct {
	Line, Column int // the column counts from the end of the indentation
	Reason       string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf(`line %d, column %d: %s; write name = "value", with straight quotes`, e.Line, e.Column, e.Reason)
}

// ReadSettings reads a file of settings.
func ReadSettings(path string) (*Document, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := input.Read(file, MaxBytes)
	if err != nil {
		return nil, err
	}
	return ParseSettings(text)
}

// ParseSettings is [Parse] with the limit on keys and nesting that applies to a file of settings.
func ParseSettings(text []byte) (*Document, error) { return Parse(text, checkMarks) }

// Parse reads a text in any encoding that [input.Decode] knows. The TOML library has no limits, so Parse first passes the
// normalised text to the function `bound`. That function must refuse a text whose parsing would take too much time or
// memory.
func Parse(text []byte, bound func(strict []byte) error) (*Document, error) {
	text, err := input.Decode(text)
	if err != nil {
		return nil, err
	}
	d := &Document{text: text, Strict: input.Lines(text)}
	if err := input.CheckUTF8(d.Strict); err != nil {
		return nil, err
	}
	d.Strict = withPlainSpaces(d.Strict)
	if err := bound(d.Strict); err != nil {
		return nil, err
	}
	if err := toml.Unmarshal(d.Strict, &d.Values); err != nil {
		return nil, syntaxError(d.Strict, err)
	}
	return d, nil
}

// Text returns the text as the user has written it, in UTF-8.
func (d *Document) Text() []byte { return d.text }

// commentOrString matches comments and strings, which may contain any character. It also matches a string that is not
// closed, which the parser refuses later.
const commentOrString = `#.*|"""(?s:\\.?|[^\\])*?(?:"{3,5}|\z)|'''(?s:.)*?(?:'{3,5}|\z)|"(?:\\.|[^"\\\n])*"?|'[^'\n]*'?`

// unusualSpace matches the spaces that are copied along from web pages and word processors, and that TOML does not allow.
const unusualSpace = `[^\P{Zs} ]|[\x{200b}\x{feff}]`

var (
	anyUnusualSpace = regexp.MustCompile(unusualSpace)
	spaceOrText     = regexp.MustCompile(unusualSpace + "|" + commentOrString)
)

// withPlainSpaces replaces the unusual spaces outside of comments and strings.
func withPlainSpaces(text []byte) []byte {
	if !anyUnusualSpace.Match(text) {
		return text
	}
	return spaceOrText.ReplaceAllFunc(text, func(found []byte) []byte {
		if found[0] < utf8.RuneSelf {
			return found
		}
		return []byte(" ")
	})
}

// syntaxError converts an error of the TOML library. If the error is at a non-ASCII character, syntaxError writes its own
// reason, because the library would report only the character's first byte.
func syntaxError(text []byte, err error) error {
	e := &SyntaxError{Line: 1, Column: 1, Reason: strings.TrimPrefix(err.Error(), "toml: ")}
	decode, hasPosition := errors.AsType[*toml.DecodeError](err)
	if !hasPosition {
		return e
	}
	e.Line, e.Column = decode.Position()
	lines := bytes.Split(text, []byte("\n"))
	if e.Line > len(lines) || e.Column > len(lines[e.Line-1]) {
		return e
	}
	if character, size := utf8.DecodeRune(lines[e.Line-1][e.Column-1:]); size > 1 {
		e.Reason = fmt.Sprintf("the character %#U is allowed only in a string or a comment", character)
	}
	return e
}

// maxMarks limits the total number of keys, list elements and levels of nesting in a file. checkMarks counts them by
// counting the punctuation marks that introduce them. A file with every setting and full lists has about 600 marks. The
// limit is needed because the TOML library recurses for each level, and compares each key with all earlier keys.
const maxMarks = 4_096

const marks = "=,.[{"

var markOrText = regexp.MustCompile(`[` + marks + `]|` + commentOrString)

// checkMarks refuses a text that has more than maxMarks marks outside of its comments and strings.
func checkMarks(text []byte) error {
	var at, count int
	for {
		found := markOrText.FindIndex(text[at:])
		if found == nil {
			return nil
		}
		if strings.IndexByte(marks, text[at+found[0]]) >= 0 {
			count++
		}
		at += found[1]
		if count > maxMarks {
			return fmt.Errorf("line %d: the file has more than %d keys, list elements and nesting levels; check that it is the right file",
				lineAt(text, at)+1, maxMarks)
		}
	}
}

// lineAt returns the index of the line that contains the byte at offset.
func lineAt(text []byte, offset int) int { return bytes.Count(text[:offset], []byte("\n")) }
