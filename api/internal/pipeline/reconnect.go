package pipeline

import (
	"context"
	"net"
	"time"
)

// A TCP load balancer, such as a Service of Kubernetes, can lead a client to another node only on a new connection. So a node
// that has no leader closes the connections whose requests it rejects.

// reconnectAfter is how long a node may be without a leader before it closes connections. It is longer than an election takes,
// because a burst of TLS handshakes would slow that election down.
const reconnectAfter = 10 * time.Second

// ShouldReconnect reports whether the node has been without a leader for so long that the client should try another node.
func (s *Server) ShouldReconnect() bool {
	n := s.Node()
	return n != nil && n.LeaderlessFor() > reconnectAfter
}

// acceptedKey is the context key of the time at which an HTTP connection was accepted.
type acceptedKey struct{}

func (s *Server) connectionContext(ctx context.Context, c net.Conn) context.Context {
	return withOverflow(context.WithValue(ctx, acceptedKey{}, s.cfg.Now()), c)
}

// closeIfLeaderless closes the connection after a 503, if the client should try another node. A young connection stays open,
// so that a client makes at most one handshake per reconnectAfter while no node has a leader.
func (x *exchange) closeIfLeaderless() {
	accepted, ok := x.r.Context().Value(acceptedKey{}).(time.Time)
	if ok && x.Now().Sub(accepted) > reconnectAfter && x.s.ShouldReconnect() {
		x.Header()["Connection"] = []string{"close"}
	}
}
