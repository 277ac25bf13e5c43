package webhook

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/syllecta/syllecta/api/types"
)

// Token says where a provider that signs nothing sends the secret itself.
type Token types.Token

// token returns the source's token, or that of its provider; nil if the provider signs.
func (s Source) token() *Token {
	if p := lookup[s.Provider]; p != nil && p.token != nil {
		return p.token
	}
	return s.Token
}

var (
	headerName    = regexp.MustCompile("^[0-9A-Za-z!#$%&'*+.^_`|~-]+$")
	parameterName = regexp.MustCompile(`^[0-9A-Za-z._~\[\]-]+$`)
)

// check returns what is wrong with the description, beginning with the field's name.
func (t *Token) check() error {
	places := 0
	for _, given := range []bool{t.Header != "", t.Query != "", t.Basic} {
		if given {
			places++
		}
	}
	header := http.CanonicalHeaderKey(t.Header)
	switch {
	case places != 1:
		return errors.New("token needs exactly one of header, query and basic")
	case t.Prefix != "" && (t.Header == "" || strings.ContainsFunc(t.Prefix, unicode.IsControl)):
		return errors.New("token.prefix needs token.header, and must be one line")
	case t.Header != "" && !headerName.MatchString(t.Header):
		return errors.New("token.header is not the name of a header")
	case droppedHeaders[header] && header != "Authorization" && header != gitlabTokenHeader,
		header == "Content-Type", header == "User-Agent", strings.HasPrefix(header, "Syllecta-"):
		return fmt.Errorf("token.header cannot be %s, which the nodes use themselves", header)
	case !isPointer(t.IDPointer):
		return errors.New("token.idPointer does not begin with a slash")
	case !isPointer(t.TypePointer):
		return errors.New("token.typePointer does not begin with a slash")
	}
	for _, f := range [][2]string{{"idHeader", t.IDHeader}, {"typeHeader", t.TypeHeader}} {
		if f[1] != "" && (!headerName.MatchString(f[1]) || strings.EqualFold(f[1], t.header())) {
			return fmt.Errorf("token.%s must be the name of a header, and not of the one with the secret", f[0])
		}
	}
	return checkParameter("token.query", t.Query)
}

// checkParameter refuses a name that a provider cannot use in the query. "" passes.
func checkParameter(field, name string) error {
	switch {
	case name == "source" || name == "ticket":
		return fmt.Errorf("%s cannot be %s, which the nodes use themselves", field, name)
	case name != "" && !parameterName.MatchString(name):
		return fmt.Errorf("%s is not the name of a parameter", field)
	}
	return nil
}

// header returns the name of the header that has the secret; "" if the query has it.
func (t *Token) header() string {
	if t.Basic {
		return "Authorization"
	}
	return t.Header
}

// checkSecret refuses a secret that no request could match.
func (t *Token) checkSecret(_ Source, secret string) error {
	switch {
	case t.Basic && (!strings.Contains(secret, ":") || secret == ":"):
		return errors.New("is not user:password")
	case t.Header != "" && (strings.ContainsFunc(secret, unicode.IsControl) || strings.Trim(secret, " ") != secret):
		return errors.New("cannot be sent in a header: it has control characters, or spaces at an end")
	}
	return nil
}

// sent returns the readings of what a request offers as the secret; none if it offers nothing, or several things.
func (t *Token) sent(r Request) []string {
	switch {
	case t.Basic:
		user, password, ok := (&http.Request{Header: http.Header{"Authorization": {r.header("Authorization")}}}).BasicAuth()
		if ok {
			return []string{user + ":" + password}
		}
	case t.Query != "":
		if values := r.queryValues(t.Query); len(values) == 1 {
			r.URL = strings.ReplaceAll(r.URL, "+", "%2B") // people paste base64 into a URL without escaping it
			return append(values, r.queryValues(t.Query)...)
		}
	default:
		value, prefix := r.header(t.Header), strings.TrimSpace(t.Prefix)
		if len(value) > len(prefix) && strings.EqualFold(value[:len(prefix)], prefix) {
			return []string{strings.TrimLeft(value[len(prefix):], " ")}
		}
	}
	return nil
}

func (t *Token) verify(s Source, r Request) (int, error) {
	sent := t.sent(r)
	return checkMatch(s.match(func(secret string) (matches bool) {
		for _, text := range sent {
			matches = sameSecret(text, secret) || matches
		}
		return matches
	}))
}

// sameSecret compares in constant time. Hashes have equal lengths, which hides the secret's.
func sameSecret(sent, secret string) bool {
	a, b := sha256.Sum256([]byte(sent)), sha256.Sum256([]byte(secret))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}

// AsksForBasic reports whether a request lacks the basic authentication that its source needs. Some senders add it only after
// a 401 that asks for it.
func AsksForBasic(s Source, r Request) bool {
	t := s.token()
	return t != nil && t.Basic && !r.has("Authorization")
}

// signRequest adds the secret where sent looks for it.
func (t *Token) signRequest(r *Request, secret, _ string) error {
	switch {
	case t.Basic:
		r.Header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(secret)))
	case t.Query != "":
		others := slices.DeleteFunc(strings.Split(r.query(), "&"), func(pair string) bool {
			name, _ := decodePair(pair)
			return pair == "" || name == t.Query
		})
		r.URL = beforeQuery(r.URL) + "?" + strings.Join(append(others, t.Query+"="+url.QueryEscape(secret)), "&")
	default:
		r.Header.Set(t.Header, strings.TrimSpace(t.Prefix+" "+secret))
	}
	return nil
}
