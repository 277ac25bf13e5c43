package idempotency

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

const maxKeyBytes = 255

var (
	quoted   = regexp.MustCompile(`^"([^"\\]|\\["\\])*"$`)
	unescape = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// meaningless matches what Go's package fmt makes of nil, and what a gateway in JavaScript makes of a missing value or of
// objects.
var meaningless = regexp.MustCompile(`^(<nil>|%!\w\(<nil>\)|undefined|null|NaN|\[object [\w ]+\](,\[object [\w ]+\])*)$`)

// isMeaningless reports whether a principal or a fingerprint stems from a mistake that gives every request the same text.
func isMeaningless(text string) bool { return meaningless.MatchString(text) }

// parseKey reads the header Idempotency-Key. Its value is either a quoted string as in RFC 9651, or the key without quotes.
func parseKey(lines []string) (string, error) {
	if len(lines) != 1 {
		return "", errors.New("this request requires exactly one Idempotency-Key header, such as a random UUID")
	}
	key := lines[0]
	if strings.HasPrefix(key, `"`) {
		if !quoted.MatchString(key) {
			return "", errors.New(`a quoted Idempotency-Key must end with a closing quote, and can escape only " and \`)
		}
		key = unescape.Replace(key[1 : len(key)-1])
	}
	if key == "" || len(key) > maxKeyBytes || strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c > '~' }) {
		return "", fmt.Errorf("the Idempotency-Key must have 1 to %d printable ASCII characters", maxKeyBytes)
	}
	return key, nil
}

// recordKey returns the key of a request's record. It joins the principal, which names the authenticated customer, and the
// Idempotency-Key. The principal is hashed, because it may be a secret. The hash also has a fixed length, so a customer
// cannot choose an Idempotency-Key that gives the record key of another customer.
func recordKey(principal, key string) string { return hash(principal)[:32] + ":" + key }

func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// describeRequest returns the text whose hash is the default fingerprint.
func describeRequest(r *http.Request, body []byte) string {
	path, query := rawTarget(r)
	return r.Method + "\n" + path + "\n" + query + "\n" + r.Header.Get("Content-Type") + "\n" + string(body)
}

// rawTarget returns the path and the query as the customer sent them. It avoids r.URL, because http.StripPrefix removes a
// part of that URL's path, and requests for two different routes can then have the same r.URL.
func rawTarget(r *http.Request) (path, query string) {
	target := r.RequestURI
	if !strings.HasPrefix(target, "/") {
		target = r.URL.RequestURI()
	}
	path, query, _ = strings.Cut(target, "?")
	return path, query
}
