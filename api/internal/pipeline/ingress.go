package pipeline

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/fsm"
)

// IngressRequest is the interface for requests on the routes that receive webhooks from providers. The request type of the
// package that registers such a route must implement it. The pipeline may call these methods before the handler runs, or
// without running the handler at all.
type IngressRequest interface {
	// MaxBodyBytes returns the largest body size that is allowed. If a body is larger than the route's Limit, the request
	// waits for memory before the body is read.
	MaxBodyBytes() int64
	// Addressee returns the tenant to which the webhook is addressed, or 0 if that is not known yet. The memory for the body
	// counts against that tenant's share.
	Addressee(ctx context.Context) (fsm.TenantID, *problem.Problem)
	// Recipient returns the tenant of the source to which the webhook is addressed, or 0 if this node knows no such source.
	// verified says that this node has verified the signature. Recipient is called after the response, and never waits.
	Recipient() (tenant fsm.TenantID, verified bool)
	// Refused is called with each error response that this node sends.
	Refused(*problem.Problem)
	// LogAttrs returns the attributes that identify the addressee when a failure is logged. It returns nil if the handler
	// has not found the addressee.
	LogAttrs() []slog.Attr
}

// ingress returns the request as an IngressRequest. Call it only on a route for providers. There the type assertion cannot
// fail, because Register has checked the type.
func (x *exchange) ingress() IngressRequest { return x.subject.(IngressRequest) }

// ProviderHeader returns the header of a provider's request. If another node has forwarded the request, the provider's
// Authorization field is restored.
func (req *Request) ProviderHeader() http.Header {
	header := req.r.Header
	if values := header[providerAuthHeader]; values != nil && req.forwarded {
		header = header.Clone()
		header["Authorization"] = values
		delete(header, providerAuthHeader)
	}
	return header
}

// DropNodeFields removes from h the header fields that nodes send to each other.
func DropNodeFields(h http.Header) {
	for _, name := range nodeFields {
		delete(h, name)
	}
}
