package webhook

import (
	"bytes"
	"math"
	"strings"
)

// LooksSigned reports whether a request carries anything that looks like a provider's signature, valid or not. Requests from
// vulnerability scanners carry nothing like that. The answer proves nothing about the sender, and only helps to explain why
// the request was refused.
func LooksSigned(s Source, r Request) bool {
	for name := range r.Header {
		name = strings.ToLower(name)
		namesSignature := strings.Contains(name, "signature") || strings.Contains(name, "hmac") || strings.HasSuffix(name, "-sig")
		if namesSignature || name == "x-gitlab-token" {
			return true
		}
	}
	switch t := s.token(); {
	case t != nil:
		return r.has(t.header()) || t.sent(r) != nil
	case s.Provider == "mailgun":
		return bytes.Contains(r.Body, []byte(`"signature"`))
	case s.Provider == "msgraph":
		return bytes.Contains(r.Body, []byte(`"clientState"`))
	case s.Provider == "meta":
		return r.queryValues("hub.verify_token") != nil
	case s.HMAC != nil:
		return r.header(s.HMAC.Header) != ""
	case s.Provider == "adyen":
		return bytes.Contains(r.Body, []byte("hmacSignature"))
	default:
		return s.Provider == "braintree" && bytes.Contains(r.Body, []byte("bt_signature"))
	}
}

// Outdated reports whether a request that failed with ErrInvalidSignature failed only because its timestamp is outside the
// tolerance. Such a request is correctly signed with one of the source's secrets. Show the answer to the source's owner, but
// never to the sender.
func Outdated(s Source, r Request) bool {
	p := lookup[s.Provider]
	if p.Tolerance == 0 && s.Tolerance == 0 { // no timestamp was checked
		return false
	}
	s.Secrets = s.spellings(p)
	s.Tolerance = math.MaxInt64
	_, err := p.verify(s, r)
	return err == nil
}
