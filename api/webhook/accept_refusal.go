package webhook

import (
	"bytes"
	"math"
	"strings"
)

// LooksSigned reports whether a request has something that may be a provider's signature, right or wrong. A scanner's has none.
// It proves nothing, and only serves to explain a refusal.
func LooksSigned(s Source, r Request) bool {
	for name := range r.Header {
		name = strings.ToLower(name)
		if strings.Contains(name, "signature") || strings.Contains(name, "hmac") || strings.HasSuffix(name, "-sig") || name == "x-gitlab-token" {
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

// Outdated reports whether a request that got ErrInvalidSignature is signed by a secret of the source, so that only its timestamp
// is outside the tolerance. The source's owner may learn that, the sender may not.
func Outdated(s Source, r Request) bool {
	p := lookup[s.Provider]
	if p.Tolerance == 0 && s.Tolerance == 0 { // no timestamp was checked
		return false
	}
	s.Tolerance, s.Secrets = math.MaxInt64, s.spellings(p)
	_, err := p.verify(s, r)
	return err == nil
}
