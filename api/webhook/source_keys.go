package webhook

import (
	"cmp"
	"slices"
)

// SharesKey reports whether a webhook exists that both secrets verify. That is so if they are equal, or are two ways to write
// one key, such as whsec_QUJDRA== and QUJDRA. The source's own secrets play no part.
func (s Source) SharesKey(a, b string) bool {
	others := s.keysOf(b)
	return slices.ContainsFunc(s.keysOf(a), func(key string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return sameSecret(key, other) })
	})
}

// keysOf returns the key of each spelling of a secret. A spelling that the provider does not decode is its own key.
func (s Source) keysOf(secret string) (keys []string) {
	p := lookup[s.Provider]
	if p == nil || secret == "" {
		return nil
	}
	s.Secrets = []string{secret}
	for _, spelling := range s.spellings(p) {
		decoded := ""
		if p.key != nil {
			decoded = p.key(s, spelling)
		}
		keys = append(keys, cmp.Or(decoded, spelling))
	}
	return keys
}

// keyBy returns a function for the field provider.key.
func keyBy(decode keyDecoding) func(Source, string) string {
	return func(_ Source, secret string) string {
		key, _ := decode(secret) // nil after an error
		return string(key)
	}
}

func braintreeKey(_ Source, secret string) string { return parseBraintreeKeys(secret).private }

func genericKey(s Source, secret string) string {
	c, err := genericSchemeOf(s)
	if err != nil {
		return ""
	}
	return keyBy(c.key)(s, secret)
}
