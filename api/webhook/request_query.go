package webhook

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Query is what a destination gets of the query that the provider called.
type Query struct {
	// Text has the parameters in their order and spelling, without ours and without secrets. It is valid in a URL and in a header.
	Text string
	// Signed is true if the provider's signature covers the query. Otherwise anybody who has seen the request may have changed it.
	Signed bool
}

// A query is stored among an event's headers, where every release can read it and the payload policy masks it. No request can
// have a header of these names.
const (
	signedQueryName   = ":query"
	unsignedQueryName = ":unsigned-query"
)

// AddTo adds the query to the headers that are stored with an event.
func (q Query) AddTo(h http.Header) {
	switch {
	case q.Text == "":
	case q.Signed:
		h[signedQueryName] = []string{"?" + q.Text}
	default:
		h[unsignedQueryName] = []string{"?" + q.Text}
	}
}

// SplitQuery is the inverse of AddTo. It returns the query and the provider's headers, and leaves h as it is.
func SplitQuery(h http.Header) (Query, http.Header) {
	for _, name := range []string{signedQueryName, unsignedQueryName} {
		if values := h[name]; len(values) > 0 {
			rest := h.Clone()
			delete(rest, name)
			return Query{Text: strings.TrimPrefix(values[0], "?"), Signed: name == signedQueryName}, rest
		}
	}
	return Query{}, h
}

// After returns a destination's own query, followed by the parameters whose names it lacks. Case does not count, because some
// frameworks ignore it.
func (q Query) After(own string) string {
	var all []string
	taken := map[string]bool{}
	for pair := range strings.SplitSeq(own, "&") {
		name, _ := decodePair(pair)
		taken[strings.ToLower(name)] = true
	}
	if own != "" {
		all = append(all, own)
	}
	for pair := range strings.SplitSeq(q.Text, "&") {
		if name, _ := decodePair(pair); pair != "" && !taken[strings.ToLower(name)] {
			all = append(all, pair)
		}
	}
	return strings.Join(all, "&")
}

// queryOf returns the query of a verified request.
func (s Source) queryOf(r Request) Query {
	if s.Provider == "twilio" && r.Method == http.MethodGet {
		return Query{} // the query is the payload
	}
	signed := s.signsURL(r)
	if signed {
		r.URL = s.signedURL(r)
	}
	if r.query() == "" {
		return Query{Signed: signed}
	}
	var kept []string
	secrets := s.finder()
	leavesOut := func(pair string) bool { return s.leavesOut(pair, secrets) }
	for pair := range strings.SplitSeq(r.query(), "&") {
		// Some take a semicolon for the beginning of another parameter.
		if pair != "" && !leavesOut(pair) && (!strings.Contains(pair, ";") || !slices.ContainsFunc(strings.Split(pair, ";"), leavesOut)) {
			kept = append(kept, escapeUnsafe(pair))
		}
	}
	return Query{Text: strings.Join(kept, "&"), Signed: signed}
}

// signsURL reports whether the signature of a verified request covers its URL.
func (s Source) signsURL(r Request) bool {
	switch {
	case s.HMAC != nil:
		return strings.Contains(s.HMAC.Signed, "{url}")
	case s.Provider == "hubspot":
		return r.has(hubspotV3.header) || r.header(hubspotVersion) == "v2"
	default:
		return lookup[s.Provider].NeedsURL
	}
}

// Names of parameters that hold secrets, in lower case and without separators.
var (
	secretNames = []string{"key", "auth", "pass", "pwd", "sig", "jwt"}
	secretEnds  = []string{
		"token", "secret", "password", "passwd", "passphrase", "signature", "hmac", "authorization", "credential", "credentials",
		"apikey", "accesskey", "authkey", "privatekey", "secretkey", "signingkey",
	}
	withoutSeparators = strings.NewReplacer("-", "", "_", "", ".", "", "[", "", "]", "")
)

// leavesOut reports whether a parameter is ours, is named like a secret, or holds one of the source.
func (s Source) leavesOut(parameter string, secrets secretFinder) bool {
	name, value := decodePair(parameter)
	if name == "source" || name == "ticket" || s.Token != nil && s.Token.Query != "" && name == s.Token.Query {
		return true
	}
	plain := withoutSeparators.Replace(strings.ToLower(name))
	if slices.Contains(secretNames, plain) || slices.ContainsFunc(secretEnds, func(end string) bool { return strings.HasSuffix(plain, end) }) {
		return true
	}
	return secrets.in(parameter) || secrets.in(value)
}

// decodePair decodes name=value. A part with a broken escape stays as it is.
func decodePair(pair string) (name, value string) {
	name, value, _ = strings.Cut(pair, "=")
	if plain, err := url.QueryUnescape(name); err == nil {
		name = plain
	}
	if plain, err := url.QueryUnescape(value); err == nil {
		value = plain
	}
	return name, value
}

// escapeUnsafe escapes what a URL may not contain, and the semicolon, at which some frameworks begin another parameter.
func escapeUnsafe(pair string) string {
	_, broken := url.QueryUnescape(pair)
	var b strings.Builder
	for _, c := range []byte(pair) {
		if c <= ' ' || c >= 0x7f || strings.IndexByte("\"#;<>\\^`{|}", c) >= 0 || c == '%' && broken != nil {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
