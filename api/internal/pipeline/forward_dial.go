package pipeline

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"

	"github.com/syllecta/syllecta/internal/hostdial"
)

// raftAddrKey is the key of the leader's Raft address in the context of a forwarded request.
type raftAddrKey struct{}

// dialTLS returns a function that connects to the leader by TLS, and verifies the leader's name.
//
// If that fails, the function takes the host from the leader's Raft address, and tries the same port there. It still verifies the
// original name. This helps when the leader has a new IP address, as a restarted pod does: the node announces its new Raft address
// itself, but DNS caches may still resolve its name to the old address.
func dialTLS(dialer hostdial.Dialer, roots func() *x509.CertPool) func(ctx context.Context, network, to string) (net.Conn, error) {
	return func(ctx context.Context, network, to string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, forwardTLSTimeout)
		defer cancel()
		name, port, err := net.SplitHostPort(to)
		if err != nil {
			return nil, fmt.Errorf("the leader's address: %w", err)
		}
		config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: name}
		if roots != nil {
			config.RootCAs = roots()
		}

		conn, errByName := connectTLS(ctx, dialer, config, network, to)
		if errByName == nil {
			return conn, nil
		}
		raftHost := raftHostIn(ctx)
		if raftHost == "" || raftHost == name {
			return nil, errByName
		}
		conn, err = connectTLS(ctx, dialer, config, network, net.JoinHostPort(raftHost, port))
		if err != nil {
			return nil, errByName // the operator has to mend the advertised name, so its error is the useful one
		}
		return conn, nil
	}
}

// connectTLS connects to one address. The handshake has its own limit, so that a silent host leaves time for the other address.
func connectTLS(ctx context.Context, dialer hostdial.Dialer, config *tls.Config, network, to string) (net.Conn, error) {
	conn, err := dialer.DialContext(ctx, network, to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialer.Timeout)
	defer cancel()
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}

// raftHostIn returns the host of the leader's Raft address, or "" if the context has none.
func raftHostIn(ctx context.Context) string {
	address, _ := ctx.Value(raftAddrKey{}).(string)
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	return host
}
