package webhook

import (
	"crypto/subtle"
	"hash"
	"strings"
)

// scheme describes a provider's HMAC signatures.
type scheme struct {
	header   string           // the header of the signature or signatures
	prefix   string           // precedes a single signature, such as "sha256="
	list     *list            // the format of a header with several signatures; nil if there is only one
	hash     func() hash.Hash // the hash of the HMAC
	encoding *encoding        // the signature's encoding
	key      keyDecoding      // converts a secret to a key
	signed   string           // the template of the signed text
	idHeader string           // the header whose value replaces {id} in the template
	atHeader string           // the header whose value replaces {timestamp}, unless the list has the timestamp
	atFormat timestampFormat  // the format of {timestamp}
}

// timed reports whether the signature covers a timestamp.
func (c *scheme) timed() bool {
	inList := c.list != nil && c.list.timestamp != ""
	return inList || c.atHeader != ""
}

// verify returns the index of a secret that matches a signature, or noSecret.
func (c *scheme) verify(s Source, r Request) int { return c.verifyURL(s, r, s.signedURL(r)) }

// verifyURL is like verify, but takes the signed URL as a parameter. It tries every secret on every signature, and checks
// the timestamp last, so that its duration reveals nothing.
func (c *scheme) verifyURL(s Source, r Request, url string) int {
	texts, values, ok := c.parse(r)
	if !ok {
		return noSecret
	}
	values.url = url
	signatures := decodeAll(texts, c.encoding, c.hash().Size())
	matched := s.match(func(secret string) bool {
		key, err := c.key(secret) // fails for a secret of another scheme of this provider
		return err == nil && matchesAny(c.sum(key, values), signatures)
	})
	if c.timed() && !c.fresh(s, r, values.timestamp) {
		return noSecret
	}
	return matched
}

// parse reads the signatures and the signed values from the headers.
func (c *scheme) parse(r Request) ([]string, signedValues, bool) {
	values := signedValues{method: r.Method, body: r.Body, ctx: r.ctx}
	header := r.header(c.header)
	if header == "" || len(header) > maxSignatureBytes {
		return nil, values, false
	}
	var signatures []string
	if c.list == nil {
		text, found := strings.CutPrefix(header, c.prefix)
		if !found {
			return nil, values, false
		}
		signatures = []string{text}
	} else {
		var ok bool
		if signatures, values.timestamp, ok = c.list.parse(header); !ok {
			return nil, values, false
		}
	}
	if c.atHeader != "" {
		values.timestamp = r.header(c.atHeader)
		if values.timestamp == "" {
			return nil, values, false
		}
	}
	if c.idHeader != "" {
		values.id = r.header(c.idHeader)
		if values.id == "" {
			return nil, values, false
		}
	}
	return signatures, values, true
}

func (c *scheme) sum(key []byte, values signedValues) []byte {
	mac := newMAC(c.hash, key)
	values.write(mac, c.signed)
	return mac.Sum(nil)
}

func (c *scheme) fresh(s Source, r Request, timestamp string) bool {
	return fresh(timestamp, c.atFormat, r.ReceivedAt, s.tolerance(DefaultTolerance))
}

// matchesAny compares sum with all signatures. Its duration depends only on their number.
func matchesAny(sum []byte, signatures [][]byte) bool {
	equal := 0
	for _, signature := range signatures {
		equal |= subtle.ConstantTimeCompare(sum, signature)
	}
	return equal == 1
}

// bySchemes returns a verify function for a provider with several schemes. The function uses the first scheme whose
// signature header is present in the request. If that signature is wrong, it does not try the other schemes.
func bySchemes(schemes ...*scheme) func(Source, Request) (int, error) {
	return func(s Source, r Request) (int, error) {
		for _, c := range schemes {
			if r.has(c.header) {
				return checkMatch(c.verify(s, r))
			}
		}
		return checkMatch(noSecret)
	}
}

// checkMatch returns ErrInvalidSignature if no secret matched.
func checkMatch(secret int) (int, error) {
	if secret == noSecret {
		return noSecret, ErrInvalidSignature
	}
	return secret, nil
}
