package delivery

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/api/internal/purpose"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/input"
)

// maxCustomHeaderBytes limits the total size of the names and values of a destination's headers. Common servers refuse more.
const maxCustomHeaderBytes = 8 << 10

// Headers are the custom headers that a tenant has set for a destination, by canonical name. Their values are secrets.
type Headers map[string]string

// NewHeaders checks the headers that a tenant has given. The error never contains a header's value, because values are
// secrets. It does not quote an invalid name either, because that may be a secret that was entered in the wrong field.
func NewHeaders(given map[string]string) (Headers, error) {
	h := make(Headers, len(given))
	size := 0
	for _, typed := range slices.Sorted(maps.Keys(given)) {
		name := http.CanonicalHeaderKey(input.Trim(typed))
		value := input.Trim(given[typed])
		switch {
		case !httpguts.ValidHeaderFieldName(name) || len(name) > fsm.MaxHeaderNameBytes:
			return nil, fmt.Errorf("invalid header name; use 1 to %d bytes without spaces or a colon, such as X-Api-Key", fsm.MaxHeaderNameBytes)
		case isReserved(name):
			return nil, fmt.Errorf("%s cannot be set, because Syllecta reserves it", name)
		case h[name] != "":
			return nil, fmt.Errorf("%s is specified twice", name)
		case value == "":
			return nil, fmt.Errorf("%s has no value", name)
		case strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }):
			return nil, fmt.Errorf("the value of %s must be one line of printable ASCII", name)
		}
		h[name] = value
		size += len(name) + len(value)
	}
	if size > maxCustomHeaderBytes {
		return nil, fmt.Errorf("names and values total %d bytes, and the limit is %d", size, maxCustomHeaderBytes)
	}
	return h, nil
}

// isReserved reports whether tenants are forbidden to set a header, because it describes the event, the body or the
// connection.
func isReserved(name string) bool {
	switch name {
	case "Authorization", "Cookie":
		return false
	case "Content-Type", "User-Agent", "Idempotency-Key":
		return true
	}
	return neverForwarded[name] || strings.HasPrefix(name, ownPrefix) || strings.HasPrefix(name, "Webhook-")
}

// Seal encrypts the headers and stores them in the destination s, replacing its previous headers.
func (h Headers) Seal(k *envelope.DataKey, s *fsm.Source) {
	s.Headers = nil
	s.HeaderNames = slices.Sorted(maps.Keys(h))
	var plain []byte
	for _, name := range s.HeaderNames {
		plain = fmt.Appendf(plain, "%s:%s\n", name, h[name])
	}
	if len(plain) > 0 {
		s.Headers = k.Seal(purpose.Headers(s.PublicID), plain)
	}
}

// OpenHeaders decrypts the headers of a destination. If the destination has no headers, the key k is not used.
func OpenHeaders(k *envelope.DataKey, s *fsm.Source) (Headers, error) {
	if len(s.Headers) == 0 {
		return nil, nil
	}
	plain, err := k.Open(purpose.Headers(s.PublicID), s.Headers)
	if err != nil {
		return nil, fmt.Errorf("decrypting the headers of source %s: %w", s.PublicID, err)
	}
	h := Headers{}
	for line := range strings.Lines(string(plain)) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		h[name] = value
	}
	return h, nil
}

// addTo adds the custom headers to the headers of a delivery attempt. If a header that is forwarded from the provider has
// the same name, the provider's header is kept under that name with originalPrefix in front.
func (h Headers) addTo(all http.Header) {
	for name, value := range h {
		if provider, taken := all[name]; taken {
			all[originalPrefix+name] = provider
		}
		all[name] = []string{value}
	}
}

// KeepsHeaders reports whether a destination keeps its custom headers when its URL changes. The host and the port must stay
// the same, and https must not become http; an upgrade from http to https may move from port 80 to 443. Otherwise anybody
// who may change the URL could send the headers to their own server.
func KeepsHeaders(oldURL, newURL string) bool {
	from, fromErr := url.Parse(oldURL)
	to, toErr := url.Parse(newURL)
	if errors.Join(fromErr, toErr) != nil || !strings.EqualFold(from.Hostname(), to.Hostname()) {
		return false
	}
	port := func(u *url.URL) string {
		return cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	samePort := port(from) == port(to)
	if from.Scheme == "http" && to.Scheme == "https" {
		defaultPorts := port(from) == "80" && port(to) == "443"
		return samePort || defaultPorts
	}
	return from.Scheme == to.Scheme && samePort
}
