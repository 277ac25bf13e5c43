package pipeline

import (
	"errors"
	"net/http"
	"strings"

	"github.com/syllecta/syllecta/api/internal/problem"
	"github.com/syllecta/syllecta/cluster"
)

// Resend says whether a node may send a request again after an attempt has failed. Whether a write can run twice depends on it alone.
// A route has one, and so has each operation of the lock listener.
type Resend uint8

const (
	// ResendNever is the default. A second DELETE, for example, could delete what another client has saved meanwhile. The request
	// still goes to the next leader if a node refuses it because it does not lead.
	ResendNever Resend = iota
	// resendUnapplied is for a request that is sent again only if it is known that the attempt changed nothing.
	resendUnapplied
	// resendRead is for a request that changes nothing, so a lost response leaves no doubt.
	resendRead
	// ResendSame is for a request whose second attempt has the result of the first: a webhook keeps its nonce, and an operation of
	// the lock listener its value.
	ResendSame
	// ResendClaim is ResendSame for claims, which keep their owner.
	ResendClaim
	// ResendRefusable is for a request whose second attempt changes nothing more, but may be refused because the first succeeded.
	ResendRefusable
	// ResendBatch is ResendRefusable for a request that may also have claims.
	ResendBatch
)

// ifUnapplied reports whether another attempt follows one that changed nothing.
func (r Resend) ifUnapplied() bool { return r != ResendNever }

// ifUnknown reports whether another attempt follows one that may have been applied.
func (r Resend) ifUnknown() bool { return r != ResendNever && r != resendUnapplied }

// NotRepeatable marks a request that is not safe to repeat, although others of its route may be.
func (c *Caller) NotRepeatable() {
	if c.resend != ResendNever {
		c.resend = resendUnapplied
	}
}

// Doubtful reports whether an earlier attempt may have changed something. Then no error may say that nothing was changed.
func (c *Caller) Doubtful() bool { return c.doubtful }

// InheritDoubt makes the request doubtful if the node that forwards it has lost the response to an earlier attempt.
func (req *Request) InheritDoubt() { req.doubtful = req.forwarded && req.r.Header[doubtHeader] != nil }

// AfterPart is an error of a request that takes several log entries. If the node fails after the first, the client may not be
// told that nothing was changed. Nor may it be redirected: only under the same id are the first entries recognised.
func (c *Caller) AfterPart(err error, part bool) error {
	c.doubtful = c.doubtful || part
	if !part || errors.Is(err, cluster.ErrNotLeader) || problem.Is(err) { // a new leader begins with the first entry again
		return err
	}
	return errors.Join(cluster.ErrOutcomeUnknown, err)
}

// distrustsRefusal reports whether an earlier attempt may have succeeded, and so be the reason why this one is refused.
func (c *Caller) distrustsRefusal() bool {
	return c.doubtful && (c.resend == ResendRefusable || c.resend == ResendBatch)
}

const repeatClaim = "repeat the request, a claim with the same owner"

// adviceInDoubt says what the client should do if the outcome of its request is unknown.
func (x *exchange) adviceInDoubt() string {
	switch {
	case x.resend == ResendClaim, x.resend == ResendBatch:
		return repeatClaim
	case x.resend.ifUnknown():
		return "the request is safe to repeat"
	case x.route.Stream:
		return "the backup was restored if the audit log has a new entry cluster.restore; a second restore loses what was written since"
	case strings.HasSuffix(x.route.Path, "/record"):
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

// InDoubt returns p, unless an earlier attempt may have succeeded, or may yet.
func (c *Caller) InDoubt(p *problem.Problem) *problem.Problem {
	if c.doubtful {
		return problem.UnknownOutcome(repeatClaim)
	}
	return p
}
