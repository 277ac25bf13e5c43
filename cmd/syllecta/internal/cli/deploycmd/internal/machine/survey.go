package machine

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/fsm"
)

// Facts describe a machine before `cluster up` changes it. The package's preremove.sh reads them, too.
type Facts struct {
	SetUp     bool      `json:"setUp"` // its settings name certificates
	Serving   bool      `json:"serving"`
	Rejected  bool      `json:"rejected"` // its HTTP certificate from the cluster's CA has expired, or lacks its name
	URL       string    `json:"url"`
	Listens   bool      `json:"listens"` // the survey holds the ports of a node that is yet to start
	Alone     bool      `json:"alone"`   // without its data, it would create a cluster of its own
	NodeID    string    `json:"nodeId"`
	ClusterID string    `json:"clusterId"`
	DataDir   string    `json:"dataDir"`
	At        Addresses `json:"at"`
	CAs       [][]byte  `json:"cas"`   // in DER
	Names     []string  `json:"names"` // of its HTTP certificate, if the cluster's CA has signed that
	// FeatureLevel is the highest level of the binary that has made the survey. 0.7.0 does not report it.
	FeatureLevel uint32 `json:"featureLevel"`
}

// Trial asks a machine to resolve its own name, and to reach its peers.
type Trial struct {
	Host  string `json:"host"`
	Peers []Peer `json:"peers"`
}

// Outcome has a sentence for each part of a [Trial] that has failed.
type Outcome struct {
	Failures []string `json:"failures"`
}

// Survey writes the machine's [Facts] as a line of JSON, reads a [Trial], and writes its [Outcome]. Until the input ends, it holds the ports
// of a new node for the trials of the other machines. It changes no file.
func Survey(ctx context.Context, in io.Reader, out io.Writer) error {
	svc, err := service.Find(ctx)
	if errors.Is(err, service.ErrNone) {
		svc, err = service.Packaged()
	}
	if err != nil {
		return err
	}
	n, err := presentSettings(svc)
	if err != nil {
		return err
	}
	facts, err := factsOf(n, svc.State == "active" || svc.State == "reloading")
	if err != nil {
		return err
	}
	if facts.Listens = svc.Stopped() && facts.ClusterID == ""; facts.Listens {
		ports := wildcard
		if facts.SetUp {
			ports = Addresses{n.HTTPAddr, n.Cluster.RaftAddr, n.Cluster.GossipAddr}
		}
		release, err := hold(ports)
		if err != nil {
			return fmt.Errorf("%w; another program has this port, or the machine is named twice", err)
		}
		defer release()
	}

	requests, replies := json.NewDecoder(io.LimitReader(in, maxBundleBytes)), json.NewEncoder(out)
	for err = replies.Encode(facts); err == nil; {
		var trial Trial
		if err = requests.Decode(&trial); errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = replies.Encode(trial.Run(ctx))
		}
	}
	return err
}

func factsOf(n settings.Node, active bool) (f Facts, err error) {
	f = Facts{SetUp: n.Cluster.NodeCertFile != "", Alone: n.Cluster.BootstrapExpect == 1, DataDir: n.Cluster.DataDir, URL: n.Cluster.HTTPURL}
	f.FeatureLevel = fsm.FeatureLevel
	if f.NodeID, f.ClusterID, err = cluster.IdentityIn(f.DataDir); err != nil {
		return f, err
	}
	if _, err := cluster.CheckConfig(n.Cluster); errors.Is(err, cluster.ErrRemoved) {
		return f, err
	}
	if u, err := url.Parse(n.Cluster.HTTPURL); err == nil {
		f.At = Addresses{
			HTTPAddress(u),
			cmp.Or(n.Cluster.RaftAdvertise, n.Cluster.RaftAddr), cmp.Or(n.Cluster.GossipAdvertise, n.Cluster.GossipAddr),
		}
	}
	// Install reports the files that are damaged.
	cas, _ := cluster.ReadCertificates(cmp.Or(n.Cluster.NodeCAFile, ConfigDir+CA))
	for _, ca := range cas {
		f.CAs = append(f.CAs, ca.Raw)
	}
	f.Serving = active && f.ClusterID != ""
	if chain, err := cluster.ReadCertificates(n.HTTPCertFile); err == nil && service.SignedBy(chain[0], cas) {
		host, _, _ := net.SplitHostPort(f.At.HTTP)
		f.Rejected, f.Names = time.Now().After(chain[0].NotAfter) || chain[0].VerifyHostname(host) != nil, NamesOf(chain[0])
	}
	return f, nil
}

// HTTPAddress returns the host:port of a node's URL.
func HTTPAddress(u *url.URL) string { return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")) }

// NamesOf returns the host names and IP addresses of a certificate.
func NamesOf(cert *x509.Certificate) []string {
	all := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		all = append(all, ip.String())
	}
	return all
}
