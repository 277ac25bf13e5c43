package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/hostdial"
)

// peerDialer connects to the other nodes.
var peerDialer = hostdial.Dialer{Names: hostdial.Peers, Timeout: dialTimeout}

// located joins a node's id and address as "id@address". Given such a value, dial checks that the node at the address has
// that id.
func located(id raft.ServerID, at raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + at
}

// locate splits a value of the form "id@address" into id and address. id is "" for a bare address, at which any node may
// respond.
func locate(to raft.ServerAddress) (id raft.ServerID, at string) {
	if id, at, ok := strings.Cut(string(to), "@"); ok {
		return raft.ServerID(id), at
	}
	return "", string(to)
}

// dial opens a stream to another node. The parameter `to` is the node's address, either bare or in the form "id@address".
func (hs *handshake) dial(ctx context.Context, to raft.ServerAddress, kind stream) (net.Conn, hello, error) {
	id, at := locate(to)
	conn, err := peerDialer.DialContext(ctx, "tcp", at)
	if err != nil {
		return nil, hello{}, err
	}
	// A deadline in the past aborts the handshake when ctx ends, whether it is reading or writing.
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	secured, answer, err := hs.shakeHands(ctx, conn, id, kind)
	if err != nil {
		conn.Close()
		return nil, answer, fmt.Errorf("open a stream to %s: %w", to, err)
	}
	if ctx.Err() != nil {
		secured.Close()
		return nil, answer, fmt.Errorf("open a stream to %s: %w", to, ctx.Err())
	}
	return secured, answer, nil
}

func (hs *handshake) shakeHands(ctx context.Context, conn net.Conn, id raft.ServerID, kind stream) (net.Conn, hello, error) {
	var certified raft.ServerID
	if hs.certificates != nil {
		secured := tls.Client(conn, hs.certificates.client(id))
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, hello{}, fmt.Errorf("%w: %w", errHandshake, err)
		}
		conn = secured
		var err error
		if certified, err = hs.certificates.peer(secured.ConnectionState()); err != nil {
			return nil, hello{}, fmt.Errorf("%w: %w", errHandshake, err)
		}
	}
	if err := writeHello(conn, kind, hs.introduce(kind, id)); err != nil {
		return nil, hello{}, err
	}
	_, answer, err := readHello(conn)
	if hs.certificates == nil && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		err = errors.Join(errNotOurs, err) // a node that expects TLS closes the connection in this way
	}
	if err != nil {
		return nil, hello{}, fmt.Errorf("handshake: %w", err)
	}
	if certified != "" && certified != answer.NodeID {
		return nil, answer, fmt.Errorf("%s uses the certificate of %s", answer.NodeID, certified)
	}
	return conn, answer, hs.checkResponse(kind, id, answer)
}
