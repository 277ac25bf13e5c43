package backoffice

import (
	"context"
	"errors"
	"net/http"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/internal/signin"
	"github.com/syllecta/syllecta/internal/inprocess"
)

// Caller is the person who is signed in. The API looks it up again for each request, so it never says more than the API allows.
type Caller = signin.Caller

// Operator stands in Caller.Tenant for a person who signed in with the operator token.
const Operator = signin.Operator

// visitor is on whose behalf a page calls the API.
type visitor struct {
	request *http.Request // for the page
	caller  *Caller       // nil if secret says who it is
	secret  string        // an API key or the admin token, as typed into the form
}

type visitorKey struct{}

func withVisitor(ctx context.Context, v *visitor) context.Context {
	return context.WithValue(ctx, visitorKey{}, v)
}

// CallerOf returns who is signed in, if a page makes the request that has this context, and nil for every other request. Nothing
// that comes over the network can set it.
func CallerOf(ctx context.Context) *Caller {
	if v, _ := ctx.Value(visitorKey{}).(*visitor); v != nil {
		return v.caller
	}
	return nil
}

// transport passes the requests of a client to a handler in this process.
type transport struct{ api http.Handler }

// newClient returns a client that calls the API in process, as the visitor in the context of each call. It tries once, so that a
// page says at once that there is no leader.
func newClient(api http.Handler) (*client.Client, error) {
	return client.New(client.WithServers("http://in-process"), client.WithHTTPClient(&http.Client{Transport: transport{api}}),
		client.WithAPIKey("none"), // RoundTrip drops it
		client.WithoutRetries())
}

// RoundTrip has the API serve a request.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	from, _ := r.Context().Value(visitorKey{}).(*visitor)
	if from == nil {
		return nil, errors.New("a page calls the API without its own context")
	}
	r = r.Clone(r.Context())
	r.Header.Del("Authorization")
	if from.caller == nil {
		r.Header.Set("Authorization", "Bearer "+from.secret)
	}
	r.RemoteAddr, r.Host, r.TLS = from.request.RemoteAddr, from.request.Host, from.request.TLS
	r.Header["X-Forwarded-For"] = from.request.Header["X-Forwarded-For"]
	return inprocess.Serve(t.api, r)
}
