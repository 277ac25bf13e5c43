package pipeline

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/julienschmidt/httprouter"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// Request is what a handler knows of an HTTP request. The pipeline sends the response.
type Request struct {
	Caller
	r      *http.Request
	route  *RouteInfo
	params httprouter.Params
	body   []byte // after readBody
	text   []byte // the body in UTF-8, for decoders of JSON. Tickets and providers sign body.
	// bodyRead says that the body, or a part of it, was taken from the connection.
	bodyRead bool
	// large is the memory that the request has reserved for a large payload.
	large reservation
	// ignored names the unknown parameters and fields.
	ignored codec.IgnoredNames
	// wait is how long the request may wait for a lock. The time for the work comes on top.
	wait time.Duration
	// operations is how many operations or claims a batch has.
	operations int

	conn    http.ResponseController // for its deadlines
	header  http.Header             // of the response
	outcome string                  // for the metrics: how the request succeeded, or a problem's code
	out     *buffer                 // the body of the response
	// ownStatus and ownType are those of a response that the handler has made by Respond. ownStatus is 0 otherwise.
	ownStatus int
	ownType   []string
}

// HTTP returns the request as it has arrived. The pipeline reads its body.
func (req *Request) HTTP() *http.Request { return req.r }

// Param returns a parameter of the route's path.
func (req *Request) Param(name string) string { return req.params.ByName(name) }

// Body returns the body in UTF-8. On a route for providers it returns the exact bytes, because providers sign them.
func (req *Request) Body() []byte {
	if req.route.Ingress {
		return req.body
	}
	return req.text
}

// Ignored returns the list to which a decoder adds unknown fields. The response names them.
func (req *Request) Ignored() *codec.IgnoredNames { return &req.ignored }

// AllowWait lets the request wait that long, on top of the time for its work. Only a decoder may call it. The longest wait counts.
func (req *Request) AllowWait(d time.Duration) { req.wait = max(req.wait, d) }

// SetOperations says how many operations a batch has, which count against its tenant's memory. Only a decoder may call it.
func (req *Request) SetOperations(n int) { req.operations = n }

// ResponseHeader returns the header of the response.
func (req *Request) ResponseHeader() http.Header { return req.header }

// SetOutcome chooses one of the endpoint's successes by its outcome.
func (req *Request) SetOutcome(outcome string) { req.outcome = outcome }

// Respond replaces the response that the endpoint would send for the handler's result. An empty contentType sends none.
func (req *Request) Respond(status int, contentType string, body []byte) {
	req.ownStatus, req.ownType, req.out.b = status, nil, append(req.out.b[:0], body...)
	if contentType != "" {
		req.ownType = []string{contentType}
	}
}

// clearReadDeadline removes the connection's read deadline. net/http sets it again for the next request.
func (req *Request) clearReadDeadline() {
	err := req.conn.SetReadDeadline(time.Time{})
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		req.s.cfg.Logger.Debug("cannot extend the read deadline", "requestId", req.id, "error", err)
	}
}

// AsCalled returns a request with the host and the scheme that the client has called, also if another node has forwarded it.
func (req *Request) AsCalled() *http.Request {
	called, err := url.Parse(req.CalledURL())
	if !req.forwarded || err != nil || called.Host == "" { // a node of an earlier release does not say it
		return req.r
	}
	r := &http.Request{Host: called.Host}
	if called.Scheme == "https" {
		r.TLS = new(tls.ConnectionState)
	}
	return r
}

// EnterTenant makes the tenant in the path of an admin's request the one whose records it is about. An API key has its own.
func (req *Request) EnterTenant(ctx context.Context) (err error) {
	if req.principal.tenant != nil {
		return nil
	}
	t := req.node.Directory().TenantByName(req.params.ByName("tenant"))
	if t == nil { // it may be new
		t, err = req.Tenant(ctx)
	}
	req.principal.tenant = t
	return err
}

// Tenant returns the tenant that a request is about: that of the API key, or the one in the path of an admin's request, by slug
// or id.
func (req *Request) Tenant(ctx context.Context) (*fsm.Tenant, error) {
	if err := req.CatchUp(ctx); err != nil {
		return nil, err
	}
	dir := req.node.Directory()
	if own := req.principal.tenant; own != nil {
		t := dir.Tenant(own.ID)
		if t == nil || t.PublicID != own.PublicID || dir.IsDeleted(t.ID) { // a restore or a deletion came after the key was checked
			return nil, refusedKey()
		}
		return t, nil
	}
	t := dir.TenantByName(req.params.ByName("tenant"))
	if dir.DeletedTenant(req.params.ByName("tenant")) != nil {
		return nil, problem.UnknownTenant.New("the tenant is deleted, which cannot be undone")
	}
	if t == nil {
		return nil, problem.UnknownTenant.New("no tenant has that slug or id")
	}
	return t, nil
}

// CalledURL is the URL that the provider has called, which some providers sign. If another node has forwarded the request, that
// node says it. A request through the cluster's proxy has called the public URL. For other proxies, the URL is an option of the
// source.
func (req *Request) CalledURL() string {
	if req.forwarded {
		return req.r.Header.Get(calledURLHeader)
	}
	if !strings.HasPrefix(req.r.RequestURI, "/") {
		return req.r.URL.String() // the absolute form, in which proxies get requests
	}
	if public := req.s.cfg.PublicURL; public != nil &&
		(req.proxiedFor.IsValid() || req.r.Host == public.Host && req.r.Header.Get("X-Forwarded-Proto") == public.Scheme) {
		return public.String() + req.r.RequestURI
	}
	scheme := "http"
	if req.r.TLS != nil {
		scheme = "https"
	}
	return scheme + "://" + req.r.Host + req.r.RequestURI
}

// within bounds the work on a request whose body has been read.
func (req *Request) within(timeout time.Duration) (context.Context, context.CancelFunc) {
	if time.Since(req.start)+timeout > readTimeout {
		// Otherwise the connection's read deadline would end the request's context early.
		req.clearReadDeadline()
	}
	return context.WithTimeout(req.r.Context(), timeout)
}
