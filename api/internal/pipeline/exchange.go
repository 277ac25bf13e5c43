package pipeline

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/api/internal/signin"
	"github.com/syllecta/syllecta/cluster"
)

// exchange is one HTTP request and its response. It is the http.ResponseWriter that the router hands on, so that the request's
// context needs no value.
type exchange struct {
	http.ResponseWriter
	Request

	// subject is the request as the route's handler takes it, for the optional interfaces Finisher and IngressRequest. It is nil until
	// the route is found.
	subject any
	// signedIn is who is signed in to the Backoffice, if one of its pages makes this request. Otherwise it is nil.
	signedIn *signin.Caller
	// redirects says that a follower sends the client to the leader, if the route allows it.
	redirects bool
	// ticket authenticated the client. It is zero if there was none.
	ticket ticket
	// bufferedBytes is the part of the body that counts against maxAnonymousBytes, and counted the part that counts for the
	// tenant.
	bufferedBytes, counted int64
	// unknownParameters are those that the route does not have.
	unknownParameters []string
	// cancel ends the context of the work, after the response is sent: the leader's response may still be read until then.
	cancel context.CancelFunc

	status int // 0 until a part of the response is sent
}

// Header values that never change are shared: net/http only reads them.
var (
	jsonType    = []string{"application/json"}
	problemType = []string{"application/problem+json"}
	noStore     = []string{"no-store"}
	noSniff     = []string{"nosniff"}
)

func (x *exchange) setRequestID(id string) {
	x.id = id
	x.Header()[requestIDHeader] = []string{id}
}

// Unwrap lets http.ResponseController reach the connection.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// WriteHeader notes the status for the metrics and the log.
func (x *exchange) WriteHeader(status int) {
	if x.status == 0 {
		x.status = status
	}
	x.ResponseWriter.WriteHeader(status)
}

// Write sends a part of the body.
func (x *exchange) Write(b []byte) (int, error) {
	if x.status == 0 {
		x.status = http.StatusOK
	}
	return x.ResponseWriter.Write(b)
}

// send sends a response with the body in x.out. It ignores errors: they mean that the client is gone.
func (x *exchange) send(status int, outcome string, contentType []string) {
	h := x.Header()
	h["Content-Type"] = contentType
	h["Content-Length"] = []string{strconv.Itoa(len(x.out.b))}
	x.outcome = outcome
	x.WriteHeader(status)
	if x.known() && x.large.bytes == 0 {
		x.hold(len(x.out.b))
	}
	if x.reserved.bytes > 0 || x.large.bytes > 0 {
		x.writeReserved(x.out.b)
		return
	}
	x.Write(x.out.b)
}

// fromProvider reports whether the request may be a provider's, also if its path has no route.
func (x *exchange) fromProvider() bool {
	return x.route.Ingress || x.route == x.s.unmatched && x.s.underIngress(x.r.URL.Path)
}

// refuse sends a problem.
func (x *exchange) refuse(p *problem.Problem) {
	if x.fromProvider() {
		p.LegacyError = p.Kind.LegacyErrorOf()
	}
	if x.route.Ingress {
		x.ingress().Refused(p)
	}
	if x.ticket.issuedMs != 0 && p.Kind.Retry == problem.RetrySafe {
		x.s.tickets.giveBack(x.ticket) // a client that repeats the request sends it to the same address
	}
	p.SetHeaders(x.Header(), x.s.cfg.Now())
	x.out.b = codec.AppendJSON(x.out.b[:0], p.Document(x.id))
	x.send(p.Kind.Status, p.Kind.Code, problemType) // also if the client is gone: it may have closed only its sending side
	if x.err != nil && x.r.Context().Err() != nil && x.s.base.Err() == nil {
		x.outcome = outcomeCallerGone
	}
}

// fail sends an error to the client: the leader's response as it is, and anything else as a problem. If a part of another
// response was sent, it cuts the connection, so that the client does not take that part for the whole.
func (x *exchange) fail(err error) {
	var resp *leaderResponse
	var p *problem.Problem
	switch {
	case x.status != 0:
		x.err, x.outcome = err, outcomeCut
		panic(http.ErrAbortHandler)
	case errors.As(err, &resp):
		x.passOn(resp)
	case errors.As(err, &p):
		x.refuse(p)
	default:
		x.err = err
		if p = problem.OfError(err); p.Kind == problem.OutcomeUnknown {
			p = problem.UnknownOutcome(x.adviceInDoubt())
		}
		x.refuse(p)
	}
}

const (
	// outcomeCallerGone is the outcome of a request whose client did not wait for the response.
	outcomeCallerGone = "caller_gone"
	// outcomeCut is the outcome of a response of which the client got only a part.
	outcomeCut = "cut"
)

// writeNotes writes the receipt and the quota into the headers.
func (x *exchange) writeNotes() {
	if r := x.receipt; r != (cluster.Receipt{}) {
		values := []string{strconv.FormatUint(r.Index, 10), strconv.FormatUint(r.Term, 10)}
		x.header[indexHeader], x.header[termHeader] = values[:1:1], values[1:]
	}
	if x.quota.Policy != "" {
		x.quota.SetFields(x.header)
	}
}

// deadline bounds the work on a request by the configured time, and the time that a claim waits for a lock. A claim also
// stops waiting when the server drains. For a stream, each part has its own deadline instead.
func (x *exchange) deadline(wait time.Duration) (context.Context, context.CancelFunc) {
	if x.route.Stream {
		return context.WithCancel(x.r.Context())
	}
	ctx, cancel := x.within(max(x.s.cfg.RequestTimeout, x.route.Timeout) + wait)
	if wait == 0 {
		return ctx, cancel
	}
	stop := context.AfterFunc(x.s.draining, cancel)
	return ctx, func() { stop(); cancel() }
}

// Header fields of this API, and between nodes.
const (
	requestIDHeader = "Syllecta-Request-Id"
	hopsHeader      = "Syllecta-Hops"
	leaderHeader    = "Syllecta-Leader"
	indexHeader     = "Syllecta-Index"
	termHeader      = "Syllecta-Term"
	// doubtHeader says that a node forwards a request again after a lost response. Only the leader sees the operations of a batch
	// fail, and must not call that certain.
	doubtHeader = "Syllecta-Doubt"
	// calledURLHeader has the URL that a provider has called, when a node forwards the request.
	calledURLHeader = "Syllecta-Called-Url"
	// providerAuthHeader has the Authorization header of a provider's request, when a node forwards it.
	providerAuthHeader = "Syllecta-Provider-Authorization"
)

const requestIDBytes = 16

// newRequestID returns random hexadecimal digits.
func newRequestID() string {
	var raw [requestIDBytes]byte
	rand.Read(raw[:]) // never fails
	return hex.EncodeToString(raw[:])
}

// forwardID returns the request id of the node that claims to forward this request, or "". If the ticket covers it, it
// becomes this request's id. So a claim that the node sends twice has the same owner.
func (x *exchange) forwardID() string {
	if x.r.Header.Get(hopsHeader) == "" {
		return ""
	}
	return x.r.Header.Get(requestIDHeader)
}

// saysForwarded reports whether the request claims to come from another node. Only the ticket proves it.
func (x *exchange) saysForwarded() bool {
	_, authorization := x.r.Header["Authorization"]
	return !authorization && x.forwardID() != "" && strings.Contains(x.r.URL.RawQuery, ticketParameter+"=")
}

// idempotencyKeyHeader is in the canonical form of net/http.
const idempotencyKeyHeader = "Idempotency-Key"
