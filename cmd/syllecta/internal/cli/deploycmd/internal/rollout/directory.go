package rollout

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

const (
	// FoundersFile is the file of the directory that names the nodes that create the cluster.
	FoundersFile = "founders"
	// CAKeyFile is the file of the directory that signs certificates.
	CAKeyFile = "ca.key"
	// clusterIDFile names the directory's own cluster. It is empty from the start of a bootstrap until its end.
	clusterIDFile = "cluster-id"
)

// Directory is the operator's directory, with the CA and the cluster's secrets.
type Directory interface {
	// Path returns the path of one of its files.
	Path(name string) string
	// Open creates the directory, and keeps other runs out of it. It may be called again.
	Open() error
	// Put writes a file durably.
	Put(name string, content []byte) error
	// CAs returns the certificates of ca.pem, or nil if the directory is new.
	CAs() []*x509.Certificate
	// Others returns the ids of the nodes that have certificates here, and are not among the hosts under an address of that certificate.
	Others(hosts []*Host) []string
	// Founders returns the nodes that were last chosen to create the cluster.
	Founders() []string
	// ForNewNodes returns the settings in the directory's syllecta.toml.
	ForNewNodes() (settings.Values, error)
	// Prepare notes the founders, if there are any, and creates what a new directory lacks. clusterName may be "".
	Prepare(founders []string, clusterName string) error
	// CanSign returns why the directory cannot sign certificates, or nil.
	CanSign() error
	// Bundle returns a bundle as a tar archive. It signs the certificates that the order needs.
	Bundle(Order) ([]byte, error)
	// NextCA returns the certificate, in PEM, of the CA that is to follow the present one. With create, it makes one if there is none.
	NextCA(create bool) ([]byte, error)
	// SignWithNextCA makes the next CA sign from now on.
	SignWithNextCA() error
	// ForgetNextCA ends a rotation of the CA.
	ForgetNextCA() error
}

// Order describes the bundle of a node.
type Order struct {
	Host      *Host
	Hosts     []*Host // all machines
	Founders  []string
	Followers string // may be ""

	Settings  settings.Values // those of cluster.toml; may be nil
	OnlyFile  bool            // the directory's syllecta.toml does not apply
	PublicURL string          // the HTTP certificate gets its host, if the directory can sign

	Renew      bool
	RenewUntil time.Time      // a certificate that ends earlier is renewed, if the directory can sign
	OwnHTTP    machine.Bundle // the node's HTTP certificate and key, if they are of another CA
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

// CertificateFiles returns the directory's names for the files that only one node has, by their names in its bundle.
func CertificateFiles(id string) map[string]string {
	return map[string]string{machine.NodeCert: id + ".pem", machine.NodeKey: id + ".key", machine.HTTPCert: id + "-http.pem", machine.HTTPKey: id + "-http.key"}
}

// CheckIDs refuses ids whose files would replace each other, also on a file system that ignores case.
func CheckIDs(hosts []*Host) error {
	taken := map[string]bool{"ca": true, "gossip": true}
	for _, h := range hosts {
		id := strings.ToLower(h.ID)
		if !settings.IsName(id) || taken[id] || strings.HasSuffix(id, "-http") {
			return cli.UsageErrorf("%q is taken, or cannot be a node's id; put another id before the machine, as in n1=%s", cli.Shorten(h.ID), h.Login)
		}
		taken[id] = true
	}
	return nil
}

// KeyOf has the name of the key that belongs to each certificate of a bundle.
var KeyOf = map[string]string{machine.NodeCert: machine.NodeKey, machine.HTTPCert: machine.HTTPKey}

func (r *Rollout) has(name string) bool {
	_, err := os.Stat(r.Dir.Path(name))
	return err == nil
}

// ownClusterID returns the id of the directory's cluster, or "".
func (r *Rollout) ownClusterID() string {
	id, _ := os.ReadFile(r.Dir.Path(clusterIDFile)) // a new directory has none
	return strings.TrimSpace(string(id))
}

// bootstrapping reports whether this run, or one that was interrupted, has begun to create a cluster.
func (r *Rollout) bootstrapping() bool { return r.has(clusterIDFile) && r.ownClusterID() == "" }

// chooseFounders decides which nodes create the cluster, if there is none, and which nodes join.
func (r *Rollout) chooseFounders() error {
	r.founders = nil
	if len(r.members()) == 0 {
		for _, h := range r.Hosts {
			if !r.applies || r.file.SettingsOf(r.nodeOf(h)).Plain("non_voter") != "true" {
				r.founders = append(r.founders, h.ID)
			}
		}
		if err := CheckFounders(r.founders); err != nil {
			return err
		}
		if err := r.keepEarlierFounders(); err != nil {
			return err
		}
	}
	for _, h := range r.Hosts {
		h.joins = h.ClusterID == "" && !slices.Contains(r.founders, h.ID)
	}
	return nil
}

// CheckFounders refuses a number of nodes that cannot create a cluster.
func CheckFounders(ids []string) error {
	if len(ids) == 0 || len(ids) > cluster.MaxBootstrapExpect {
		return cli.UsageErrorf("a new cluster has at least one voter, and at most %d nodes; add the others afterwards", cluster.MaxBootstrapExpect)
	}
	return nil
}

// keepEarlierFounders goes on with an interrupted run, whose machines have the number of founders in their settings. With --bootstrap,
// this run sets that number again.
func (r *Rollout) keepEarlierFounders() error {
	earlier := r.Dir.Founders()
	begun := slices.ContainsFunc(r.Hosts, func(h *Host) bool { return h.SetUp })
	if r.Bootstrap || !begun || len(earlier) < 2 {
		return nil
	}
	if len(r.Hosts) < len(earlier) {
		return cli.UsageErrorf("the machines were set up to create a cluster of %d nodes; name that many", len(earlier))
	}
	if !slices.ContainsFunc(earlier, func(id string) bool { return !slices.Contains(r.founders, id) }) {
		r.founders = earlier
	}
	r.founders = r.founders[:len(earlier)]
	return nil
}

// prepareDirectory completes the directory, and makes sure that it can sign what the run needs.
func (r *Rollout) prepareDirectory(ctx context.Context) error {
	var clusterName string
	if r.file != nil {
		clusterName = r.file.Shared.Get("cluster_name")
	}
	if err := r.Dir.Prepare(r.founders, clusterName); err != nil {
		return err
	}
	lacksCertificate := func(h *Host) bool { return !r.has(CertificateFiles(h.ID)[machine.NodeCert]) && h.ClusterID == "" }
	if r.Renew || len(r.lost) > 0 || slices.ContainsFunc(r.Hosts, lacksCertificate) {
		if err := r.Dir.CanSign(); err != nil {
			return err
		}
	}
	if len(r.founders) > 0 {
		if err := r.Dir.Put(clusterIDFile, nil); err != nil {
			return err
		}
	}
	if err := r.readSecrets(); err != nil {
		return fmt.Errorf("reading the cluster's secrets: %w", err)
	}
	return r.connect(ctx)
}
