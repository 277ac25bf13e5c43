// Package input reads text that people have typed or saved in a file. It has one reader for text, and one parser for each kind
// of value.
//
// It accepts every unambiguous spelling. For an ambiguous one, the error names the cause and says what to write instead.
// Errors contain neither the value nor its origin: the caller knows where the value came from, and whether it is a secret.
package input

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrTooLong is wrapped by the error for a text over its limit.
var ErrTooLong = errors.New("it is too long")

// Decode removes a text's byte order mark, and converts the text to UTF-8 if that mark is one of UTF-16. Any other bytes stay
// as they are, even if they are not UTF-8.
func Decode(raw []byte) ([]byte, error) {
	text, _, err := transform.Bytes(textunicode.BOMOverride(transform.Nop), raw)
	if err != nil {
		return nil, err
	}
	if startsWide(text) {
		return nil, errors.New("it is encoded as UTF-32, or as UTF-16 without a byte order mark; save it as UTF-8")
	}
	// The conversion replaces invalid UTF-16 with U+FFFD, which would change a secret or a key unnoticed.
	wasConverted := !bytes.HasSuffix(raw, text)
	if before, _, found := bytes.Cut(text, []byte("\ufffd")); found && wasConverted {
		line := 1 + bytes.Count(before, []byte("\n"))
		return nil, fmt.Errorf("it starts as UTF-16, but line %d has an invalid character; save it as UTF-8", line)
	}
	return text, nil
}

// startsWide reports whether a text starts as an ASCII character does in UTF-16 or UTF-32: with a zero among its first two
// bytes, but not with four zeros.
func startsWide(text []byte) bool {
	hasZero := bytes.IndexByte(text[:min(len(text), 2)], 0) >= 0
	return hasZero && !bytes.HasPrefix(text, []byte{0, 0, 0, 0})
}

// CheckUTF8 returns an error that names the first line that is not UTF-8. It is for formats that allow no other encoding.
func CheckUTF8(text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !utf8.Valid(line) {
			return fmt.Errorf("line %d is not UTF-8, perhaps Windows-1252; save it as UTF-8", number)
		}
	}
	return nil
}

// Read reads all of r and decodes it. The limit applies to the decoded bytes, so that it is the same for each encoding.
func Read(r io.Reader, limit int) ([]byte, error) {
	longest := 2*int64(limit) + 3 // enough for such a text in UTF-16 or UTF-8, with its byte order mark
	raw, err := io.ReadAll(io.LimitReader(r, longest+1))
	if err != nil {
		return nil, err
	}
	if int64(len(raw)) <= longest {
		if text, err := Decode(raw); err != nil || len(text) <= limit {
			return text, err
		}
	}
	return nil, fmt.Errorf("%w: more than %d bytes", ErrTooLong, limit)
}

// ReadFile reads a file of at most limit bytes, and returns its text as cleaned up by [Lines]. Its errors name the file.
func ReadFile(path string, limit int) ([]byte, error) {
	text, err := ReadFileText(path, limit)
	if err != nil {
		return nil, err
	}
	return Lines(text), nil
}

// ReadFileText is like [ReadFile], but does not clean up the lines. For both, the file may be a pipe, and reading that pipe
// again returns the same text.
func ReadFileText(path string, limit int) ([]byte, error) {
	if text, found := recallPipe(path); found && len(text) <= limit {
		return text, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, limit)
	if _, named := errors.AsType[*os.PathError](err); err != nil && !named {
		err = fmt.Errorf("%s: %w", path, err)
	}
	if err != nil {
		return nil, err
	}
	rememberPipe(f, text)
	return text, nil
}

// Lines trims each line of a text, and converts all line endings to \n. Empty lines stay, so that lines keep their numbers.
func Lines(text []byte) []byte {
	lines := strings.Split(lineEnds.Replace(string(text)), "\n")
	for i, line := range lines {
		lines[i] = Trim(line)
	}
	return []byte(strings.Join(lines, "\n"))
}

var lineEnds = strings.NewReplacer("\r\r\n", "\n", "\r\n", "\n", "\r", "\n")

// Trim removes invisible characters around a value: spaces of any kind, line endings and byte order marks.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' })
}

// LineOf returns the line of text that contains value, including the spaces around value. value must be Trim(text).
func LineOf(text, value string) string {
	before, after, _ := strings.Cut(text, value)
	if end := strings.IndexAny(after, "\r\n"); end >= 0 {
		after = after[:end]
	}
	return before[strings.LastIndexAny(before, "\r\n")+1:] + value + after
}

// Value trims a value, and removes a pair of quotes around it, which `docker --env-file` and cmd.exe leave in place.
func Value(text string) string {
	text = Trim(text)
	for _, pair := range [][2]string{{`"`, `"`}, {`'`, `'`}, {"“", "”"}, {"‘", "’"}} {
		if rest, opens := strings.CutPrefix(text, pair[0]); opens && strings.HasSuffix(rest, pair[1]) {
			return Trim(strings.TrimSuffix(rest, pair[1]))
		}
	}
	return text
}

// ErrQuoted is the error that Secret returns for a secret in quotes.
var ErrQuoted = errors.New("it is enclosed in quotes, which would become part of the secret; remove them")

// Secret trims a secret. It keeps quotes, because any character may be part of a secret. For a secret in quotes, it returns
// both the trimmed text and ErrQuoted.
func Secret(text string) (string, error) {
	text = Trim(text)
	if Value(text) != text {
		return text, ErrQuoted
	}
	return text, nil
}
