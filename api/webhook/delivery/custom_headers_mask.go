package delivery

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"net/url"
	"strings"
)

// echoBytes is the length of the fragments into which a header value is split for masking. Each fragment is masked wherever
// it occurs in a response. So a value is found even if the destination has truncated it or wrapped it over lines.
const echoBytes = 8

// mask replaces each part of a destination's response that echoes a header value with "[redacted]". Overlapping and adjacent
// parts get one replacement. A value shorter than echoBytes is masked only where it is a whole word.
func (h Headers) mask(answer string) string {
	if len(h) == 0 {
		return answer
	}
	fragments := h.fragments()

	var out strings.Builder
	hiddenTo := -1 // the end of the latest masked part
	for i := range len(answer) {
		if end, found := fragments.longestAt(answer, i); found && end > hiddenTo {
			if i > hiddenTo {
				out.WriteString("[redacted]")
			}
			hiddenTo = end
		}
		if i >= hiddenTo {
			out.WriteByte(answer[i])
		}
	}
	return out.String()
}

// fragmentSet holds the texts to mask. None is longer than echoBytes.
type fragmentSet map[string]bool

// fragments returns all substrings of length echoBytes, from every form in which a header value may be echoed (see
// echoesOf). A form that is shorter than echoBytes is included whole.
func (h Headers) fragments() fragmentSet {
	set := make(fragmentSet)
	for _, value := range h {
		for _, echo := range echoesOf(value) {
			n := min(len(echo), echoBytes)
			for i := 0; i+n <= len(echo); i++ {
				set[echo[i:i+n]] = true
			}
		}
	}
	return set
}

// longestAt returns the end of the longest fragment that begins at text[start]. A fragment shorter than echoBytes must be a whole word.
func (set fragmentSet) longestAt(text string, start int) (end int, found bool) {
	for end := min(start+echoBytes, len(text)); end > start; end-- {
		fullLength := end-start == echoBytes
		wholeWord := !isAlphanumericAt(text, start-1) && !isAlphanumericAt(text, end)
		if (fullLength || wholeWord) && set[text[start:end]] {
			return end, true
		}
	}
	return 0, false
}

// isAlphanumericAt reports whether text has an ASCII letter or digit at index i, which may be out of range.
func isAlphanumericAt(text string, i int) bool {
	if i < 0 || i >= len(text) {
		return false
	}
	lower := text[i] | 0x20
	isLetter := 'a' <= lower && lower <= 'z'
	isDigit := '0' <= text[i] && text[i] <= '9'
	return isLetter || isDigit
}

// echoesOf returns the forms in which a server may echo a header value: the whole value, the value without its
// authentication scheme, the decoded credentials of Basic authentication, and each of these escaped for JSON, URLs and HTML.
func echoesOf(value string) (echoes []string) {
	plain := []string{value}
	if scheme, encoded, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Basic") {
		if decoded, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			plain = append(plain, string(decoded))
		}
	}

	isSeparator := func(r rune) bool { return strings.ContainsRune(` :;,="`, r) }
	for _, text := range plain {
		if words := strings.FieldsFunc(text, isSeparator); len(words) > 0 {
			// Add each word of the value, too. If there are several words, skip the first one, because it is an
			// authentication scheme or a name, and not a secret.
			plain = append(plain, words[min(1, len(words)-1):]...)
		}
	}
	for _, text := range plain {
		quoted, _ := json.Marshal(text) // encoding a string never fails
		inJSON := string(quoted[1 : len(quoted)-1])
		echoes = append(echoes, text, inJSON, strings.ReplaceAll(inJSON, "/", `\/`), url.QueryEscape(text), html.EscapeString(text))
	}
	return echoes
}
