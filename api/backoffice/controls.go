package backoffice

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode/utf8"

	parse "github.com/syllecta/syllecta/internal/input"
)

// tagAndText matches an HTML tag, and captures the tag's name and the text up to the next tag. A regular expression is
// enough here, because html/template has escaped every < and " in text that comes from users.
var tagAndText = regexp.MustCompile(`<(\w*)(?:[^>"]|"[^"]*")*>([^<]*)`)

func isControl(r rune) bool { return r != '\n' && r != '\r' && r != '\t' && parse.IsControl(r) }

// withControlsShown wraps each control character in a page's text in its own visible box. Without the box, U+202E would
// reverse the text that follows it. The character itself stays, so that a key keeps its bytes when it is copied or sent by a
// form.
func withControlsShown(page []byte) []byte {
	if !bytes.ContainsFunc(page, isControl) {
		return page
	}
	var out []byte
	copied := 0
	for _, at := range tagAndText.FindAllSubmatchIndex(page, -1) {
		element := string(page[at[2]:at[3]])
		start := at[4]
		for i, r := range string(page[start:at[5]]) {
			if !isControl(r) || element == "textarea" {
				continue
			}
			out = append(out, page[copied:start+i]...)
			copied = start + i + utf8.RuneLen(r)
			if element == "title" || element == "option" || element == "text" { // these elements cannot contain a span
				out = utf8.AppendRune(out, utf8.RuneError)
			} else {
				out = fmt.Appendf(out, `<span class="control" title="%U">%c</span>`, r, r)
			}
		}
	}
	return append(out, page[copied:]...)
}
