package settings

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/knadh/koanf/v2"
)

// maxMarks bounds the keys, list elements and levels of nesting in a file, by the marks that introduce them. A file with every
// setting and full lists has about 600. The TOML library has no limits: it recurses for each level, and compares each key with all
// earlier ones.
const maxMarks = 4_096

const marks = "=,.[{"

// markOrText matches a mark, or a comment or string, in which marks do not count. A string that is not closed is the parser's to refuse.
var markOrText = regexp.MustCompile(`[` + marks + `]|#.*|"""(?s:\\.?|[^\\])*?(?:"{3,5}|\z)|'''(?s:.)*?(?:'{3,5}|\z)|"(?:\\.|[^"\\\n])*"?|'[^'\n]*'?`)

// checkMarks refuses a text with more than maxMarks.
func checkMarks(text []byte) error {
	for at, count := 0, 0; ; {
		found := markOrText.FindIndex(text[at:])
		if found == nil {
			return nil
		}
		if strings.IndexByte(marks, text[at+found[0]]) >= 0 {
			count++
		}
		if at += found[1]; count > maxMarks {
			return fmt.Errorf("line %d: over %d keys, list elements and levels of nesting is more than settings need; is this the right file?",
				1+bytes.Count(text[:at], []byte("\n")), maxMarks)
		}
	}
}

// maxKeyBytes is far longer than the name of any setting. An error shows no more of a key.
const maxKeyBytes = 200

// flatParser parses a file whose settings are all at the top level. It returns a table as its first key, such as http.addr, which
// Load refuses. koanf would instead build the whole path of each key in the table.
type flatParser struct{ koanf.Parser }

// Unmarshal implements koanf.Parser.
func (p flatParser) Unmarshal(text []byte) (map[string]any, error) {
	if err := checkMarks(text); err != nil {
		return nil, err
	}
	parsed, err := p.Parser.Unmarshal(text)
	if err != nil {
		return nil, err
	}
	flat := make(map[string]any, len(parsed))
	for key, value := range parsed {
		for table, _ := value.(map[string]any); len(table) > 0; table, _ = value.(map[string]any) {
			first := slices.Min(slices.Collect(maps.Keys(table)))
			if value = table[first]; len(key) < maxKeyBytes {
				key += keyDelimiter + first
			}
		}
		flat[key[:min(len(key), maxKeyBytes)]] = value
	}
	return flat, nil
}
