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

// Token says where a request carries the secret itself, for a provider that does not sign its requests.
type Token types.Token

// token returns the Token that the source's provider defines, or else the one that the source configures. It returns nil if
// the provider signs its requests.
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

// check validates the token's settings. If a setting is invalid, it returns an error that begins with the name of that
// field.
func (t *Token) check() error {
	locations := 0
	for _, given := range []bool{t.Header != "", t.Query != "", t.Basic} {
		if given {
			locations++
		}
	}
	header := http.CanonicalHeaderKey(t.Header)
	switch {
	case locations != 1:
		return errors.New("token needs exactly one of header, query and basic")
	case t.Prefix != "" && (t.Header == "" || strings.ContainsFunc(t.Prefix, unicode.IsControl)):
		return errors.New("token.prefix needs token.header, and must be one line")
	case t.Header != "" && !headerName.MatchString(t.Header):
		return errors.New("token.header is not a valid header name")
	case droppedHeaders[header] && header != "Authorization" && header != gitlabTokenHeader,
		header == "Content-Type", header == "User-Agent", strings.HasPrefix(header, "Syllecta-"):
		return fmt.Errorf("token.header cannot be %s, which Syllecta reserves", header)
	case !isPointer(t.IDPointer):
		return fmt.Errorf("token.idPointer %.64q is not a JSON Pointer such as /id", t.IDPointer)
	case !isPointer(t.TypePointer):
		return fmt.Errorf("token.typePointer %.64q is not a JSON Pointer such as /type", t.TypePointer)
	}
	for _, f := range []struct{ field, header string }{{"idHeader", t.IDHeader}, {"typeHeader", t.TypeHeader}} {
		if f.header == "" {
			continue
		}
		if !headerName.MatchString(f.header) || strings.EqualFold(f.header, t.header()) {
			return fmt.Errorf("token.%s must be a valid header name, and must differ from the header that carries the secret", f.field)
		}
	}
	return checkParameter("token.query", t.Query)
}

// checkParameter refuses a name that a provider cannot use in the query. It accepts "".
func checkParameter(field, name string) error {
	switch {
	case name == "source" || name == "ticket":
		return fmt.Errorf("%s cannot be %s, which Syllecta reserves", field, name)
	case name != "" && !parameterName.MatchString(name):
		return fmt.Errorf("%s is not a valid query parameter name", field)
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
		return errors.New("must have the form user:password")
	case t.Header != "" && (strings.ContainsFunc(secret, unicode.IsControl) || strings.Trim(secret, " ") != secret):
		return errors.New("cannot be sent in a header: it contains control characters, or leading or trailing spaces")
	}
	return nil
}

// sent returns the secret that a request presents. A secret in the query is returned in two decodings, because a "+" may
// stand for a space or for itself. sent returns nil if the request presents no secret, or more than one.
func (t *Token) sent(r Request) []string {
	switch {
	case t.Basic:
		request := http.Request{Header: http.Header{"Authorization": {r.header("Authorization")}}}
		user, password, ok := request.BasicAuth()
		if ok {
			return []string{user + ":" + password}
		}
	case t.Query != "":
		if values := r.queryValues(t.Query); len(values) == 1 {
			r.URL = strings.ReplaceAll(r.URL, "+", "%2B") // people paste base64 into a URL without escaping it
			return append(values, r.queryValues(t.Query)...)
		}
	default:
		value := r.header(t.Header)
		prefix := strings.TrimSpace(t.Prefix)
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

// sameSecret compares two secrets in constant time. It compares their hashes, so that its duration does not reveal the
// secret's length.
func sameSecret(sent, secret string) bool {
	a := sha256.Sum256([]byte(sent))
	b := sha256.Sum256([]byte(secret))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}

// AsksForBasic reports whether a request lacks the basic authentication that its source needs. Some senders add it only after
// a 401 that asks for it.
func AsksForBasic(s Source, r Request) bool {
	t := s.token()
	return t != nil && t.Basic && !r.has("Authorization")
}

// signRequest adds the secret to a request, where [Token.sent] reads it.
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
