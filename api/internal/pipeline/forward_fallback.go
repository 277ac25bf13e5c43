package pipeline

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"

	"github.com/syllecta/syllecta/cluster"
)

// fallbackPeriod is how long a follower redirects before it tries to connect to the leader again.
const fallbackPeriod = 10 * time.Second

// fallback remembers the leader to which this node could not connect. It serves Config.RedirectIfUnreachable.
type fallback struct {
	atomic.Pointer[unreachableLeader]
}

type unreachableLeader struct {
	url     string
	retryAt time.Time
}

// forwardOrRedirect forwards a request, and redirects it if this node cannot connect to the leader. A leader that has just died is no
// reason for that, because a client behind a load balancer may reach no other node. So the first such request waits for an election,
// unless the leader's certificate was the obstacle.
func (x *exchange) forwardOrRedirect(ctx context.Context, leader cluster.Peer, f forwarding) (attemptResult, error) {
	known := x.s.fallback.Load()
	failedBefore := known != nil && known.url == leader.HTTPURL
	if failedBefore && x.s.cfg.Now().Before(known.retryAt) {
		return responded, x.redirect(leader)
	}
	f.unconnected = func(cause error) (attemptResult, error) {
		redirect := func() error {
			if x.s.fallback.CompareAndSwap(known, &unreachableLeader{leader.HTTPURL, x.s.cfg.Now().Add(fallbackPeriod)}) {
				x.s.cfg.Logger.Warn("cannot forward requests to the leader, so clients are redirected; check its --http-advertise and that "+
					"--node-ca-file verifies its HTTP certificate, or set --followers=redirect", "leaderUrl", leader.HTTPURL, "error", cause)
			}
			return x.redirect(leader)
		}
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](cause); (untrusted || failedBefore) && ctx.Err() == nil {
			return responded, redirect()
		}
		x.lastResort = func() error {
			if now, ok := x.node.Leader(); !ok || now.ID != leader.ID || ctx.Err() != nil {
				return x.withoutResult()
			}
			return redirect()
		}
		return notApplied, nil
	}
	result, err := x.forward(ctx, leader, f)
	if _, connected := errors.AsType[*leaderResponse](err); connected && known != nil {
		x.s.fallback.CompareAndSwap(known, nil)
	}
	return result, err
}
