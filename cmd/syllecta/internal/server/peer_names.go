package server

import (
	"context"
	"net/url"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/internal/ctxtime"
	"github.com/syllecta/syllecta/internal/hostdial"
)

// refreshPeerNames looks up the host names in the other nodes' HTTP addresses, until ctx ends. A follower needs such a name only
// once that node leads, and the name servers may have failed by then.
func refreshPeerNames(ctx context.Context, node *cluster.Node) {
	for ctx.Err() == nil {
		for _, member := range node.Status().Nodes {
			if address, err := url.Parse(member.HTTPURL); err == nil && !member.Self {
				hostdial.Peers.Refresh(address.Hostname())
			}
		}
		ctxtime.Sleep(ctx, 2*time.Second)
	}
}
