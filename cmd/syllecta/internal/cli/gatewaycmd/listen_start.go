package gatewaycmd

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/internal/ctxtime"
)

const (
	// lostLeaderPatience is how long a starting listener waits if no node says that there is no leader. A follower redirects to
	// a dead leader until it notices the loss. If that lasts longer, the leader is alive, but this machine cannot reach it.
	lostLeaderPatience = 15 * time.Second
	// probeTimeout bounds the time that the check for a running node adds to the failure at a wrong address.
	probeTimeout = 2 * time.Second
)

// duringStart calls send, which makes a request that the listener needs before it can run, and repeats it during a failover.
//
// A running listener retries almost any failure, because its address and credential have worked before. A starting one
// has no such proof, so it waits only if a node responds. It then waits for as long as the nodes say that they have no leader.
func (l *listener) duringStart(ctx context.Context, send func() error) error {
	var giveUpAt time.Time
	for {
		err := send()
		if !mayBeFailover(err) || ctx.Err() != nil {
			return err
		}

		state := l.probe(ctx)
		isLeaderless := client.CodeOf(err) == "no_leader" || state == nodeNotReady
		isFirstFailure := giveUpAt.IsZero()
		switch {
		case isLeaderless, isFirstFailure && state != noNode:
			giveUpAt = time.Now().Add(l.patience)
		case !time.Now().Before(giveUpAt):
			return err
		}

		l.reportCutOff(err)
		if !ctxtime.Sleep(ctx, reconnectAfter) {
			return err
		}
	}
}

// mayBeFailover reports whether a new leader may fix an error. It would not fix a missing key-encryption key, for example.
func mayBeFailover(err error) bool {
	switch client.CodeOf(err) {
	case "", "no_leader", "not_leader", "busy", "redirect_expired", cli.CodeOutcomeUnknown:
		return errors.Is(err, client.ErrUnavailable)
	default:
		return false
	}
}

// nodeState is what a readiness check has found. Among several addresses, the highest value counts.
type nodeState int

const (
	noNode       nodeState = iota
	behindProxy            // a load balancer has no ready node, which may or may not be temporary
	nodeNotReady           // as during an election
	nodeReady
)

// probeNodes checks the user's addresses. The error of a request is not enough to judge the cluster: it is that of the last
// address tried, and a refused connection may have been to the target of a redirect.
func probeNodes(ctx context.Context, f *cli.TenantFlags) nodeState {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	addresses := f.Addresses()
	states := make([]nodeState, len(addresses))
	var probes sync.WaitGroup
	for i, address := range addresses {
		probes.Go(func() {
			c, err := f.ConnectTo([]string{address}, client.WithAPIKey("none"), client.WithoutRetries())
			if err == nil {
				states[i] = stateOf(c.Ready(ctx))
			}
		})
	}
	probes.Wait()
	return slices.Max(states)
}

// stateOf interprets the result of [client.Client.Ready].
func stateOf(err error) nodeState {
	e, isOfAPI := errors.AsType[*client.Error](err)
	switch {
	case err == nil:
		return nodeReady
	case !isOfAPI || e.Status != http.StatusServiceUnavailable:
		return noNode
	case e.Detail == "": // a node lists the checks that have failed
		return behindProxy
	default:
		return nodeNotReady
	}
}
