package pipeline

import (
	"context"
	"net/http"
	"reflect"
	"slices"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
)

// handlerOf does the work of a route. It gets a request that was checked, and returns the response or an error; the server
// writes either. A *problem is an error whose text the client gets. R is the subject's type of request.
type handlerOf[R, In, Out any] func(ctx context.Context, req R, in In) (*Out, error)

// Endpoint serves a route. R is the subject's type of request.
type Endpoint[R any] struct {
	// serve puts the body of the response into x.out, and returns the rest of the response or an error. If it has written to x
	// itself, as it does to stream a body of any length, nothing more is sent, and an error cuts the connection.
	serve func(x *exchange, req R) (Success, error)
	description
}

// description is the part of an Endpoint that does not depend on the subject's type.
type description struct {
	fields    []string // of the request, if its type names them
	successes []Success
	// do is the handler, and problems are those that only few routes have: both are for the description of the API.
	do       any
	problems []*problem.Kind
}

// Or names problems that the handler returns, and that most routes do not have.
func (e Endpoint[R]) Or(problems ...*problem.Kind) Endpoint[R] {
	e.problems = problems
	return e
}

// Description returns what the description of the API needs. handler is nil unless the endpoint has typed requests and responses.
func (e Endpoint[R]) Description() (handler any, successes []Success, problems []*problem.Kind) {
	return e.do, e.successes, e.problems
}

// Success is one way in which a request succeeds.
type Success struct {
	Status  int
	Outcome string // its name in the metrics
}

// OK is a success with the status 200.
func OK(outcome string) Success { return Success{http.StatusOK, outcome} }

// Created is a success with the status 201.
func Created(outcome string) Success { return Success{http.StatusCreated, outcome} }

// Handle makes an endpoint that reads the request, and writes the response, as the tags of their types say. The fields of the
// request are those of the body, or the parameters of the URL if the route takes no body.
//
// A handler that can succeed in several ways calls SetOutcome with one of those listed. The first is the default.
func Handle[R, In, Out any](do handlerOf[R, In, Out], successes ...Success) Endpoint[R] {
	return HandleAs(codec.AppendJSON[Out], do, successes...)
}

// HandleAs is Handle with an encoder that was written by hand, for responses with raw JSON.
func HandleAs[R, In, Out any](encode func([]byte, *Out) []byte, do handlerOf[R, In, Out], successes ...Success) Endpoint[R] {
	b := codec.NewBinding(reflect.TypeFor[In]())
	decode := func(x *exchange, _ R, in *In) *problem.Problem {
		if x.route.Limit == 0 {
			return b.ReadQuery(x.r.URL.RawQuery, reflect.ValueOf(in).Elem())
		}
		return b.Read(x.text, reflect.ValueOf(in).Elem(), &x.ignored)
	}
	e := typed(decode, encode, do, successes)
	e.fields = b.Names
	return e
}

// Coded makes an endpoint with a decoder and an encoder that were written by hand, for routes where speed counts.
func Coded[R, In, Out any](decode func(R, *In) *problem.Problem, encode func([]byte, *Out) []byte,
	do handlerOf[R, In, Out], successes ...Success,
) Endpoint[R] {
	return typed(func(_ *exchange, req R, in *In) *problem.Problem { return decode(req, in) }, encode, do, successes)
}

// typed is compiled once for each type of request, so it leaves all that does not depend on the type to the methods below.
func typed[R, In, Out any](decode func(*exchange, R, *In) *problem.Problem, encode func([]byte, *Out) []byte,
	do handlerOf[R, In, Out], successes []Success,
) Endpoint[R] {
	serve := func(x *exchange, req R) (Success, error) {
		var in In
		ctx, p := x.beginWork(&in, func() *problem.Problem { return decode(x, req, &in) })
		if p != nil {
			return Success{}, p
		}
		out, err := do(ctx, req, in)
		if err != nil {
			return Success{}, err
		}
		if x.ownStatus == 0 {
			x.out.b = encode(x.emptyOut(), out)
		}
		return x.chosen(successes), nil
	}
	return Endpoint[R]{serve: serve, description: description{do: do, successes: successes}}
}

// beginWork decodes the request into in, checks it, and waits for the route's memory. It returns the context of the handler.
func (x *exchange) beginWork(in any, decode func() *problem.Problem) (ctx context.Context, p *problem.Problem) {
	if !x.route.Ingress {
		x.text, p = codec.Text(x.body)
	}
	if p == nil {
		p = decode()
	}
	if p == nil {
		p = x.countOperations()
	}
	if p == nil && x.unknownParameters != nil {
		p = x.checkUnknownParameters(reflect.ValueOf(in).Elem())
	}
	if p != nil {
		return nil, p
	}
	x.nameIgnored()
	ctx, x.cancel = x.deadline(x.wait)
	// A follower passes the response on in pieces.
	if x.route.Reserves > 0 && x.node.IsLeader() {
		p = x.Reserve(ctx, x.route.Reserves)
	}
	return ctx, p
}

// emptyOut returns the buffer for the response. One that grew step by step would leave several times its size as garbage.
func (x *exchange) emptyOut() []byte {
	if n := int(x.reserved.bytes); n > 0 && x.route.Reserves == 0 {
		return slices.Grow(x.out.b[:0], n+n/16)
	}
	return x.out.b[:0]
}

// chosen returns the success that the handler has chosen by SetOutcome, or else the first.
func (x *exchange) chosen(successes []Success) Success {
	return successes[max(0, slices.IndexFunc(successes, func(s Success) bool { return s.Outcome == x.outcome }))]
}

// Raw makes an endpoint whose response is not one of package types. do calls Respond, or writes a body of any length to w. An error
// after the first write cuts the connection.
func Raw[R any](do func(w http.ResponseWriter, req R) error, outcome string) Endpoint[R] {
	return Endpoint[R]{serve: func(x *exchange, req R) (Success, error) {
		x.nameIgnored()
		return OK(outcome), do(x, req)
	}}
}

// checks refuse a request before its route does any work, in this order. Public routes have none.
var checks = [...]func(*exchange) *problem.Problem{
	(*exchange).requirePlace, limitAddress, requireNode, checkContent, authenticate, authorize, checkQuery, (*exchange).readBody,
}

// check runs the checks, and returns the problem of the first that fails.
func (x *exchange) check() *problem.Problem {
	if x.route.Role == RolePublic {
		return nil
	}
	for _, check := range checks {
		if p := check(x); p != nil {
			return p
		}
	}
	return nil
}

// respond sends the response or the error that the route's endpoint has returned.
func (x *exchange) respond(how Success, err error) {
	x.writeNotes()
	switch {
	case err != nil:
		x.fail(err)
	case x.ownStatus != 0:
		x.send(x.ownStatus, how.Outcome, x.ownType)
	case x.status == 0:
		x.send(how.Status, how.Outcome, jsonType)
	default:
		x.outcome = how.Outcome
	}
}
