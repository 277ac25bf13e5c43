package pipeline

import (
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/internal/codec"
	"github.com/syllecta/syllecta/api/internal/problem"
)

// ticketParameter is the query parameter that carries a ticket in a redirect's Location. A ticket is a signed value that
// replaces the Authorization header for one request to the leader.
const ticketParameter = "ticket"

// checkQuery records the query parameters that the route does not know. It skips the routes that receive webhooks, because
// providers may send parameters of their own.
func checkQuery(x *exchange) *problem.Problem {
	if x.route.Ingress {
		return nil
	}
	return codec.EachParameter(x.r.URL.RawQuery, func(name, _ string) *problem.Problem {
		if name == ticketParameter || slices.Contains(x.route.Query, name) {
			return nil
		}
		x.unknownParameters = append(x.unknownParameters, name)
		x.ignored.Add("?", name)
		return nil
	})
}

// splitTicket takes the ticket out of a raw query, and returns the rest of the query with canonical escaping. The ticket's
// signature (a MAC) covers that rest. With canonical escaping, the signature stays valid even if the client escapes the URL
// differently.
func splitTicket(raw string) (rest, ticket string, p *problem.Problem) {
	if raw == "" {
		return "", "", nil
	}
	var b strings.Builder
	p = codec.EachParameter(raw, func(name, value string) *problem.Problem {
		if name == ticketParameter {
			if ticket != "" {
				return problem.InvalidField.New("%s is specified twice", name)
			}
			ticket = value
			return nil
		}
		if b.Len() > 0 {
			b.WriteByte('&')
		}
		b.WriteString(url.QueryEscape(name))
		b.WriteByte('=')
		b.WriteString(url.QueryEscape(value))
		return nil
	})
	return b.String(), ticket, p
}

// checkUnknownParameters refuses the request if ignoring one of its unknown query parameters would lead to a wrong outcome.
// The argument `in` is the decoded request.
func (x *exchange) checkUnknownParameters(in reflect.Value) *problem.Problem {
	query := x.r.URL.Query()
	if p := codec.RefuseDryRun(x.unknownParameters, query, x.route.Endpoint.fields); p != nil && x.route.Method != http.MethodGet {
		return p
	}
	return codec.RefuseMisplaced(x.unknownParameters, x.route.Query, in, func(name string) bool {
		inQuery := query.Has(name) && slices.Contains(x.route.Query, name)
		inHeader := name == "key" && x.r.Header[idempotencyKeyHeader] != nil
		return inQuery || inHeader
	})
}

func (x *exchange) nameIgnored() {
	if x.ignored != "" {
		x.Header()[codec.IgnoredHeader] = []string{string(x.ignored)}
	}
}
