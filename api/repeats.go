package api

import (
	"net/http"
	"strings"

	"github.com/syllecta/syllecta/api/internal/problem"
)

// resendable reports whether this request can be sent again if it is unknown whether it was applied.
func (c *caller) resendable() bool { return c.resends && !c.unrepeatable }

const repeatClaim = "repeat the request, a claim with the same owner"

// adviceInDoubt says what the client should do if the outcome of its request is unknown.
func (x *exchange) adviceInDoubt() string {
	switch {
	case x.route.claims && !x.route.ingress:
		return repeatClaim
	case x.resendable():
		return "the request is safe to repeat"
	case x.route.stream:
		return "the backup was restored if the audit log has a new entry cluster.restore; a second restore loses what was written since"
	case strings.HasSuffix(x.route.path, "/record"):
		return "read the record before you repeat the request, which could end another client's lock"
	default:
		return problem.CheckFirst
	}
}

// hideIdempotencyKeys keeps http.Transport from sending a request again when a used connection breaks. It does that for any
// method if it finds one of these fields under its canonical name, and does not report it. The leader reads names in any case.
func hideIdempotencyKeys(h http.Header) {
	for _, name := range [...]string{idempotencyKeyHeader, "X-Idempotency-Key"} {
		if values, ok := h[name]; ok {
			delete(h, name)
			h[strings.ToLower(name)] = values
		}
	}
}
