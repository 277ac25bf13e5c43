package rollout

import (
	"crypto/x509"
	"net/url"
	"strings"
	"time"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const (
	// FoundersFile is the file in the operator's directory that lists the founders: the nodes that bootstrap the cluster.
	FoundersFile = "founders"
	// CAKeyFile is the file in the operator's directory that has the CA's private key.
	CAKeyFile = "ca.key"
	// NextCAFile has the certificate and the key of the CA that will replace the present one. It exists only during a rotation.
	NextCAFile = "ca.key.next"
	// clusterIDFile has the id of the cluster to which the directory belongs. It exists but is empty during a bootstrap.
	clusterIDFile = "cluster-id"
)

// Directory is the operator's directory, with the CA and the cluster's secrets.
type Directory interface {
	// Path returns the path of one of its files.
	Path(name string) string
	// Open creates the directory, and locks it against other runs of this program. It may be called more than once.
	Open() error
	// Put writes a file durably.
	Put(name string, content []byte) error
	// CAs returns the certificates of ca.pem, or nil if the directory is new.
	CAs() []*x509.Certificate
	// Others returns the ids of the nodes that the directory knows, but that run on none of the given hosts. The directory
	// has an HTTP certificate for each node that it knows. A node is returned if its certificate is valid for none of the
	// hosts' addresses.
	Others(hosts []*Host) []string
	// Founders returns the nodes that were last chosen to create the cluster.
	Founders() []string
	// ForNewNodes returns the settings in the directory's syllecta.toml.
	ForNewNodes() (settings.Values, error)
	// Prepare records the founders, if there are any, and creates the files that a new directory lacks. clusterName may be
	// "".
	Prepare(founders []string, clusterName string) error
	// CanSign returns an error if the directory cannot sign certificates. A missing key causes a [NoCAKeyError].
	CanSign() error
	// Bundle returns a node's bundle (its certificates, secrets and settings) as a tar archive. It signs the certificates
	// that the Order needs.
	Bundle(Order) ([]byte, error)
	// NextCA returns the certificate, in PEM, of the CA that will replace the present one. If there is no such CA yet and
	// create is true, NextCA creates it.
	NextCA(create bool) ([]byte, error)
	// SignWithNextCA makes the next CA sign all further certificates.
	SignWithNextCA() error
	// ForgetNextCA ends a rotation of the CA.
	ForgetNextCA() error
}

// Order says what to put into a node's bundle, which holds the node's certificates, secrets and settings.
type Order struct {
	Host      *Host
	Hosts     []*Host // all machines
	Founders  []string
	Followers string // the value of the setting "followers"; may be ""

	Settings  settings.Values // the settings from cluster.toml; may be nil
	OnlyFile  bool            // ignore the directory's syllecta.toml
	PublicURL string          // its host is added to the HTTP certificate, if the directory can sign

	Renew      bool
	RenewUntil time.Time      // a certificate that expires earlier is renewed, if the directory can sign
	OwnHTTP    machine.Bundle // the node's HTTP certificate and key, if another CA issued the certificate
}

// HostOf returns the host name of a URL or of host:port, or "".
func HostOf(address string) string {
	if !strings.Contains(address, "://") {
		address = "//" + address
	}
	if u, err := url.Parse(address); err == nil {
		return u.Hostname()
	}
	return ""
}

// CertificateFiles returns the file names of a node's certificates and private keys. It maps the name in the node's bundle
// to the name in the operator's directory.
func CertificateFiles(id string) map[string]string {
	return map[string]string{
		machine.NodeCert: id + ".pem",
		machine.NodeKey:  id + ".key",
		machine.HTTPCert: id + "-http.pem",
		machine.HTTPKey:  id + "-http.key",
	}
}

// CheckIDs refuses invalid ids, and ids whose files would overwrite other files of the directory. It ignores case, as some
// file systems do.
func CheckIDs(hosts []*Host) error {
	taken := map[string]bool{"ca": true, "gossip": true}
	for _, h := range hosts {
		id := strings.ToLower(h.ID)
		if !settings.IsName(id) || taken[id] || strings.HasSuffix(id, "-http") {
			return cli.UsageErrorf("node ID %q is invalid, reserved or already in use; specify a different ID, as in n1=%s",
				cli.Shorten(h.ID), h.Login)
		}
		taken[id] = true
	}
	return nil
}

// KeyOf maps the file name of each certificate in a bundle to the file name of its private key.
var KeyOf = map[string]string{machine.NodeCert: machine.NodeKey, machine.HTTPCert: machine.HTTPKey}
