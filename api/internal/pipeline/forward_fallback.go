package pipeline

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/cluster"
)

// fallbackPeriod is how long a follower redirects clients after it has failed to connect to the leader. Then it tries to
// connect again.
const fallbackPeriod = 10 * time.Second

// fallback remembers the leader to which this node could not connect, for Config.RedirectIfUnreachable. The value is
// immutable, and is replaced by compare-and-swap, so only one of several concurrent requests logs the warning.
type fallback struct {
	atomic.Pointer[unreachableLeader]
}

type unreachableLeader struct {
	url     string
	retryAt time.Time
}

// forwardOrRedirect forwards a request to the leader. If this node cannot connect to the leader, it redirects the client
// there instead.
//
// But the connection may have failed because the leader has just died. A redirect would then send the client to a dead node,
// and a client behind a load balancer may be unable to reach any other node by itself. So the first request for which the
// connection fails waits for a possible election before it is redirected. It does not wait if the connection failed because
// of the leader's certificate.
func (x *exchange) forwardOrRedirect(ctx context.Context, leader cluster.Peer, f forwarding) (attemptResult, error) {
	known := x.s.fallback.Load()
	failedBefore := known != nil && known.url == leader.HTTPURL
	if failedBefore && x.s.cfg.Now().Before(known.retryAt) {
		return responded, x.redirect(leader)
	}

	f.unconnected = func(cause error) (attemptResult, error) {
		_, untrusted := errors.AsType[*tls.CertificateVerificationError](cause)
		if (untrusted || failedBefore) && ctx.Err() == nil {
			return responded, x.fallBack(leader, known, cause)
		}
		x.lastResort = func() error {
			if now, ok := x.node.Leader(); !ok || now.ID != leader.ID || ctx.Err() != nil {
				return x.withoutResult()
			}
			return x.fallBack(leader, known, cause)
		}
		return notApplied, nil
	}

	result, err := x.forward(ctx, leader, f)
	if _, connected := errors.AsType[*leaderResponse](err); connected && known != nil {
		x.s.fallback.CompareAndSwap(known, nil)
	}
	return result, err
}

// fallBack redirects the client, and arranges for later requests to be redirected too, for fallbackPeriod. The parameter
// `known` is the value that this request loaded earlier from x.s.fallback.
func (x *exchange) fallBack(leader cluster.Peer, known *unreachableLeader, cause error) error {
	unreachable := &unreachableLeader{leader.HTTPURL, x.s.cfg.Now().Add(fallbackPeriod)}
	if x.s.fallback.CompareAndSwap(known, unreachable) {
		x.s.cfg.Logger.Warn("cannot forward requests to the leader, so clients are redirected; check its --http-advertise and that "+
			"--node-ca-file verifies its HTTP certificate, or set --followers=redirect", "leaderUrl", leader.HTTPURL, "error", cause)
	}
	return x.redirect(leader)
}
