package proxy

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"

	"github.com/syllecta/syllecta/api/client/idempotency"
)

const (
	keyHeader   = "Idempotency-Key"
	fenceHeader = "Syllecta-Fence"
)

// principal returns the value of the cookie or header that identifies the caller. It returns "" unless the request has exactly
// one such value, because with two values the service might choose a different one than the proxy.
func (p *Proxy) principal(r *http.Request) string {
	var values []string
	if p.config.PrincipalCookie != "" {
		// Parse the cookies here, because Request.Cookies leaves out values that other servers accept.
		for cookie := range strings.SplitSeq(strings.Join(r.Header["Cookie"], ";"), ";") {
			name, value, _ := strings.Cut(cookie, "=")
			if strings.TrimSpace(name) == p.config.PrincipalCookie {
				values = append(values, strings.Trim(strings.TrimSpace(value), `"`))
			}
		}
	} else if r.Header.Get(p.config.PrincipalHeader) != "" {
		for name, lines := range r.Header {
			if sameVariable(name, p.config.PrincipalHeader) {
				values = append(values, lines...)
			}
		}
	}

	if len(values) != 1 {
		return ""
	}
	return values[0]
}

// sameVariable reports whether a CGI-style server may map two header names to the same variable, as PHP does with X-User,
// X_User and X.User.
func sameVariable(a, b string) bool {
	variable := func(r rune) rune {
		isLetter := 'a' <= r && r <= 'z'
		isDigit := '0' <= r && r <= '9'
		if isLetter || isDigit {
			return r
		}
		return '_'
	}
	return len(a) == len(b) && strings.Map(variable, strings.ToLower(a)) == strings.Map(variable, strings.ToLower(b))
}

// escapeUnsafe escapes the bytes that are not allowed in a path. If a path contains such a byte, net/url decodes the whole
// path and encodes it again, which turns %2F into a slash.
func escapeUnsafe(path string) string {
	var b strings.Builder
	for _, c := range []byte(path) {
		if c >= 0x80 || strings.IndexByte("\"#<>\\^`{|}", c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// rewrite prepares the request to the service. It runs after ReverseProxy has removed the headers that the Connection header
// lists, so a caller cannot use Connection to remove a header that rewrite sets.
func (p *Proxy) rewrite(r *httputil.ProxyRequest) {
	in := r.In.Header
	out := r.Out.Header

	r.Out.URL.RawPath = escapeUnsafe(r.In.URL.RawPath)
	r.SetURL(p.config.Upstream)
	r.Out.Host = r.In.Host
	r.Out.URL.RawQuery = r.In.URL.RawQuery // ReverseProxy drops parameters that Go cannot parse

	out["X-Forwarded-For"] = in["X-Forwarded-For"]
	r.SetXForwarded()
	principal := http.CanonicalHeaderKey(p.config.PrincipalHeader)
	for _, name := range []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto", keyHeader, principal, "Cookie"} {
		if in[name] != nil {
			out[name] = in[name]
		}
	}

	for _, h := range []http.Header{out, r.Out.Trailer} {
		maps.DeleteFunc(h, func(name string, _ []string) bool { return sameVariable(name, fenceHeader) })
	}
	lock := idempotency.LockFrom(r.In.Context())
	if lock != nil {
		out.Set(fenceHeader, strconv.FormatUint(lock.Fence(), 10))
	}

	// The only protocol upgrade allowed is to a WebSocket, and only for a request that holds no lock. Java's client asks for
	// an upgrade to h2c by default. After that upgrade, further requests would reach the service without the proxy seeing
	// them.
	if lock != nil || !isWebSocket(out) {
		out.Del("Upgrade")
		out.Del("Connection")
	}
}

func isWebSocket(h http.Header) bool { return strings.EqualFold(h.Get("Upgrade"), "websocket") }
