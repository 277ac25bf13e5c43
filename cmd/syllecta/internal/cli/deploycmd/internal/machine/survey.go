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

// Facts describe a machine before `cluster up` changes it.
type Facts struct {
	// SetUp means that the node's settings name a node certificate.
	SetUp   bool `json:"setUp"`
	Serving bool `json:"serving"`
	// Rejected means that the node's HTTP certificate is from the cluster's CA, but has expired or is not valid for the host
	// in URL.
	Rejected bool   `json:"rejected"`
	URL      string `json:"url"`
	// Listens means that the node has yet to start, so [Survey] listens on the node's ports in its place.
	Listens bool `json:"listens"`
	// Alone means that the node would create a cluster of its own if it started without its data.
	Alone     bool      `json:"alone"`
	NodeID    string    `json:"nodeId"`
	ClusterID string    `json:"clusterId"`
	DataDir   string    `json:"dataDir"`
	At        Addresses `json:"at"`
	CAs       [][]byte  `json:"cas"` // in DER
	// Names are the host names and IP addresses in the node's HTTP certificate, if the cluster's CA has signed that
	// certificate.
	Names []string `json:"names"`
	// FeatureLevel is the highest feature level of the binary that has made the survey.
	FeatureLevel uint32 `json:"featureLevel"`
}

// Trial asks a machine to resolve its own name, and to reach its peers.
type Trial struct {
	Host  string `json:"host"`
	Peers []Peer `json:"peers"`
}

// Outcome is the response to a [Trial]. It has one error message for each check that has failed.
type Outcome struct {
	Failures []string `json:"failures"`
}

// Survey writes the machine's [Facts] as a line of JSON. It then answers each [Trial] in the input with an [Outcome]. If the
// machine's node is new and has not started yet, Survey listens on the node's ports until the input ends, so that the other
// machines can test whether they reach these ports. Survey changes no file.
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

	facts.Listens = svc.Stopped() && facts.ClusterID == ""
	if facts.Listens {
		ports := wildcard
		if facts.SetUp {
			ports = Addresses{n.HTTPAddr, n.Cluster.RaftAddr, n.Cluster.GossipAddr}
		}
		release, err := hold(ports)
		if err != nil {
			return fmt.Errorf("%w; another program is using this port, or the machine is listed twice", err)
		}
		defer release()
	}

	replies := json.NewEncoder(out)
	if err := replies.Encode(facts); err != nil {
		return err
	}
	return runTrials(ctx, in, replies)
}

// runTrials answers each [Trial] in the input with an [Outcome], until the input ends.
func runTrials(ctx context.Context, in io.Reader, replies *json.Encoder) error {
	requests := json.NewDecoder(io.LimitReader(in, maxBundleBytes))
	for {
		var trial Trial
		err := requests.Decode(&trial)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := replies.Encode(trial.Run(ctx)); err != nil {
			return err
		}
	}
}

func factsOf(n settings.Node, active bool) (f Facts, err error) {
	f = Facts{
		SetUp:        n.Cluster.NodeCertFile != "",
		Alone:        n.Cluster.BootstrapExpect == 1,
		DataDir:      n.Cluster.DataDir,
		URL:          n.Cluster.HTTPURL,
		FeatureLevel: fsm.FeatureLevel,
	}
	if f.NodeID, f.ClusterID, err = cluster.IdentityIn(f.DataDir); err != nil {
		return f, err
	}
	if _, err := cluster.CheckConfig(n.Cluster); errors.Is(err, cluster.ErrRemoved) {
		return f, err
	}
	if u, err := url.Parse(n.Cluster.HTTPURL); err == nil {
		f.At = Addresses{
			HTTP:   HTTPAddress(u),
			Raft:   cmp.Or(n.Cluster.RaftAdvertise, n.Cluster.RaftAddr),
			Gossip: cmp.Or(n.Cluster.GossipAdvertise, n.Cluster.GossipAddr),
		}
	}

	// Ignore damaged certificates here, because Install reports them.
	cas, _ := cluster.ReadCertificates(cmp.Or(n.Cluster.NodeCAFile, ConfigDir+CA))
	for _, ca := range cas {
		f.CAs = append(f.CAs, ca.Raw)
	}
	f.Serving = active && f.ClusterID != ""
	if chain, err := cluster.ReadCertificates(n.HTTPCertFile); err == nil && service.SignedBy(chain[0], cas) {
		host, _, _ := net.SplitHostPort(f.At.HTTP)
		f.Rejected = time.Now().After(chain[0].NotAfter) || chain[0].VerifyHostname(host) != nil
		f.Names = NamesOf(chain[0])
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
