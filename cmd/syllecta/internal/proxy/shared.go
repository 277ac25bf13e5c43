package proxy

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"
)

const (
	maxIdleConnections = 256
	// idleConnectionTimeout is shorter than the idle timeout of common servers; gunicorn has the shortest, with 2 seconds.
	// So the proxy closes an idle connection first, and never sends a request on a connection that the service is closing.
	idleConnectionTimeout = time.Second
	// maxSharedBodyBytes is the largest request body that is sent over a shared connection. It is about as much as the
	// buffers of a connection accept at once. While http.Transport is still writing a longer body, it may drop an error
	// response that arrives early.
	maxSharedBodyBytes = 64 << 10
)

func newTransport(config *tls.Config) *http.Transport {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	return &http.Transport{
		DialContext:            (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:        config,
		TLSHandshakeTimeout:    connectTimeout,
		Protocols:              &protocols,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
		MaxIdleConnsPerHost:    maxIdleConnections,
		IdleConnTimeout:        idleConnectionTimeout,
	}
}

// mayShare reports whether a request may use a connection that other requests use, too.
func mayShare(r *http.Request) bool {
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch {
	// http.Transport treats a request with an idempotency key as safe to repeat, and may send it again on its own.
	case r.Header[keyHeader] != nil, r.Header["X-"+keyHeader] != nil:
		return false
	case strings.EqualFold(scheme, "NTLM"), strings.EqualFold(scheme, "Negotiate"): // These schemes authenticate the whole connection.
		return false
	default:
		return r.ContentLength >= 0 && r.ContentLength <= maxSharedBodyBytes && !isWebSocket(r.Header)
	}
}

// sharedCall is the http.RoundTripper for one request that may share its connection.
type sharedCall struct {
	transport *http.Transport
	gotConn   atomic.Bool // the transport has given the request a connection at least once
}

func (s *sharedCall) RoundTrip(r *http.Request) (*http.Response, error) {
	trace := &httptrace.ClientTrace{
		GetConn: func(string) {
			// When a reused connection breaks, http.Transport may repeat the request on the next idle connection. A GET that
			// kills the service's worker would thus be repeated once for every idle connection. To prevent that, close the
			// idle connections as soon as the request asks for its second connection.
			if s.connected() {
				s.transport.CloseIdleConnections()
			}
		},
		GotConn: func(httptrace.GotConnInfo) { s.gotConn.Store(true) },
	}
	ctx := httptrace.WithClientTrace(r.Context(), trace)
	return s.transport.RoundTrip(r.WithContext(ctx))
}

func (s *sharedCall) connected() bool { return s.gotConn.Load() }
