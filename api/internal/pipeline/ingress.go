package pipeline

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// IngressRequest is a subject's request on a route for providers. The pipeline may call it before, or instead of, the handler.
type IngressRequest interface {
	// MaxBodyBytes is the size of the largest body. A body above the route's Limit waits for memory before it is read.
	MaxBodyBytes() int64
	// Addressee returns the tenant whose share of that memory the body takes, or 0 if that is not known yet.
	Addressee(ctx context.Context) (fsm.TenantID, *problem.Problem)
	// Refused is called with each problem that this node sends.
	Refused(*problem.Problem)
	// LogAttrs name the addressee in the log of a failure. They are nil if the handler has not found it.
	LogAttrs() []slog.Attr
}

func (x *exchange) ingress() IngressRequest { return x.subject.(IngressRequest) }

// ProviderHeader returns the header of a provider's request, with its Authorization field also if another node has forwarded it.
func (req *Request) ProviderHeader() http.Header {
	header := req.r.Header
	if values := header[providerAuthHeader]; values != nil && req.forwarded {
		header = header.Clone()
		header["Authorization"] = values
		delete(header, providerAuthHeader)
	}
	return header
}

// DropNodeFields removes the fields that nodes send to each other from a header.
func DropNodeFields(h http.Header) {
	for _, name := range nodeFields {
		delete(h, name)
	}
}
