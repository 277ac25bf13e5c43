package harness

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/syllecta/syllecta/test/internal/faults"
)

// SecretPath returns the path of one of the node's keys or certificates.
func (n *Node) SecretPath(name string) string { return filepath.Join(n.Dir+"-secrets", name) }

// SecretFiles maps the name under which the node keeps each secret file to the name that `tls init` gives that file.
func (n *Node) SecretFiles() map[string]string {
	return map[string]string{
		"ca.pem": "ca.pem", "gossip.key": "gossip.key", "node.pem": n.Name + ".pem", "node.key": n.Name + ".key",
		"http.pem": n.Name + "-http.pem", "http.key": n.Name + "-http.key",
	}
}

// SecureWith sets a node up for TLS. It copies the node's certificates and keys from dir, adds the flags that name these
// files, and makes this process trust the node's CA.
func (n *Node) SecureWith(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(n.SecretPath(""), 0o700); err != nil {
		t.Fatal(err)
	}
	for own, made := range n.SecretFiles() {
		n.ReplaceSecret(t, own, ReadFile(t, filepath.Join(dir, made)))
	}
	n.secure = true
	n.Trust(t, ReadFile(t, filepath.Join(dir, "ca.pem")))
	n.Args = append(n.Args,
		"--node-ca-file="+n.SecretPath("ca.pem"),
		"--node-cert-file="+n.SecretPath("node.pem"), "--node-key-file="+n.SecretPath("node.key"),
		"--http-cert-file="+n.SecretPath("http.pem"), "--http-key-file="+n.SecretPath("http.key"),
		"--gossip-key-file="+n.SecretPath("gossip.key"))
}

// ReplaceSecret replaces one of the node's secret files atomically.
func (n *Node) ReplaceSecret(t *testing.T, name string, content []byte) {
	t.Helper()
	next := n.SecretPath(name) + ".next"
	if err := os.WriteFile(next, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, n.SecretPath(name)); err != nil {
		t.Fatal(err)
	}
}

// trusted maps a node's HTTP address to the pool of CAs with which this process verifies that node.
var trusted sync.Map

// Trust makes this process trust only these CAs when it connects to the node.
func (n *Node) Trust(t *testing.T, cas []byte) {
	t.Helper()
	Trust(t, n.Ports.HTTP, cas)
}

// Trust makes this process trust only these CAs when it connects to the address.
func Trust(t *testing.T, address string, cas []byte) {
	t.Helper()
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(cas) {
		t.Fatal("there is no certificate of a CA")
	}
	trusted.Store(address, pool)
}

// dialTLS connects to a node's HTTPS port.
func dialTLS(ctx context.Context, kind, address string) (net.Conn, error) {
	conn, err := faults.Dial(ctx, kind, address)
	if err != nil {
		return nil, err
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	pool, _ := trusted.Load(address)
	roots, _ := pool.(*x509.CertPool)
	if roots == nil {
		return nil, fmt.Errorf("no CA is known for %s", address)
	}
	secured := tls.Client(conn, &tls.Config{ServerName: host, RootCAs: roots})
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}
