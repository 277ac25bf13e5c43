package proxy

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

const (
	allowOriginHeader      = "Access-Control-Allow-Origin"
	allowCredentialsHeader = "Access-Control-Allow-Credentials"
	anyOrigin              = "*"
	// exposedHeaders are the headers that the proxy adds. A browser hides them from a page unless the response lists them.
	exposedHeaders = "Retry-After, Idempotent-Replayed, Idempotent-Body-Omitted"
)

// defaultPorts has the port that a browser leaves out of an origin, by scheme.
var defaultPorts = map[string]uint64{"http": 80, "https": 443}

// ParseOrigin returns "*", or an origin as a browser sends it: in lower case, and without the default port.
func ParseOrigin(text string) (string, error) {
	if text == anyOrigin {
		return text, nil
	}
	text = strings.ToLower(text)
	u, err := url.Parse(text)
	switch {
	case strings.Contains(text, anyOrigin):
		return "", errors.New("an origin cannot contain a wildcard; list each origin, or use * alone to allow all")
	case strings.ContainsFunc(text, func(r rune) bool { return r > '~' }):
		return "", errors.New("an origin must be ASCII; write its host in Punycode (xn--), as browsers do")
	case err != nil || u.Hostname() == "" || text != u.Scheme+"://"+u.Host || strings.HasSuffix(text, ":"):
		return "", errors.New("an origin must be a scheme, a host and an optional port, such as https://shop.example, without a trailing slash")
	case u.Port() == "":
		return text, nil
	}

	port, err := strconv.ParseUint(u.Port(), 10, 16)
	if err != nil || port == 0 {
		return "", errors.New("the port of an origin must be from 1 to 65535")
	}
	text = strings.TrimSuffix(text, ":"+u.Port())
	if port == defaultPorts[u.Scheme] {
		return text, nil
	}
	return text + ":" + strconv.FormatUint(port, 10), nil
}

// cors decides whether the web page that sent a request may read the response. It covers only the proxy's own error
// responses and replayed responses. The service behind the proxy makes that decision for its own responses, and also
// responds to preflight requests.
type cors struct {
	allowed []string
	origin  string // the Origin header of the request
}

func (c cors) apply(h http.Header) {
	if c.origin == "" && len(c.allowed) == 0 {
		return
	}

	// A replayed response has the headers of the first response, whose request may have come from another origin.
	if saved := h.Get(allowOriginHeader); saved != "" && saved != anyOrigin && saved != c.origin {
		h.Del(allowOriginHeader)
		h.Del(allowCredentialsHeader)
	}
	if len(c.allowed) > 0 && !httpguts.HeaderValuesContainsToken(h["Vary"], "Origin") {
		h.Add("Vary", "Origin")
	}

	switch {
	case c.origin == "":
		return
	case c.origin != anyOrigin && slices.Contains(c.allowed, c.origin):
		h.Set(allowOriginHeader, c.origin)
		h.Set(allowCredentialsHeader, "true")
	case !slices.Contains(c.allowed, anyOrigin):
		return
	case h.Get(allowOriginHeader) == "":
		// Do not allow credentials here, or any page could read responses with a visitor's cookies.
		h.Set(allowOriginHeader, anyOrigin)
	}
	h.Add("Access-Control-Expose-Headers", exposedHeaders)
}
