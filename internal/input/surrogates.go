package input

import (
	"bytes"
	"encoding/hex"
	"unicode/utf16"
	"unicode/utf8"
)

// replacementEscape is as long as the escape that it replaces, so sizes and the positions in error messages stay the same.
const replacementEscape = `\ufffd`

// ReplaceLoneSurrogates overwrites each escape of half a surrogate pair in a JSON text with the escape of U+FFFD, and reports
// whether it found one. JavaScript, Java and C# leave such a half when they cut a string inside an emoji.
func ReplaceLoneSurrogates(json []byte) (found bool) {
	const size = len(replacementEscape)
	for {
		at := bytes.IndexByte(json, '\\')
		if at < 0 {
			return found
		}
		json = json[at:]
		unit := escapedUnit(json)
		switch {
		case !utf16.IsSurrogate(unit):
			json = json[min(2, len(json)):] // the second byte may be an escaped backslash
		case utf16.DecodeRune(unit, escapedUnit(json[size:])) != utf8.RuneError:
			json = json[2*size:]
		default:
			copy(json, replacementEscape)
			found = true
			json = json[size:]
		}
	}
}

// escapedUnit returns the UTF-16 code unit of the escape \uXXXX at the start of text, or 0 if there is no such escape.
func escapedUnit(text []byte) rune {
	if len(text) < len(replacementEscape) || !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0
	}
	var unit [2]byte
	if _, err := hex.Decode(unit[:], text[len(`\u`):len(replacementEscape)]); err != nil {
		return 0
	}
	return rune(unit[0])<<8 | rune(unit[1])
}
