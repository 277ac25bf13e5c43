// Package proxy gives an unchanged HTTP service the header Idempotency-Key. It is httputil.ReverseProxy inside the middleware of
// package idempotency. docs/PROXY.md has the rules.
package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/client/idempotency"
)

// Config configures a proxy.
type Config struct {
	// Config needs Logger, and Methods in upper case. New sets Principal and StreamTimeout.
	idempotency.Config
	Upstream *url.URL
	// One of PrincipalHeader and PrincipalCookie names the principal.
	PrincipalHeader, PrincipalCookie string
	// AllowOrigins are the origins whose pages may read the proxy's own responses, as ParseOrigin returns them.
	AllowOrigins []string
	// Timeout is how long the service may be silent about a request with a key. It is also the middleware's StreamTimeout.
	Timeout time.Duration
	// DrainTimeout is how long Serve waits for requests after its context has ended.
	DrainTimeout time.Duration
}

// Proxy is the handler in front of one service.
type Proxy struct {
	config    Config
	client    *client.Client
	protected http.Handler
	tls       *tls.Config
	transport *http.Transport // for the requests that share connections
	requests  *prometheus.CounterVec
	inFlight  prometheus.Gauge
}

// New returns a proxy that keeps its records with c.
func New(c *client.Client, config Config) (*Proxy, error) {
	p := &Proxy{
		config: config, client: c, tls: &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(1)},
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "syllecta_proxy_requests_total", Help: "Requests that have ended, by outcome and status code.",
		}, []string{"outcome", "code"}),
		inFlight: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "syllecta_proxy_requests_in_flight", Help: "Requests that are running, including streams and WebSockets.",
		}),
	}
	p.transport = newTransport(p.tls)
	config.Principal, config.StreamTimeout = p.principal, config.Timeout
	protect, err := idempotency.New(c, config.Config)
	if err != nil {
		return nil, err
	}
	p.protected = protect(http.HandlerFunc(p.forward))
	return p, nil
}

// The values of the label outcome.
const (
	passed      = "passed"
	ran         = "ran"
	replayed    = "replayed"
	refused     = "refused"
	unprotected = "unprotected"
	unreached   = "unreached"
	incomplete  = "incomplete"
	unknown     = "unknown"
)

// exchange is the caller's side of one request. forward finds it in the context, because the middleware stands between them.
type exchange struct {
	http.ResponseWriter
	caller   context.Context
	cors     cors
	http10   bool // HTTP/1.0, which nginx speaks by default, has no 1xx
	keyed    bool
	status   int // 0 until the response has begun
	outcome  string
	own      bool // the proxy responds for a service that has failed
	timedOut bool
	cutOff   bool // the proxy has ended a stream
	upload   upload
}

// upload is the caller's body.
type upload struct {
	io.ReadCloser
	ended  atomic.Bool
	broken atomic.Bool // the end has not come, so the service has not got it either
}

func (u *upload) Read(into []byte) (int, error) {
	if u.ended.Load() { // net/http closes the body when the response begins
		return 0, io.EOF
	}
	n, err := u.ReadCloser.Read(into)
	u.ended.Store(err == io.EOF)
	u.broken.Store(err != nil && err != io.EOF)
	return n, err
}

type exchangeKey struct{}

func (x *exchange) WriteHeader(status int) {
	if status == http.StatusContinue || status < http.StatusOK && x.http10 { // the proxy's server sends its own 100
		return
	}
	if status >= http.StatusOK {
		if x.status = status; x.own || x.outcome == refused { // a problem or a replay
			x.cors.apply(x.Header())
		}
		if h := x.Header(); h["Content-Type"] == nil {
			h["Content-Type"] = nil // the entry keeps net/http from guessing one that the service has not sent
		}
		if x.outcome != refused && !x.upload.ended.Load() {
			// Otherwise net/http waits for the rest of the upload, and throws it away while the service still reads.
			_ = http.NewResponseController(x.ResponseWriter).EnableFullDuplex() // HTTP/1 supports it
			x.Header().Set("Connection", "close")
		}
	}
	x.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController flush and hijack.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := &exchange{ResponseWriter: w, caller: r.Context(), outcome: refused, http10: !r.ProtoAtLeast(1, 1)}
	x.cors = cors{p.config.AllowOrigins, r.Header.Get("Origin")}
	x.keyed = slices.Contains(p.config.Methods, r.Method) && r.Header[keyHeader] != nil
	r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	x.upload.ReadCloser, r.Body = r.Body, &x.upload
	x.upload.ended.Store(r.ContentLength == 0)
	p.inFlight.Inc()
	defer func() {
		p.inFlight.Dec()
		p.requests.WithLabelValues(x.outcome, strconv.Itoa(x.status)).Inc()
	}()
	if x.keyed && r.ContentLength != 0 { // net/http lifts the deadline at the end of the body
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(p.config.Timeout)) // fails only on a closed connection
	}
	if x.keyed && p.principal(r) == "" {
		name := "header " + p.config.PrincipalHeader
		if p.config.PrincipalCookie != "" {
			name = "cookie " + p.config.PrincipalCookie
		}
		p.refuse(x, http.StatusBadRequest, "a request with an Idempotency-Key needs exactly one "+name+" with a value; nothing was done")
		return
	}
	switch {
	case !aborts(p.protected, x, r) && !x.cutOff:
		if x.outcome == refused && w.Header().Get("Idempotent-Replayed") != "" {
			x.outcome = replayed
		}
	case x.status != 0: // only a broken connection tells the caller that the response is incomplete
		panic(http.ErrAbortHandler)
	case x.outcome == unreached:
		p.refuse(x, http.StatusServiceUnavailable, "the service cannot be reached; nothing was done, so retry")
	case x.outcome == incomplete:
		p.refuse(x, http.StatusBadRequest, "the body is incomplete; retry with the same key")
	case x.timedOut:
		p.refuse(x, http.StatusGatewayTimeout, "the service has not responded in time; the outcome of the request is unknown")
	default:
		p.refuse(x, http.StatusBadGateway, "the connection to the service broke; the outcome of the request is unknown")
	}
}

// aborts calls a handler, and reports whether it has panicked with http.ErrAbortHandler.
func aborts(h http.Handler, w http.ResponseWriter, r *http.Request) (aborted bool) {
	defer func() {
		v := recover()
		if aborted = v == http.ErrAbortHandler; v != nil && !aborted {
			panic(v)
		}
	}()
	h.ServeHTTP(w, r)
	return false
}

// refuse sends a problem of RFC 9457.
func (p *Proxy) refuse(w *exchange, status int, detail string) {
	w.own = true
	clear(w.Header()) // those of a response that broke off
	w.Header().Set("Content-Type", "application/problem+json")
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(map[string]any{
		"type": cmp.Or(p.config.DocsURL, "about:blank"), "title": http.StatusText(status), "status": status, "detail": detail,
	})
}
