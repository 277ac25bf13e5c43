package cluster

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/internal/secretfile"
	"github.com/syllecta/syllecta/test/testcluster"
)

// testCA signs certificates in tests.
type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newTestCA(t *testing.T, name string) *testCA {
	t.Helper()
	ca := &testCA{key: newTestKey(t)}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(2 * time.Hour),
	}
	ca.cert = template
	ca.cert = ca.sign(t, template, &ca.key.PublicKey)
	return ca
}

func newTestKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (ca *testCA) sign(t *testing.T, template *x509.Certificate, key *ecdsa.PublicKey) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, key, ca.key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

// nodeTemplate is a good certificate of a node of the cluster "syllecta", for a test to spoil.
func nodeTemplate(id string) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: id},
		URIs:      []*url.URL{NodeURI(DefaultClusterName, id)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

func (ca *testCA) issue(t *testing.T, template *x509.Certificate) tls.Certificate {
	t.Helper()
	key := newTestKey(t)
	leaf := ca.sign(t, template, &key.PublicKey)
	return tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
}

// writeNode makes dir hold the files of a node, and returns a Config that names them.
func writeNode(t *testing.T, dir string, pair tls.Certificate, trusted ...*testCA) Config {
	t.Helper()
	cfg := Config{
		ClusterName: DefaultClusterName,
		NodeCAFile:  filepath.Join(dir, "ca.pem"), NodeCertFile: filepath.Join(dir, "node.pem"),
		NodeKeyFile: filepath.Join(dir, "node.key"),
	}
	writeCAs(t, cfg.NodeCAFile, trusted...)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, cfg.NodeCertFile, pemOf("CERTIFICATE", pair.Certificate[0]))
	writeFile(t, cfg.NodeKeyFile, pemOf("PRIVATE KEY", key))
	return cfg
}

func writeCAs(t *testing.T, path string, trusted ...*testCA) {
	t.Helper()
	var bundle []byte
	for _, ca := range trusted {
		bundle = append(bundle, pemOf("CERTIFICATE", ca.cert.Raw)...)
	}
	writeFile(t, path, bundle)
}

func pemOf(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

// writeFile gives the file content, and a time of change that it never had before.
func writeFile(t *testing.T, path string, content []byte) {
	t.Helper()
	modified := time.Now()
	if info, err := os.Stat(path); err == nil {
		modified = info.ModTime().Add(time.Second)
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, modified, modified); err != nil {
		t.Fatal(err)
	}
}

// newNodeCertificates are those of a node whose files are in a new directory, which the Config names.
func newNodeCertificates(t *testing.T, ca *testCA, id string) (*nodeCertificates, Config) {
	t.Helper()
	cfg := writeNode(t, t.TempDir(), ca.issue(t, nodeTemplate(id)), ca)
	c, err := loadNodeCertificates(cfg, raft.ServerID(id))
	if err != nil {
		t.Fatal(err)
	}
	return c, cfg
}

// tlsHandshake connects two sides, and has a byte travel each way. It returns the server's error and the client's; a
// client whose certificate is refused learns that on its first read only.
func tlsHandshake(t *testing.T, server, client *tls.Config) (serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		defer conn.Close()
		done <- exchangeByte(tls.Server(conn, server), true)
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	clientErr = exchangeByte(tls.Client(conn, client), false)
	conn.Close()
	return <-done, clientErr
}

func exchangeByte(conn *tls.Conn, first bool) error {
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	if err := conn.Handshake(); err != nil {
		return err
	}
	for range 2 {
		if first {
			if _, err := conn.Write([]byte{1}); err != nil {
				return err
			}
		} else if _, err := conn.Read(make([]byte, 1)); err != nil {
			return err
		}
		first = !first
	}
	return nil
}

func TestNodesConnect(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ca")
	n1, _ := newNodeCertificates(t, ca, "n1")
	n2, _ := newNodeCertificates(t, ca, "n2")
	for _, expect := range []raft.ServerID{"n1", ""} {
		var seen, met raft.ServerID
		server, client := n1.server(), n2.client(expect)
		server.VerifyConnection = also(t, server.VerifyConnection, n1, &seen)
		client.VerifyConnection = also(t, client.VerifyConnection, n2, &met)
		if serverErr, clientErr := tlsHandshake(t, server, client); serverErr != nil || clientErr != nil {
			t.Fatalf("expecting %q: %v, %v", expect, serverErr, clientErr)
		}
		if seen != "n2" || met != "n1" {
			t.Errorf("the server saw %q, the client met %q", seen, met)
		}
	}
	if n1.id() != "n1" || n1.expires() != n1.files.Current().own.Leaf.NotAfter {
		t.Errorf("id %q, expires %v", n1.id(), n1.expires())
	}
}

// also runs verify and then notes which peer a connection is found to have, as its user would.
func also(t *testing.T, verify func(tls.ConnectionState) error, c *nodeCertificates, peer *raft.ServerID) func(
	tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		err := verify(s)
		id, peerErr := c.peer(s)
		if (err == nil) != (peerErr == nil) || s.Version != tls.VersionTLS13 {
			t.Errorf("verify: %v, peer: %v, version %x", err, peerErr, s.Version)
		}
		*peer = id
		return err
	}
}

// TestRefusedRoles has others show their certificates to a node, as the client and as the server.
func TestRefusedRoles(t *testing.T) {
	t.Parallel()
	ca, other := newTestCA(t, "ca"), newTestCA(t, "ca")
	node, _ := newNodeCertificates(t, ca, "n1")
	uri := func(text string) func(*x509.Certificate) {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return func(c *x509.Certificate) { c.URIs = []*url.URL{u} }
	}
	for name, tc := range map[string]struct {
		signer *testCA
		spoil  func(*x509.Certificate)
		want   string
	}{
		"HTTP certificate": {ca, func(c *x509.Certificate) {
			c.URIs, c.DNSNames = nil, []string{"n2"}
		}, "is not a node certificate: it contains 0 URIs"},
		"client certificate": {ca, func(c *x509.Certificate) {
			c.URIs, c.EmailAddresses = nil, []string{"n2@example.test"}
		}, "is not a node certificate"},
		"another cluster's node": {ca, uri("syllecta://staging/node/n2"),
			`belongs to node "n2" of cluster "staging", not to cluster "syllecta"`},
		"two roles": {ca, func(c *x509.Certificate) {
			c.URIs = append(c.URIs, NodeURI("staging", "n2"))
		}, "it contains 2 URIs"},
		"another kind of URI": {ca, uri("https://syllecta/node/n2"), "is not a node certificate"},
		"another role":        {ca, uri("syllecta://syllecta/tenant/n2"), "is not a node certificate"},
		"with a user":         {ca, uri("syllecta://root@syllecta/node/n2"), "is not a node certificate"},
		"with a port":         {ca, uri("syllecta://syllecta:1/node/n2"), "is not a node certificate"},
		"with a query":        {ca, uri("syllecta://syllecta/node/n2?x"), "is not a node certificate"},
		"with a fragment":     {ca, uri("syllecta://syllecta/node/n2#x"), "is not a node certificate"},
		"more path":           {ca, uri("syllecta://syllecta/node/n2/n3"), "is not a node certificate"},
		"encoded":             {ca, uri("syllecta://syllecta/node/n%32"), "is not a node certificate"},
		"no node":             {ca, uri("syllecta://syllecta/node/"), "is not a node certificate"},
		"other capitals":      {ca, uri("syllecta://SYLLECTA/node/n2"), `not to cluster "syllecta"`},
		"another CA":          {other, func(*x509.Certificate) {}, "is not signed by this cluster's CA"},
		"expired": {ca, func(c *x509.Certificate) {
			c.NotAfter = time.Now().Add(-time.Minute)
		}, "is not valid at this time"},
		"not yet valid": {ca, func(c *x509.Certificate) {
			c.NotBefore = time.Now().Add(time.Minute)
		}, "is not valid at this time"},
		"for code signing": {ca, func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}
		}, "is not valid for this end"},
		"a very long subject": {ca, func(c *x509.Certificate) {
			c.Subject.CommonName, c.URIs = strings.Repeat("x\n", 99), nil
		}, "is not a node certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			template := nodeTemplate("n2")
			tc.spoil(template)
			pair := tc.signer.issue(t, template)
			err, _ := tlsHandshake(t, node.server(), anyClient(pair))
			wantRefusal(t, "as a client", err, tc.want)
			_, err = tlsHandshake(t, &tls.Config{Certificates: []tls.Certificate{pair}}, node.client(""))
			wantRefusal(t, "as a server", err, tc.want)
		})
	}
}

// anyClient shows its certificate to any server.
func anyClient(pairs ...tls.Certificate) *tls.Config {
	return &tls.Config{Certificates: pairs, InsecureSkipVerify: true}
}

func wantRefusal(t *testing.T, what string, err error, want string) {
	t.Helper()
	const maxWords = 500
	wantErrorWith(t, what, err, want)
	if err != nil {
		assert.Lacks(t, what+": error", err.Error(), "\n")
		assert.AtMost(t, fmt.Sprintf("%s: length of %q", what, err), len(err.Error()), maxWords)
	}
}

func TestRefusedSides(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ca")
	n1, _ := newNodeCertificates(t, ca, "n1")
	n2, _ := newNodeCertificates(t, ca, "n2")
	onlyServer, onlyClient := nodeTemplate("n3"), nodeTemplate("n3")
	onlyServer.ExtKeyUsage, onlyClient.ExtKeyUsage = onlyServer.ExtKeyUsage[:1], onlyClient.ExtKeyUsage[1:]

	serverErr, clientErr := tlsHandshake(t, n1.server(), anyClient(ca.issue(t, onlyServer)))
	wantRefusal(t, "a server's certificate of a client", serverErr, "is not valid for this end")
	if clientErr == nil {
		t.Error("the client does not notice")
	}
	_, err := tlsHandshake(t, &tls.Config{Certificates: []tls.Certificate{ca.issue(t, onlyClient)}}, n1.client(""))
	wantRefusal(t, "a client's certificate of a server", err, "is not valid for this end")
	_, err = tlsHandshake(t, n1.server(), n2.client("n3"))
	wantRefusal(t, "another node than expected", err, `belongs to node "n1", not "n3"`)
	err, _ = tlsHandshake(t, n1.server(), anyClient())
	wantRefusal(t, "no certificate", err, "didn't provide a certificate")

	old := anyClient(n2.files.Current().own)
	old.MaxVersion = tls.VersionTLS12
	err, _ = tlsHandshake(t, n1.server(), old)
	wantRefusal(t, "TLS 1.2 of a client", err, "version")
	_, err = tlsHandshake(t, &tls.Config{
		Certificates: []tls.Certificate{n2.files.Current().own}, MaxVersion: tls.VersionTLS12,
	}, n1.client("n2"))
	wantRefusal(t, "TLS 1.2 of a server", err, "version")
	if _, err := n1.peer(tls.ConnectionState{}); err == nil {
		t.Error("a connection without a certificate has a peer")
	}
}

// TestExpiresWhileRunning: a certificate that was good when it was read is refused once its time is over.
func TestExpiresWhileRunning(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ca")
	n1, _ := newNodeCertificates(t, ca, "n1")
	n2, _ := newNodeCertificates(t, ca, "n2")
	n1.now = func() time.Time { return time.Now().Add(61 * time.Minute) }
	err, _ := tlsHandshake(t, n1.server(), n2.client("n1"))
	wantRefusal(t, "expired", err, "is not valid at this time")
}

func TestNoSessionIsResumed(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ca")
	n1, cfg := newNodeCertificates(t, ca, "n1")
	client := anyClient(ca.issue(t, nodeTemplate("n2")))
	client.ServerName = "n1" // what sessions are kept under
	client.ClientSessionCache = tls.NewLRUClientSessionCache(4)
	client.VerifyConnection = func(s tls.ConnectionState) error {
		if s.DidResume {
			t.Error("a session was resumed")
		}
		return nil
	}
	for range 2 {
		if serverErr, clientErr := tlsHandshake(t, n1.server(), client); serverErr != nil || clientErr != nil {
			t.Fatal(serverErr, clientErr)
		}
	}
	next := newTestCA(t, "next")
	writeNode(t, filepath.Dir(cfg.NodeCAFile), next.issue(t, nodeTemplate("n1")), next)
	if changed, err := n1.reload(); !changed || err != nil {
		t.Fatal(changed, err)
	}
	err, _ := tlsHandshake(t, n1.server(), client)
	wantRefusal(t, "a client of the removed CA", err, "is not signed by this cluster's CA")
}

func TestIntermediateCA(t *testing.T) {
	t.Parallel()
	root := newTestCA(t, "root")
	middle := &testCA{key: newTestKey(t)}
	middle.cert = root.sign(t, &x509.Certificate{
		SerialNumber: big.NewInt(3), Subject: pkix.Name{CommonName: "middle"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Minute),
	}, &middle.key.PublicKey)
	pair := middle.issue(t, nodeTemplate("n1"))
	cfg := writeNode(t, t.TempDir(), pair, root)
	writeFile(t, cfg.NodeCertFile, bytes.Join([][]byte{
		pemOf("CERTIFICATE", pair.Certificate[0]), pemOf("CERTIFICATE", middle.cert.Raw)}, nil))
	n1, err := loadNodeCertificates(cfg, "n1")
	if err != nil {
		t.Fatal(err)
	}
	if n1.expires() != middle.cert.NotAfter {
		t.Errorf("expires %v, want when the intermediate CA does", n1.expires())
	}
	n2, _ := newNodeCertificates(t, root, "n2")
	if serverErr, clientErr := tlsHandshake(t, n2.server(), n1.client("n2")); serverErr != nil || clientErr != nil {
		t.Error(serverErr, clientErr)
	}
}

func TestLoadNodeCertificates(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ca")
	for name, tc := range map[string]struct {
		spoil func(t *testing.T, cfg *Config)
		want  string // "" for none
	}{
		"good": {func(*testing.T, *Config) {}, ""},
		"only a CA": {func(_ *testing.T, cfg *Config) {
			cfg.NodeCertFile, cfg.NodeKeyFile = "", ""
		}, "certificate file is not set"},
		"no CA":   {func(_ *testing.T, cfg *Config) { cfg.NodeCAFile = "" }, "CA file is not set"},
		"no key":  {func(_ *testing.T, cfg *Config) { cfg.NodeKeyFile = "" }, "key file is not set"},
		"no file": {func(_ *testing.T, cfg *Config) { cfg.NodeCertFile += "x" }, "node.pemx: no such file"},
		"cluster": {func(_ *testing.T, cfg *Config) { cfg.ClusterName = "staging" },
			`of cluster "syllecta", not to cluster "staging"`},
		"other node": {template("n2", func(*x509.Certificate) {}, ca), `is the certificate of node "n2", but this node is "n1"`},
		"expired": {template("n1", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Second) }, ca),
			"is not valid at this time"},
		"one use": {template("n1", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }, ca),
			"is not valid for this end"},
		"HTTP certificate": {template("n1", func(c *x509.Certificate) { c.URIs = nil }, ca), "is not a node certificate"},
		"another CA": {func(t *testing.T, cfg *Config) {
			writeCAs(t, cfg.NodeCAFile, newTestCA(t, "x"))
		}, "is not signed by this cluster's CA"},
		"empty CA file":    {func(t *testing.T, cfg *Config) { writeFile(t, cfg.NodeCAFile, nil) }, "contains no PEM certificate"},
		"CA file of a key": {func(_ *testing.T, cfg *Config) { cfg.NodeCAFile = cfg.NodeKeyFile }, `of type "PRIVATE KEY"`},
		"a leaf for a CA":  {func(_ *testing.T, cfg *Config) { cfg.NodeCAFile = cfg.NodeCertFile }, "is not a CA certificate"},
		"too many CAs": {func(t *testing.T, cfg *Config) {
			all := make([]*testCA, maxCACertificates+1)
			for i := range all {
				all[i] = ca
			}
			writeCAs(t, cfg.NodeCAFile, all...)
		}, "the limit is 16"},
		"another key": {func(t *testing.T, cfg *Config) {
			cfg.NodeKeyFile = writeNode(t, t.TempDir(), ca.issue(t, nodeTemplate("n1")), ca).NodeKeyFile
		}, "private key does not match"},
		"key that others read": {func(t *testing.T, cfg *Config) {
			if err := os.Chmod(cfg.NodeKeyFile, 0o660); err != nil {
				t.Fatal(err)
			}
		}, "can be read by others (mode 0660)"},
		"too large": {func(t *testing.T, cfg *Config) {
			writeFile(t, cfg.NodeCertFile, make([]byte, secretfile.MaxBytes+1))
		}, "is larger than"},
		"directory": {func(t *testing.T, cfg *Config) { cfg.NodeCertFile = t.TempDir() }, "is not a regular file"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := writeNode(t, t.TempDir(), ca.issue(t, nodeTemplate("n1")), ca)
			tc.spoil(t, &cfg)
			c, err := loadNodeCertificates(cfg, "n1")
			if tc.want != "" {
				assert.ErrorContains(t, err, tc.want)
			} else if assert.NoError(t, "load", err) {
				assert.NotEqual(t, "certificates", c, nil)
			}
		})
	}
	if c, err := loadNodeCertificates(Config{}, "n1"); c != nil || err != nil {
		t.Errorf("without files: got %v, %v", c, err)
	}
}

// template spoils a node's files by a certificate made in another way.
func template(id string, spoil func(*x509.Certificate), ca *testCA) func(*testing.T, *Config) {
	return func(t *testing.T, cfg *Config) {
		template := nodeTemplate(id)
		spoil(template)
		writeNode(t, filepath.Dir(cfg.NodeCAFile), ca.issue(t, template), ca)
	}
}

func TestNodeURI(t *testing.T) {
	t.Parallel()
	if got := NodeURI("shop", "n-1.eu").String(); got != "syllecta://shop/node/n-1.eu" {
		t.Errorf("got %s", got)
	}
}

// echo serves TLS connections until the test ends, and sends back what it is sent.
func echo(t *testing.T, config *tls.Config) string {
	t.Helper()
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := tls.NewListener(inner, config)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				_, _ = io.Copy(conn, conn) // a refused client ends it with an error
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		serving.Wait()
	})
	return l.Addr().String()
}

// ask sends a byte through a connection and waits for it to come back.
func ask(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := conn.Write([]byte{7}); err != nil {
		return err
	}
	_, err := io.ReadFull(conn, make([]byte, 1))
	return err
}

// connect dials, and reports whether the other side lets it in.
func connect(t *testing.T, to string, config *tls.Config) (net.Conn, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", to)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { conn.Close() })
	return conn, ask(conn)
}

func mustConnect(t *testing.T, what, to string, config *tls.Config) net.Conn {
	t.Helper()
	conn, err := connect(t, to, config)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	return conn
}

func mustReload(t *testing.T, nodes ...*nodeCertificates) {
	t.Helper()
	for _, n := range nodes {
		if changed, err := n.reload(); !changed || err != nil {
			t.Fatalf("%s: changed %v, %v", n.id(), changed, err)
		}
	}
}

// TestRotateCA replaces the CA of two nodes that talk all the while: trust both, change certificates, trust one.
func TestRotateCA(t *testing.T) {
	t.Parallel()
	old, next := newTestCA(t, "ca"), newTestCA(t, "ca") // even of one name
	n1, cfg1 := newNodeCertificates(t, old, "n1")
	n2, cfg2 := newNodeCertificates(t, old, "n2")
	n3, _ := newNodeCertificates(t, old, "n3")
	at1, at2 := echo(t, n1.server()), echo(t, n2.server())
	lasting := mustConnect(t, "before", at1, n2.client("n1"))
	both := func(what string) {
		t.Helper()
		mustConnect(t, what+": n2 to n1", at1, n2.client("n1"))
		mustConnect(t, what+": n1 to n2", at2, n1.client("n2"))
		if err := ask(lasting); err != nil {
			t.Errorf("%s: the connection of before: %v", what, err)
		}
	}

	writeCAs(t, cfg1.NodeCAFile, old, next)
	mustReload(t, n1)
	both("one node trusts both CAs")
	writeCAs(t, cfg2.NodeCAFile, old, next)
	mustReload(t, n2)
	both("both nodes do")
	writeNode(t, filepath.Dir(cfg1.NodeCertFile), next.issue(t, nodeTemplate("n1")), old, next)
	mustReload(t, n1)
	both("one node has a new certificate")
	writeNode(t, filepath.Dir(cfg2.NodeCertFile), next.issue(t, nodeTemplate("n2")), next)
	mustReload(t, n2)
	both("the other has one, too, and does not trust the old CA")
	writeCAs(t, cfg1.NodeCAFile, next)
	mustReload(t, n1)
	both("nobody does")
	if _, err := connect(t, at1, n3.client("")); err == nil {
		t.Error("a node of the old CA is let in")
	}
}

// TestReloadUnderLoad replaces the certificate again and again while others connect; with -race it shows that nothing
// is shared without care.
func TestReloadUnderLoad(t *testing.T) {
	testcluster.Long(t)
	t.Parallel()
	ca := newTestCA(t, "ca")
	n1, cfg := newNodeCertificates(t, ca, "n1")
	n2, _ := newNodeCertificates(t, ca, "n2")
	at := echo(t, n1.server())
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range 2 {
		callers.Go(func() {
			for ctx.Err() == nil {
				conn, err := tls.Dial("tcp", at, n2.client("n1"))
				if err != nil {
					t.Error(err)
					return
				}
				if err := ask(conn); err != nil {
					t.Error(err)
				}
				conn.Close()
			}
		})
	}
	for range 20 {
		writeNode(t, filepath.Dir(cfg.NodeCertFile), ca.issue(t, nodeTemplate("n1")), ca)
		mustReload(t, n1)
		mustConnect(t, "after a reload", at, n2.client("n1"))
	}
	cancel()
	callers.Wait()
}

func TestReloadKeepsWhatIsGood(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t, "ca")
	n1, cfg := newNodeCertificates(t, ca, "n1")
	n2, _ := newNodeCertificates(t, ca, "n2")
	if changed, err := n1.reload(); changed || err != nil {
		t.Errorf("nothing has changed: got %v, %v", changed, err)
	}
	dir := filepath.Dir(cfg.NodeCertFile)
	expired := nodeTemplate("n1")
	expired.NotAfter = time.Now().Add(-time.Minute)
	for _, broken := range []struct {
		name, want string
		spoil      func()
	}{
		{"half a file", "failed to find any PEM data", func() {
			writeFile(t, cfg.NodeCertFile, []byte("-----BEGIN CERT"))
		}},
		{"another node's", `of node "n2", but this node is "n1"`, func() {
			writeNode(t, dir, ca.issue(t, nodeTemplate("n2")), ca)
		}},
		{"expired", "is not valid at this time", func() { writeNode(t, dir, ca.issue(t, expired), ca) }},
		{"no CA", "contains no PEM certificate", func() { writeCAs(t, cfg.NodeCAFile) }},
		{"no file", "no such file", func() {
			if err := os.Remove(cfg.NodeCAFile); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		broken.spoil()
		changed, err := n1.reload()
		assert.Equal(t, broken.name+": changed", changed, false)
		wantErrorWith(t, broken.name, err, broken.want)
		if changed, err = n1.reload(); changed || err != nil {
			t.Errorf("%s: reported once more: %v, %v", broken.name, changed, err)
		}
		if serverErr, clientErr := tlsHandshake(t, n1.server(), n2.client("n1")); serverErr != nil || clientErr != nil {
			t.Errorf("%s: the old certificate does not serve: %v, %v", broken.name, serverErr, clientErr)
		}
	}
	before := n1.files.Current().own.Leaf
	writeNode(t, dir, ca.issue(t, nodeTemplate("n1")), ca)
	mustReload(t, n1)
	if n1.files.Current().own.Leaf.Equal(before) {
		t.Error("the repaired files were not taken")
	}
}
