package deploycmd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/durable"
)

const (
	caCertFile     = "ca.pem"
	caKeyFile      = rollout.CAKeyFile
	gossipKeyFile  = "gossip.key"
	adminTokenFile = "admin-token"
	kekFile        = "kek"

	maxTLSNodes      = clusterfile.MaxNodes
	maxNodeAddresses = 32
)

// tlsOptions are the arguments of `syllecta tls init`.
type tlsOptions struct {
	dir         string
	clusterName string
	days        int
	localhost   bool
	ifMissing   bool
	kubernetes  bool
	update      bool
	newIDs      map[string]string // by pod
	nodes       []tlsNode

	// notForNodes identifies the key file of a newly created CA. If root runs the command, the new files are given to the
	// owner of the directory, who may be the user that runs the node. The CA's key must be left out, because that user could
	// add nodes to the cluster with it.
	notForNodes []fs.FileInfo
}

// tlsNode is a node and the addresses of its HTTP API: IP addresses and DNS names.
type tlsNode struct {
	id        string
	memberID  string // the id in its certificate; it differs from id for a pod that got a new id with --id
	addresses []string
}

// madeTLS is the result of `syllecta tls init`.
type madeTLS struct {
	Dir         string        `json:"dir"`
	ClusterName string        `json:"clusterName"`
	NewCA       bool          `json:"newCa"` // false if the CA and the gossip key existed before
	CAFile      string        `json:"caFile"`
	Nodes       []madeTLSNode `json:"nodes"`
}

// madeTLSNode lists the files that a node's machine needs, and the settings that refer to those files. The files are in
// madeTLS.Dir.
type madeTLSNode struct {
	Node     string            `json:"node"`
	Files    []string          `json:"files"`
	Settings map[string]string `json:"settings"`
	Expires  time.Time         `json:"expires"`
	Kept     bool              `json:"kept,omitempty"` // the files existed before
}

// parse parses the nodes and checks all arguments.
func (o *tlsOptions) parse(args []string) error {
	if !settings.IsName(o.clusterName) {
		return cli.UsageErrorf("--cluster-name: invalid name %q; use 1 to 63 letters, digits, dots, dashes or underscores, "+
			"starting with a letter or digit", cli.Shorten(o.clusterName))
	}
	if err := cli.InRange("days", o.days, 1, maxCertDays); err != nil {
		return err
	}
	if len(args) > maxTLSNodes {
		return cli.UsageErrorf("too many nodes: %d (the limit is %d)", len(args), maxTLSNodes)
	}
	if len(o.newIDs) > 0 && !o.kubernetes {
		return cli.UsageErrorf("--id requires --kubernetes; outside Kubernetes, specify the new ID as NODE=ADDRESS")
	}
	if _, err := os.Stat(filepath.Join(o.dir, caCertFile)); err != nil && (o.update || len(o.newIDs) > 0) {
		return cli.Fail(cli.ExitConflict, fmt.Errorf("%w; nothing was changed, because the existing cluster would not trust a new CA; "+
			"specify the cluster's directory with --dir", err))
	}

	for _, arg := range args {
		id, list, _ := strings.Cut(arg, "=")
		n := tlsNode{id: id, memberID: id, addresses: strings.Split(list, ",")}
		isInvalid := func(address string) bool { return !clusterfile.IsHost(address) }
		validAddresses := list != "" && len(n.addresses) <= maxNodeAddresses && !slices.ContainsFunc(n.addresses, isInvalid)
		if !settings.IsName(id) || !validAddresses {
			return cli.UsageErrorf("invalid node %q; use NODE=ADDRESS[,ADDRESS…] with 1 to %d IP addresses or DNS names without "+
				"ports, such as n1=10.0.0.1,n1.example.net", cli.Shorten(arg), maxNodeAddresses)
		}
		if o.kubernetes {
			n.addresses = append(n.addresses, id+"."+kubernetesName) // followers forward to this name
		}
		o.nodes = append(o.nodes, n)
	}
	return nil
}

// makeAll creates the missing files. If it would have to overwrite a file, it fails before it writes anything. If it fails
// later, it removes the files that it has written.
func (o *tlsOptions) makeAll() (made madeTLS, err error) {
	if err := o.refuseExisting(); err != nil {
		return made, err
	}
	if err := os.MkdirAll(o.dir, 0o700); err != nil {
		return made, err
	}
	out := &newFiles{dir: o.dir}
	defer func() {
		if err != nil {
			err = errors.Join(err, out.remove())
		}
	}()

	now := time.Now()
	made = madeTLS{Dir: o.dir, ClusterName: o.clusterName, CAFile: filepath.Join(o.dir, caCertFile)}
	var ca *issuer
	if ca, made.NewCA, err = o.authority(out, now); err != nil {
		return made, err
	}
	if made.NewCA {
		if err := makeTokenAndKEK(out); err != nil {
			return made, err
		}
	}
	for _, n := range o.nodes {
		node, err := o.makeNode(out, ca, n, validity{now, o.days})
		if err != nil {
			return made, err
		}
		made.Nodes = append(made.Nodes, node)
	}
	return made, nil
}

// makeTokenAndKEK creates the files of the admin token and the key-encryption key. If one of these files exists already, it
// stays unchanged.
func makeTokenAndKEK(out *newFiles) error {
	_, kek := envelope.NewKEK()
	for name, line := range map[string]string{adminTokenFile: rand.Text(), kekFile: kek + "\n" + initialKEKNote} {
		if err := out.write(name, []byte(line+"\n")); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// keeps reports whether a node keeps its existing files. It does so if --if-missing is set and all four of its ownFiles
// exist.
func (o *tlsOptions) keeps(n tlsNode) bool {
	return o.ifMissing && !slices.ContainsFunc(n.ownFiles(), func(name string) bool {
		_, err := os.Stat(filepath.Join(o.dir, name))
		return err != nil
	})
}

// refuseExisting returns an error if a file to be made exists, or if two files would have the same name.
func (o *tlsOptions) refuseExisting() error {
	taken := map[string]bool{caCertFile: true, caKeyFile: true, gossipKeyFile: true}
	for _, n := range o.nodes {
		for _, name := range n.ownFiles() {
			if taken[name] {
				return cli.UsageErrorf("node %q: its file name %s conflicts with another file; choose a different ID", n.id, name)
			}
			taken[name] = true
			path := filepath.Join(o.dir, name)
			_, err := os.Lstat(path)
			if errors.Is(err, fs.ErrNotExist) || o.keeps(n) {
				continue
			}
			if err != nil {
				return err
			}
			return cli.Fail(cli.ExitConflict, fmt.Errorf("%s already exists and was not changed; "+
				"move it out of the directory to create new certificates for node %q", path, n.id))
		}
	}
	return nil
}

// ownFiles returns the files that only this node has: the certificate and key for raft, then those for HTTP.
func (n tlsNode) ownFiles() []string {
	return []string{n.id + ".pem", n.id + ".key", n.id + "-http.pem", n.id + "-http.key"}
}

// authority reads the CA, and checks that there is a gossip key. If the directory has neither, it creates both.
func (o *tlsOptions) authority(out *newFiles, now time.Time) (ca *issuer, made bool, err error) {
	certFile := filepath.Join(o.dir, caCertFile)
	keyFile := filepath.Join(o.dir, caKeyFile)
	keysFile := filepath.Join(o.dir, gossipKeyFile)
	missing := []string{}
	for _, path := range []string{certFile, keyFile, keysFile} {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, path)
		}
	}
	switch len(missing) {
	case 0:
		if _, err := cluster.ReadGossipKeys(keysFile); err != nil {
			return nil, false, err
		}
		ca, err = readIssuer(certFile, keyFile, o.clusterName)
		return ca, false, err
	case 3:
		ca, pair, err := newIssuer(o.clusterName, now)
		if err != nil {
			return nil, false, err
		}
		key, err := out.create(caKeyFile, pair.key)
		if key != nil {
			o.notForNodes = append(o.notForNodes, key)
		}
		certErr := out.write(caCertFile, pair.cert)
		gossipErr := out.write(gossipKeyFile, []byte(rollout.NewGossipKey()+"\n"))
		return ca, true, errors.Join(err, certErr, gossipErr)
	default:
		return nil, false, fmt.Errorf("%s is incomplete: missing %s; restore the missing files, or use another directory",
			o.dir, strings.Join(missing, " and "))
	}
}

// issueNode writes the certificates and keys of a node, and returns the time at which the certificates expire.
func (o *tlsOptions) issueNode(out *newFiles, ca *issuer, n tlsNode, v validity) (time.Time, error) {
	raft, err := ca.node(o.clusterName, n.memberID, v)
	if err != nil {
		return time.Time{}, err
	}
	addresses := n.addresses
	if o.localhost {
		addresses = withLocal(addresses)
	}
	http, err := ca.http(n.id, addresses, v)
	if err != nil {
		return time.Time{}, err
	}
	own := n.ownFiles()
	for i, content := range [][]byte{raft.cert, raft.key, http.cert, http.key} {
		if err := out.write(own[i], content); err != nil {
			return time.Time{}, err
		}
	}
	return raft.expires, nil
}

// checkKept checks the existing certificates of a node. Both must be signed by this CA, and the HTTP certificate must cover
// the node's addresses. It returns the time at which the certificates expire.
func (o *tlsOptions) checkKept(ca *issuer, n tlsNode) (time.Time, error) {
	var certs []*x509.Certificate // for raft and for HTTP
	for files := range slices.Chunk(n.ownFiles(), 2) {
		pair, err := cluster.ReadKeyPair(filepath.Join(o.dir, files[0]), filepath.Join(o.dir, files[1]))
		if err != nil {
			return time.Time{}, err
		}
		if pair.Leaf.CheckSignatureFrom(ca.cert) != nil {
			return time.Time{}, fmt.Errorf("%s was issued by another CA; "+
				"restore that CA, or move the files of node %q out of the directory", files[0], n.id)
		}
		certs = append(certs, pair.Leaf)
	}
	for _, address := range n.addresses {
		if certs[1].VerifyHostname(address) != nil {
			return time.Time{}, fmt.Errorf("the certificate of node %q is not valid for %s; "+
				"move the node's four files out of the directory to create new ones",
				n.id, address)
		}
	}
	return certs[0].NotAfter, nil
}

func (o *tlsOptions) makeNode(out *newFiles, ca *issuer, n tlsNode, v validity) (_ madeTLSNode, err error) {
	var expires time.Time
	kept := o.keeps(n)
	if kept {
		expires, err = o.checkKept(ca, n)
	} else {
		expires, err = o.issueNode(out, ca, n, v)
	}
	if err != nil {
		return madeTLSNode{}, err
	}
	own := n.ownFiles()
	return madeTLSNode{
		Node:  n.id,
		Files: append([]string{caCertFile, gossipKeyFile}, own...),
		Settings: map[string]string{
			"cluster-name": o.clusterName, "node-id": n.id, "gossip-key-file": gossipKeyFile, "node-ca-file": caCertFile,
			"node-cert-file": own[0], "node-key-file": own[1], "http-cert-file": own[2], "http-key-file": own[3],
		},
		Expires: expires.UTC(), Kept: kept,
	}, nil
}

// newFiles creates files that only their owner can read, in one directory. It remembers their names, so that a failed
// command can remove them.
type newFiles struct {
	dir   string
	names []string
}

func (f *newFiles) write(name string, content []byte) error {
	_, err := f.create(name, content)
	return err
}

// create is like write, but also returns the FileInfo of the open file. That identifies the file even if somebody has
// renamed it since.
func (f *newFiles) create(name string, content []byte) (fs.FileInfo, error) {
	file, err := os.OpenFile(filepath.Join(f.dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	f.names = append(f.names, name)
	_, err = file.Write(content)
	err = errors.Join(err, file.Sync())
	info, statErr := file.Stat()
	closeErr := file.Close()
	syncErr := unlessUnlistable(f.dir, durable.SyncDir(f.dir))
	return info, errors.Join(err, statErr, closeErr, syncErr)
}

// unlessUnlistable returns err, unless err says that permission to open dir was denied. Syncing a directory needs that
// permission. A user who may write to dir, but not list it, should still get the file.
func unlessUnlistable(dir string, err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok && failed.Path == dir && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// remove deletes all files that were written.
func (f *newFiles) remove() error {
	var errs []error
	for _, name := range f.names {
		errs = append(errs, os.Remove(filepath.Join(f.dir, name)))
	}
	return errors.Join(errs...)
}

const (
	defaultCertDays = 825 // the longest that Apple's systems accept, also from a private CA
	maxCertDays     = 3650
	caYears         = 10
	// clockSlack backdates the start of a certificate, for machines whose clocks are behind.
	clockSlack = time.Hour
)

// issuer signs certificates. All keys are ECDSA on P-256, which is fast and works with every client since TLS 1.2. Browsers
// reject Ed25519.
type issuer struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// issued is a certificate and its key in PEM.
type issued struct {
	cert, key []byte
	expires   time.Time
}

// newIssuer creates a CA for one cluster.
func newIssuer(clusterName string, now time.Time) (*issuer, issued, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, issued{}, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: caName(clusterName)},
		NotBefore: now.Add(-clockSlack), NotAfter: now.AddDate(caYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	ca := &issuer{cert: template, key: key}
	made, err := ca.sign(template, key)
	if err != nil {
		return nil, issued{}, err
	}
	block, _ := pem.Decode(made.cert)
	ca.cert, err = x509.ParseCertificate(block.Bytes)
	return ca, made, err
}

// caName returns the subject name of a cluster's CA certificate. `syllecta tls init` recognises the cluster's CA by that
// name.
func caName(clusterName string) string { return rollout.CAName(clusterName) }

// readIssuer reads the CA of a cluster.
func readIssuer(certFile, keyFile, clusterName string) (*issuer, error) {
	pair, err := cluster.ReadKeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok || !pair.Leaf.IsCA {
		return nil, fmt.Errorf("%s is not a CA created by syllecta tls init", certFile)
	}
	if got := pair.Leaf.Subject.CommonName; got != caName(clusterName) {
		return nil, cli.UsageErrorf("%s contains %q, not the CA of cluster %q; "+
			"specify the matching name with --cluster-name, or use another --dir",
			certFile, cli.Printable(got), clusterName)
	}
	return &issuer{cert: pair.Leaf, key: key}, nil
}

// node issues the certificate that a node uses with other nodes.
func (ca *issuer) node(clusterName, id string, validity validity) (issued, error) {
	return ca.issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: id},
		URIs:    []*url.URL{cluster.NodeURI(clusterName, id)},
		ExtKeyUsage: []x509.ExtKeyUsage{
			x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth, // nodes connect to each other both ways
		},
	}, validity)
}

// http issues the certificate of a node's HTTP API. That certificate has no URI, so it cannot be used as a node's
// certificate.
func (ca *issuer) http(id string, addresses []string, validity validity) (issued, error) {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: id + " HTTP"},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, address := range addresses {
		if ip := net.ParseIP(address); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, address)
		}
	}
	return ca.issue(template, validity)
}

// validity describes a certificate's period of validity: a number of days from now.
type validity struct {
	now  time.Time
	days int
}

func (ca *issuer) issue(template *x509.Certificate, v validity) (issued, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return issued{}, err
	}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.BasicConstraintsValid = true
	template.NotBefore = v.now.Add(-clockSlack)
	template.NotAfter = v.now.AddDate(0, 0, v.days)
	if template.NotAfter.After(ca.cert.NotAfter) {
		template.NotAfter = ca.cert.NotAfter // a certificate cannot outlast its CA
	}
	return ca.sign(template, key)
}

// sign creates the certificate and parses it again. The parsing detects names that a certificate cannot contain.
func (ca *issuer) sign(template *x509.Certificate, key *ecdsa.PrivateKey) (issued, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		return issued{}, fmt.Errorf("signing the certificate of %q: %w", template.Subject.CommonName, err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return issued{}, fmt.Errorf("a certificate cannot contain the names of %q: %w", template.Subject.CommonName, err)
	}

	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return issued{}, err
	}
	made := issued{
		cert:    pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		key:     pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}),
		expires: cert.NotAfter,
	}
	_, err = tls.X509KeyPair(made.cert, made.key)
	return made, err
}

// localNames are the loopback addresses.
var localNames = []string{"localhost", "127.0.0.1", "::1"}

// withLocal returns a copy of addresses, followed by the localNames that it lacks.
func withLocal(addresses []string) []string {
	all := slices.Clone(addresses)
	for _, name := range localNames {
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}
