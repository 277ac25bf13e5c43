package pipeline

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
)

// requestFields are the header fields that the leader gets. The ticket stands in for the credentials.
var requestFields = []string{
	"Accept", "Content-Type", "Idempotency-Key", "Prefer", "Traceparent", "Tracestate", "User-Agent",
}

// copyBuffers spares each forwarded response the allocation of io.Copy's buffer.
var copyBuffers = sync.Pool{New: func() any { return new(copyBuffer) }}

type copyBuffer [32 << 10]byte

// connectionFields are those of the leader's response that only concern the connection to it.
var connectionFields = []string{"Connection", "Date", "Keep-Alive", "Transfer-Encoding"}

// nodeFields are header fields that one node sends to another. They are never a provider's.
var nodeFields = []string{hopsHeader, requestIDHeader, clientAddressHeader, calledURLHeader, providerAuthHeader}

// unforwardedFields are the header fields of a webhook that the leader does not get: credentials, in whose place the ticket
// goes, and those of the connection.
var unforwardedFields = append([]string{
	"Authorization", "Proxy-Authorization", "Cookie", "Connection", "Keep-Alive", "Proxy-Connection", "Te", "Trailer",
	"Transfer-Encoding", "Upgrade", "Content-Length", "Expect", "Host",
}, nodeFields...)

// toLeader redirects or forwards an HTTP request. One that may have been applied is not redirected: the client would send a claim
// again under another owner.
func (x *exchange) toLeader(ctx context.Context, leader cluster.Peer) (attemptResult, error) {
	stream := x.route.Stream
	f := forwarding{message: x.message(), fields: x.copyFields, watched: x.resend.ifUnapplied() || stream} // a stream has no deadline
	if stream {
		f.stream = x.streamBody
	}
	spent := stream && x.bodyRead // only the client can send it again
	if x.redirects && !x.route.Ingress && !x.doubtful {
		// The admin and the operator get no ticket, and most clients would drop the token on their way to the leader.
		if x.principal.role != RoleAdmin && x.principal.role != RoleOperator || spent {
			return responded, x.redirect(leader)
		}
		f.redirect = x.redirect
	} else if spent {
		return responded, x.withoutResult()
	} else if x.s.cfg.RedirectIfUnreachable && x.signedIn == nil && !x.route.Ingress && !x.doubtful {
		return x.forwardOrRedirect(ctx, leader, f)
	}
	return x.forward(ctx, leader, f)
}

// forwardAdvice is for clients that follow no redirect, or cannot reach the leader.
const forwardAdvice = "with --followers=forward, or with --public-url behind a load balancer, nodes forward requests instead"

// redirect returns the problem that sends the client to the leader. A tenant's client gets a ticket in place of its
// credentials. The admin's client must send its token again, because a ticket for the admin API would be worth too much to
// anybody who sees the URL. A stream gets no ticket either: its body has not been read.
func (x *exchange) redirect(leader cluster.Peer) error {
	ticketed := x.principal.role == RoleTenant && !x.route.Stream
	location, p := x.leaderURL(leader, x.message(), "", ticketed)
	if p != nil {
		return p
	}
	h := x.Header()
	h["Location"] = []string{location}
	h[leaderHeader] = []string{leader.HTTPURL}
	if ticketed {
		p = problem.NotLeader.New("repeat the request at the address in the Location header within %s, as curl -L does; %s",
			ticketLife, forwardAdvice)
	} else {
		p = problem.NotLeader.New("send the request to the leader, with its Authorization header: many clients drop it when " +
			"they follow a redirect, and so does curl -L without --location-trusted")
	}
	p.Leader = leader.HTTPURL
	return p
}

// copyFields copies the header fields that the leader gets. Of a webhook, these are all that the provider has sent, since only
// the provider's adapter knows which are signed.
func (x *exchange) copyFields(to http.Header) {
	if !x.route.Ingress {
		for _, name := range requestFields {
			if values := x.r.Header[name]; len(values) > 0 {
				to[name] = values
			}
		}
		if strings.HasSuffix(x.route.Path, "/sign-in-links") { // a link leads to the address that was called
			to[calledURLHeader] = []string{x.CalledURL()}
		}
		return
	}
	for name, values := range x.r.Header {
		if !slices.Contains(unforwardedFields, name) && !ofConnection(x.r.Header, name) {
			to[name] = values
		}
	}
	to[calledURLHeader] = []string{x.CalledURL()}
	// On the other route it is an API key. A leader below level 5 would store the field with the event.
	if values := x.r.Header["Authorization"]; values != nil && x.route.Role == RoleProvider && x.node.Directory().HasLevel(fsm.Level5) {
		to[providerAuthHeader] = values
	}
}

// ofConnection reports whether the Connection header says that a field goes no further.
func ofConnection(h http.Header, name string) bool {
	for _, value := range h["Connection"] {
		for option := range strings.SplitSeq(value, ",") {
			if strings.EqualFold(strings.TrimSpace(option), name) {
				return true
			}
		}
	}
	return false
}

// passOn streams the leader's response to the client. If the response breaks off, it cuts the connection, so that the client
// does not take a part for the whole.
func (x *exchange) passOn(resp *leaderResponse) {
	defer resp.close()
	for _, name := range connectionFields {
		resp.Header.Del(name)
	}
	h := x.Header()
	for name, values := range resp.Header {
		h[name] = values
	}
	x.outcome = "forwarded"
	x.WriteHeader(resp.StatusCode)
	buffer := copyBuffers.Get().(*copyBuffer)
	defer copyBuffers.Put(buffer)
	if _, err := io.CopyBuffer(x, resp.body, buffer[:]); err != nil {
		x.err = err
		panic(http.ErrAbortHandler)
	}
}
