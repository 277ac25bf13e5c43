package pipeline

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/julienschmidt/httprouter"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// SmallBodyBytes is the Limit of most routes that take a body.
const SmallBodyBytes = 16 << 10

// Route is a row of the table of routes. R is the subject's type of request, which the route's handler takes.
type Route[R any] struct {
	Method, Path string
	Role         Role
	// Operator marks the routes that the operator token opens, too. They change nothing, and show no result, payload, backup,
	// profile, audit entry or secret.
	Operator bool
	// Scope is what a tenant's route requires of the API key.
	Scope fsm.Scopes
	Limit int64    // largest request body in bytes; 0 if none is read
	Query []string // the parameters beside a body. A route without a body has those of its request type
	// Timeout bounds the work on a request if it is longer than the configured time.
	Timeout time.Duration
	// Reserves is the memory that a request waits for before its handler runs.
	Reserves int
	// Resend says whether a request is sent again after a failed attempt. A GET without one gets resendRead.
	Resend Resend
	// Stream marks routes with a request or response of any length. Their Limit is 0, and no ticket covers their body.
	Stream bool
	// Ingress marks routes for providers, which follow no redirects. They are always forwarded, with all header fields. The
	// subject's request must be an IngressRequest.
	Ingress bool
	// Internal marks routes that the description of the API leaves out.
	Internal bool
	Endpoint Endpoint[R]

	meter *Meter
}

// RouteInfo is a registered route without its subject's type, so that the routes of all subjects fit into one list. Its Endpoint has
// only the description, and cannot serve a request.
type RouteInfo = Route[any]

// info returns the route's settings and description. The literal has no keys, so that the compiler reports a forgotten field.
func (rt *Route[R]) info() RouteInfo {
	return RouteInfo{
		rt.Method, rt.Path, rt.Role, rt.Operator, rt.Scope, rt.Limit, rt.Query, rt.Timeout, rt.Reserves, rt.Resend,
		rt.Stream, rt.Ingress, rt.Internal, Endpoint[any]{description: rt.Endpoint.description}, rt.meter,
	}
}

// newRouter turns off the router's own redirects and responses to OPTIONS.
func newRouter() *httprouter.Router {
	r := httprouter.New()
	r.RedirectTrailingSlash = false
	r.RedirectFixedPath = false
	r.HandleOPTIONS = false
	r.NotFound = http.HandlerFunc(respondNotFound)
	r.MethodNotAllowed = http.HandlerFunc(respondMethodNotAllowed)
	r.PanicHandler = respondPanic
	return r
}

// Register adds the routes of a subject to s, before s gets its first request. For each request, wrap returns the subject's own type of
// request, which the handlers take. Register panics if a route has no endpoint, or if it is for providers and R is no IngressRequest.
func Register[R any](s *Server, wrap func(*Request) R, routes ...Route[R]) {
	var zero R
	_, servesProviders := any(zero).(IngressRequest)

	for _, rt := range routes {
		serve := rt.Endpoint.serve
		if serve == nil {
			panic("pipeline: " + rt.Method + " " + rt.Path + " has no endpoint")
		}
		if rt.Ingress && !servesProviders {
			panic("pipeline: the request of " + rt.Method + " " + rt.Path + " is no IngressRequest")
		}

		s.addRoute(rt.info(), func(x *exchange) {
			req := wrap(&x.Request)
			x.subject = req
			if p := x.check(); p != nil {
				x.refuse(p)
				return
			}
			x.respond(serve(x, req))
		})
	}
}

// Unwrapped is the wrap function of Register for handlers that take the *Request itself.
func Unwrapped(req *Request) *Request { return req }

// addRoute fills in the defaults of a route, and makes the router call serve for its requests.
func (s *Server) addRoute(rt RouteInfo, serve func(*exchange)) {
	s.routes = append(s.routes, rt)

	rt.meter = s.Meter(rt.Method, rt.Path)
	if rt.Limit == 0 && rt.Endpoint.fields != nil {
		rt.Query = rt.Endpoint.fields
	}
	if rt.Method == http.MethodGet && rt.Resend == ResendNever {
		rt.Resend = resendRead
	}
	if rt.Ingress {
		prefix, _, _ := strings.Cut(rt.Path, ":")
		s.ingressPrefixes = append(s.ingressPrefixes, prefix)
	}

	s.router.Handle(rt.Method, rt.Path, func(w http.ResponseWriter, _ *http.Request, params httprouter.Params) {
		x := w.(*exchange)
		x.route = &rt
		x.params = params
		x.resend = rt.Resend
		serve(x)
	})
}

// Routes returns the routes in the order in which they were registered.
func (s *Server) Routes() []RouteInfo { return slices.Clone(s.routes) }

// underIngress reports whether a path begins like that of a route for providers. The rest may be wrong.
func (s *Server) underIngress(path string) bool {
	return slices.ContainsFunc(s.ingressPrefixes, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
}

// maxSuggestedPathBytes bounds how much of a request its response repeats.
const maxSuggestedPathBytes = 200

func respondNotFound(w http.ResponseWriter, r *http.Request) {
	x, hint := w.(*exchange), ""
	if meant, ok := strings.CutSuffix(r.URL.Path, "/"); ok && len(meant) <= maxSuggestedPathBytes {
		switch handle, params, _ := x.s.router.Lookup(r.Method, meant); {
		case handle == nil:
		case x.s.underIngress(meant): // providers follow no redirect, and some sign the URL as they call it
			handle(w, r, params)
			return
		case strings.HasPrefix(meant, "/docs"):
			x.outcome = "page"
			http.Redirect(x, r, meant, http.StatusMovedPermanently)
			return
		default:
			hint = "; did you mean " + meant + "?"
		}
	}
	x.refuse(problem.NotFound.New("there is no such path%s", hint))
}

// respondMethodNotAllowed removes OPTIONS from the Allow header. The router lists it, although it does not handle it.
func respondMethodNotAllowed(w http.ResponseWriter, _ *http.Request) {
	methods := strings.Split(w.Header().Get("Allow"), ", ")
	methods = slices.DeleteFunc(methods, func(m string) bool { return m == http.MethodOptions })
	allow := strings.Join(methods, ", ")
	w.Header()["Allow"] = []string{allow}
	w.(*exchange).refuse(problem.MethodNotAllowed.New("this path allows %s", allow))
}
