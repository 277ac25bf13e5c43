package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/syllecta/syllecta/internal/secretfile"
)

const (
	nodeURIScheme = "syllecta"
	nodeURIPath   = "/node/"
	// maxCACertificates limits a bundle of CA certificates. During a rotation it holds two.
	maxCACertificates = 16
)

// NodeURI returns the only URI that a node's certificate may contain: syllecta://<cluster name>/node/<node id>. Other
// nodes of the cluster accept no certificate without it.
func NodeURI(clusterName, nodeID string) *url.URL {
	return &url.URL{Scheme: nodeURIScheme, Host: clusterName, Path: nodeURIPath + nodeID}
}

// nodeCertificates holds this node's certificate and verifies those of other nodes.
//
// A certificate must be signed by the CA *and* name a node of this cluster. The signature alone proves little: the CA
// may also sign for HTTP, for clients, or for other clusters. Host names are not verified, because addresses change;
// the caller checks the node's id instead.
//
// reload reads the files again, and each new TLS handshake uses the current ones. Existing connections stay open. To
// shut a node out at once, remove it from the cluster; replacing the CA is not enough.
//
// To replace the CA while all nodes keep accepting each other, finish each step on all nodes before the next one:
//
//  1. Add the new CA's certificate to the CA file, and keep the old one. Now all nodes trust both.
//  2. Give each node a certificate and key signed by the new CA.
//  3. Remove the old CA's certificate from the CA file.
type nodeCertificates struct {
	clusterName string
	files       *Reloaded[nodeFiles]
	now         func() time.Time
}

// nodeFiles is the content of the certificate files.
type nodeFiles struct {
	own     tls.Certificate
	id      raft.ServerID // the id of the node that the certificate `own` names
	ca      *x509.CertPool
	expires time.Time
}

// loadNodeCertificates reads the files that cfg names, or returns nil if it names none. This node's certificate must pass
// the checks that other nodes will make, and its node id must equal the parameter `want`. If `want` is "", the certificate
// determines the node's id.
func loadNodeCertificates(cfg Config, want raft.ServerID) (*nodeCertificates, error) {
	if cfg.NodeCAFile == "" && cfg.NodeCertFile == "" && cfg.NodeKeyFile == "" {
		return nil, nil
	}
	for _, file := range []struct{ path, what string }{
		{cfg.NodeCAFile, "CA file"}, {cfg.NodeCertFile, "certificate file"}, {cfg.NodeKeyFile, "key file"},
	} {
		if file.path == "" {
			return nil, fmt.Errorf("the node's %s is not set; set the CA, certificate and key files together", file.what)
		}
	}
	c := &nodeCertificates{clusterName: cfg.ClusterName, now: time.Now}
	files, err := NewReloaded(func() (nodeFiles, error) {
		files, err := c.read(cfg)
		if err == nil && want != "" && files.id != want {
			err = fmt.Errorf("%s is the certificate of node %q, but this node is %q; give each node its own certificate, "+
				"for example with `syllecta tls init --update`", cfg.NodeCertFile, files.id, want)
		}
		if err == nil {
			want = files.id // a reload must not change the node's id
		}
		return files, err
	}, cfg.NodeCAFile, cfg.NodeCertFile, cfg.NodeKeyFile)
	if err != nil {
		return nil, fmt.Errorf("the node's certificate: %w", err)
	}
	c.files = files
	return c, nil
}

// read reads the three files and checks this node's own certificate.
func (c *nodeCertificates) read(cfg Config) (nodeFiles, error) {
	ca, err := readCA(cfg.NodeCAFile)
	if err != nil {
		return nodeFiles{}, err
	}
	own, err := ReadKeyPair(cfg.NodeCertFile, cfg.NodeKeyFile)
	if err != nil {
		return nodeFiles{}, err
	}
	files := nodeFiles{own: own, ca: ca}
	chain, err := parseChain(own.Certificate)
	if err != nil {
		return nodeFiles{}, fmt.Errorf("%s: %w", cfg.NodeCertFile, err)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if files.id, files.expires, err = c.verifyChain(ca, chain, usage); err != nil {
			return nodeFiles{}, fmt.Errorf("%s: %w", cfg.NodeCertFile, err)
		}
	}
	return files, nil
}

// id returns the node that the certificate names.
func (c *nodeCertificates) id() raft.ServerID { return c.files.Current().id }

// expires returns when this node's certificate chain expires.
func (c *nodeCertificates) expires() time.Time { return c.files.Current().expires }

// reload reads the files again and reports whether they changed. If they are not usable, the old content stays in use,
// and reload returns the reason once.
func (c *nodeCertificates) reload() (changed bool, err error) {
	changed, err = c.files.Reload()
	if err != nil {
		return false, fmt.Errorf("the node keeps its old certificate: %w", err)
	}
	return changed, nil
}

// server returns the TLS configuration for connections from other nodes.
func (c *nodeCertificates) server() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			own := c.files.Current().own
			return &own, nil
		},
		// VerifyConnection does all the verification, because it gives clearer errors and uses the current CA.
		ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := c.verify(s, x509.ExtKeyUsageClientAuth)
			return err
		},
		// Session tickets are disabled, so that a peer cannot resume a session that began before the CA changed. Resuming
		// would save nothing anyway, because connections are long-lived.
		SessionTicketsDisabled: true,
	}
}

// client returns the TLS configuration for connecting to the node whose id is `expect`. If `expect` is "", any node of this
// cluster is accepted.
func (c *nodeCertificates) client(expect raft.ServerID) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			own := c.files.Current().own
			return &own, nil
		},
		// This skips the check of host names. VerifyConnection still runs, and verifies the chain and the node's id.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			id, err := c.verify(s, x509.ExtKeyUsageServerAuth)
			if err == nil && expect != "" && id != expect {
				err = fmt.Errorf("the certificate belongs to node %q, not %q", id, expect)
			}
			return err
		},
		SessionTicketsDisabled: true,
	}
}

// peer returns the node at the other end of a connection. It fails if the certificate does not name a node of this
// cluster.
func (c *nodeCertificates) peer(s tls.ConnectionState) (raft.ServerID, error) {
	return c.verify(s, x509.ExtKeyUsageAny)
}

func (c *nodeCertificates) verify(s tls.ConnectionState, usage x509.ExtKeyUsage) (raft.ServerID, error) {
	if len(s.PeerCertificates) == 0 {
		return "", errors.New("the other node sent no certificate")
	}
	id, _, err := c.verifyChain(c.files.Current().ca, s.PeerCertificates, usage)
	return id, err
}

// verifyChain verifies a certificate chain: it must lead to the CA, be valid now and for this usage, and name one node of
// this cluster. verifyChain returns that node, and when the chain expires.
func (c *nodeCertificates) verifyChain(ca *x509.CertPool, chain []*x509.Certificate, usage x509.ExtKeyUsage) (
	id raft.ServerID, expires time.Time, err error) {
	leaf := chain[0]
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	verified, err := leaf.Verify(x509.VerifyOptions{
		Roots: ca, Intermediates: intermediates, CurrentTime: c.now(), KeyUsages: []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return "", time.Time{}, fmt.Errorf("%s %s: %w", describe(leaf), chainFault(err), err)
	}
	for _, path := range verified {
		if end := pathEnd(path); end.After(expires) {
			expires = end
		}
	}
	id, err = c.nodeOf(leaf)
	return id, expires, err
}

// chainFault describes in plain words why a chain is invalid.
func chainFault(err error) string {
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &unknown):
		return "is not signed by this cluster's CA"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return "is not valid at this time"
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return "is not valid for this end of a connection"
	default:
		return "cannot be used"
	}
}

func pathEnd(path []*x509.Certificate) time.Time {
	end := path[0].NotAfter
	for _, cert := range path[1:] {
		if cert.NotAfter.Before(end) {
			end = cert.NotAfter
		}
	}
	return end
}

var errNoNodeCertificate = errors.New("not a node certificate")

// nodeOf returns the node that a certificate names. It fails unless the certificate names a node of this cluster.
func (c *nodeCertificates) nodeOf(leaf *x509.Certificate) (raft.ServerID, error) {
	clusterName, id, err := ParseNodeURI(leaf)
	if err != nil {
		return "", fmt.Errorf("%s is %w: %w", describe(leaf), errNoNodeCertificate, err)
	}
	if clusterName != c.clusterName {
		return "", fmt.Errorf("%s belongs to node %q of cluster %q, not to cluster %q",
			describe(leaf), id, clusterName, c.clusterName)
	}
	return raft.ServerID(id), nil
}

// ParseNodeURI returns the cluster and the node that a certificate names. The certificate must have exactly one URI, in the
// form that NodeURI returns.
func ParseNodeURI(cert *x509.Certificate) (clusterName, nodeID string, err error) {
	if len(cert.URIs) != 1 {
		return "", "", fmt.Errorf("it contains %d URIs, but must contain exactly one, such as %s",
			len(cert.URIs), NodeURI("cluster", "node"))
	}
	u := cert.URIs[0]
	clusterName = u.Host
	nodeID = strings.TrimPrefix(u.Path, nodeURIPath)
	if !namePattern.MatchString(clusterName) || !namePattern.MatchString(nodeID) ||
		u.String() != NodeURI(clusterName, nodeID).String() {
		return "", "", fmt.Errorf("its URI %q does not have the form %s", u, NodeURI("cluster", "node"))
	}
	return clusterName, nodeID, nil
}

// describe names a certificate in an error message. It quotes the subject, which may come from an unknown host.
func describe(cert *x509.Certificate) string {
	return fmt.Sprintf("the certificate %.80q", cert.Subject.String())
}

// ReadKeyPair reads a certificate chain and its key from PEM files. Only the owner may have access to the key file.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPublicFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadSecretFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s with %s: %w", certFile, keyFile, err)
	}
	return pair, nil
}

func parseChain(raw [][]byte) ([]*x509.Certificate, error) {
	chain := make([]*x509.Certificate, len(raw))
	for i, der := range raw {
		var err error
		if chain[i], err = x509.ParseCertificate(der); err != nil {
			return nil, err
		}
	}
	return chain, nil
}

// readCA reads the certificates of one or several CAs. During a rotation there are two.
func readCA(path string) (*x509.CertPool, error) {
	certs, err := ReadCertificates(path)
	if err != nil {
		return nil, err
	}
	if len(certs) > maxCACertificates {
		return nil, fmt.Errorf("%s contains %d certificates, but the limit is %d", path, len(certs), maxCACertificates)
	}
	pool := x509.NewCertPool()
	for _, cert := range certs {
		if !cert.IsCA {
			// Every certificate in the pool is trusted as it is. So this one would be accepted although no CA has signed it.
			return nil, fmt.Errorf("%s: %s is not a CA certificate", path, describe(cert))
		}
		pool.AddCert(cert)
	}
	return pool, nil
}

// ReadCertificates reads a PEM file of one or more certificates. It rejects any other content.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	return secretfile.ReadCertificates(path)
}
