package delivery

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"time"

	"github.com/syllecta/syllecta/fsm"
)

// Limits of one attempt.
const (
	// AttemptTimeout limits an attempt, from the DNS lookup to the end of the response, unless the destination has its own timeout.
	AttemptTimeout   = 15 * time.Second
	handshakeTimeout = 10 * time.Second
	// maxResponseHeader limits the response's header, including 1xx responses before it. maxResponseBody limits how much of
	// the body is read. Reading the body to its end allows the connection to be used again.
	maxResponseHeader = 32 << 10
	maxResponseBody   = 64 << 10
	// If an attempt fails, the first maxRedactedBytes of the response's body are read and redacted. The first maxAnswerBytes
	// of the redacted text are stored.
	maxAnswerBytes   = 512
	maxRedactedBytes = 16 << 10
	// idleTimeout is shorter than the 5 s after which common servers close an idle connection. So a request is seldom sent
	// on a connection that the server is just closing.
	idleTimeout        = 4 * time.Second
	maxIdleConnections = maxInFlight
	// pingAfter and pingTimeout detect a dead HTTP/2 connection, which many requests may share.
	pingAfter   = 10 * time.Second
	pingTimeout = 5 * time.Second
)

// transports has one transport for requests with TLS, and one for requests without. They are separate because the [Guard],
// which decides where deliveries may connect, allows different addresses in the two cases.
type transports struct{ secure, plain *http.Transport }

// newTransports returns transports that only connect through the guard. roots are the trusted certificate authorities;
// nil means the system's.
func newTransports(g *Guard, roots *x509.CertPool) transports {
	return transports{secure: newTransport(g, roots, true), plain: newTransport(g, nil, false)}
}

// through makes the transports connect through a proxy, unless that is nil.
func (t transports) through(p *Proxy, g *Guard) transports {
	if p != nil {
		t.secure.DialContext = p.Dialer(g, true)
		t.plain.DialContext = p.Dialer(g, false)
	}
	return t
}

// newTransport returns a transport that ignores the proxy settings in the environment, and decompresses nothing. The
// transport is used directly, without an http.Client, so redirects are not followed and cookies are not kept.
func newTransport(g *Guard, roots *x509.CertPool, secure bool) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(secure)
	return &http.Transport{
		Proxy:                  nil,
		DialContext:            g.dialer(secure).DialContext,
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
		TLSHandshakeTimeout:    handshakeTimeout,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxResponseHeader,
		MaxIdleConns:           maxIdleConnections,
		MaxIdleConnsPerHost:    fsm.MaxSourceConcurrency,
		IdleConnTimeout:        idleTimeout,
		Protocols:              protocols,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
}

// of returns the transport for a URL that parseURL accepted.
func (t transports) of(scheme string) *http.Transport {
	if scheme == "https" {
		return t.secure
	}
	return t.plain
}

// close closes idle connections.
func (t transports) close() {
	t.secure.CloseIdleConnections()
	t.plain.CloseIdleConnections()
}
