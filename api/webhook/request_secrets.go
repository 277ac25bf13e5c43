package webhook

import (
	"encoding/base64"
	"encoding/hex"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

const (
	// minSoughtSecret is the shortest secret that is sought anywhere in a text. A shorter one may be there by chance, so it counts
	// only as a value of its own.
	minSoughtSecret = 8
	// minValueSecret is the shortest secret that is sought among several values of a text. A shorter one must be the whole text.
	minValueSecret = 3
	// minAPIKeyBytes is a length that every API key exceeds.
	minAPIKeyBytes = 43
	// maxEncodings is how many encodings, one inside the other, are undone.
	maxEncodings = 3
)

// secretFinder recognises texts that repeat a secret in any spelling.
type secretFinder struct {
	secrets   []string
	hasAPIKey func(text string) bool // may be nil
	// shortest is the length below which a text has no secret. Decoding makes no text longer, so the search ends there.
	shortest int
}

// finder returns the secretFinder for each of the source's secrets, and for those parts of them that are secret on their own.
func (s Source) finder() secretFinder {
	p, t := lookup[s.Provider], s.token()
	all := slices.Clone(s.spellings(p))
	for _, secret := range all {
		before, after, _ := strings.Cut(secret, "|")
		switch {
		case t != nil && t.Basic:
			user, password, _ := strings.Cut(secret, ":")
			if all = append(all, password); password == "" { // some senders have their key in the user's place
				all = append(all, user)
			}
		case p.Name == "meta":
			all = append(all, before, after)
		case p.Name == "braintree":
			all = append(all, after)
		case strings.HasPrefix(secret, symmetricPrefix):
			all = append(all, secret[len(symmetricPrefix):])
		}
	}
	f := secretFinder{hasAPIKey: s.HasAPIKey, shortest: minAPIKeyBytes}
	for _, secret := range all {
		if secret != "" {
			f.secrets, f.shortest = append(f.secrets, withoutPlus(secret)), min(f.shortest, len(secret))
		}
	}
	return f
}

// withoutPlus makes a plus and a space equal, because a sender may or may not have escaped either in a URL.
func withoutPlus(text string) string { return strings.ReplaceAll(text, "+", " ") }

// DropSecrets removes the header with the source's token from those that are stored, and every header that repeats a secret, as
// those do in which a proxy notes the URL.
func (s Source) DropSecrets(h http.Header) {
	f, parameter := s.finder(), ""
	if t := s.token(); t != nil {
		h.Del(t.header())
		parameter = t.Query
	}
	maps.DeleteFunc(h, func(name string, values []string) bool {
		return f.inName(name) || slices.ContainsFunc(values, func(value string) bool {
			plain := unescapePercent(value)
			return f.in(value) || parameter != "" && (strings.Contains(plain, "?"+parameter+"=") || strings.Contains(plain, "&"+parameter+"="))
		})
	})
}

// inName reports whether the name of a header has a secret. net/http has changed the name's case.
func (f secretFinder) inName(name string) bool {
	return slices.ContainsFunc(f.secrets, func(secret string) bool {
		return len(secret) >= minSoughtSecret && len(secret) <= len(name) && strings.Contains(strings.ToLower(name), strings.ToLower(secret))
	})
}

// in reports whether a text has a secret, plainly or encoded.
func (f secretFinder) in(text string) bool { return f.under(text, maxEncodings) }

func (f secretFinder) under(text string, encodings int) bool {
	if len(text) < f.shortest {
		return false
	}
	spaced := withoutPlus(text)
	if f.hasAPIKey != nil && f.hasAPIKey(text) || slices.ContainsFunc(f.secrets, func(secret string) bool { return hasSecret(spaced, secret) }) {
		return true
	}
	return encodings > 0 && slices.ContainsFunc(f.decodings(text), func(decoded string) bool { return f.under(decoded, encodings-1) })
}

// hasSecret finds a long secret anywhere. It finds a short one as the whole text, as in "Bearer SECRET", or as the value of a
// parameter, a field or a URL's credentials.
func hasSecret(text, secret string) bool {
	if len(secret) >= minSoughtSecret {
		return strings.Contains(text, secret)
	}
	if text == secret || len(secret) < minValueSecret {
		return text == secret
	}
	if _, credentials, _ := strings.Cut(text, " "); credentials == secret {
		return true
	}
	for from := 0; ; from++ {
		at := strings.Index(text[from:], secret)
		if at < 0 {
			return false
		}
		from += at
		before, after := text[:from], text[from+len(secret):]
		begins := strings.HasSuffix(before, "//") || before != "" && strings.IndexByte(`=:"`, before[from-1]) >= 0
		if begins && (after == "" || strings.IndexByte(`&@";,#`, after[0]) >= 0) {
			return true
		}
	}
}

// decodings returns what a text says if one encoding is undone: percent-encoding, the escapes of JSON, base64 or hexadecimal digits.
func (f secretFinder) decodings(text string) (all []string) {
	for _, plain := range [...]string{unescapePercent(text), unescapeJSON(text)} {
		if plain != text {
			all = append(all, plain)
		}
	}
	for run := range strings.FieldsFuncSeq(text, outsideBase64) {
		if len(run) < f.shortest {
			continue
		}
		run = strings.Map(toStandardBase64, run)
		// Anything may precede the encoded part, so it may begin at each position of a group. Only a long secret is sought there.
		for skip := 0; skip == 0 && len(run) > 1 || skip < 4 && len(run)-skip > minSoughtSecret; skip++ {
			rest := run[skip:]
			if len(rest)%4 == 1 {
				rest = rest[:len(rest)-1]
			}
			plain, _ := base64.RawStdEncoding.DecodeString(rest) // the characters and the length are valid
			all = append(all, string(plain))
		}
	}
	for run := range strings.FieldsFuncSeq(text, outsideHex) {
		for skip := 0; skip < 2 && len(run)-skip >= 2*max(f.shortest, minValueSecret); skip++ {
			plain, _ := hex.DecodeString(run[skip:]) // an odd digit at the end is left out
			all = append(all, string(plain))
		}
	}
	return all
}

func outsideHex(c rune) bool { return (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'f') }

func outsideBase64(c rune) bool {
	return (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') && c != '+' && c != '/' && c != '-' && c != '_'
}

func toStandardBase64(c rune) rune {
	switch c {
	case '-':
		return '+'
	case '_':
		return '/'
	}
	return c
}

var (
	percentEscape = regexp.MustCompile(`%[0-9A-Fa-f]{2}`)
	jsonEscapes   = regexp.MustCompile(`(\\(u[0-9A-Fa-f]{4}|["\\/bfnrt]))+`)
)

// unescapePercent undoes the valid escapes. net/url would give up at a broken one anywhere in the text.
func unescapePercent(text string) string {
	if !strings.Contains(text, "%") {
		return text
	}
	return percentEscape.ReplaceAllStringFunc(text, func(escape string) string {
		c, _ := strconv.ParseUint(escape[1:], 16, 8)
		return string([]byte{byte(c)})
	})
}

func unescapeJSON(text string) string {
	if !strings.Contains(text, `\`) {
		return text
	}
	return jsonEscapes.ReplaceAllStringFunc(text, func(escapes string) string {
		plain, _ := jsontext.AppendUnquote(nil, `"`+escapes+`"`) // half of a surrogate pair becomes U+FFFD
		return string(plain)
	})
}
