package service

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"slices"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// LocalNode returns how a command reaches the node of this machine. The result is empty if no node has run here.
func LocalNode() (cli.LocalNode, error) {
	s, err := Find(context.Background())
	if errors.Is(err, ErrNone) {
		return cli.LocalNode{}, nil
	}
	if err != nil {
		return cli.LocalNode{}, err
	}
	n, err := s.Settings()
	unused := s.Stopped() && !s.Enabled
	if unused && (err != nil || !cluster.HasNode(n.Cluster.DataDir)) {
		// The service is not in use, so the Syllecta package was installed only for its command line.
		return cli.LocalNode{}, nil
	}
	if err != nil {
		return cli.LocalNode{}, err
	}
	return localNode(n), nil
}

func localNode(n settings.Node) cli.LocalNode {
	local := cli.LocalNode{URL: n.Cluster.HTTPURL, AdminTokenFile: n.AdminTokenFile}
	if n.AdminTokenFile == "" && n.SecretsDir != "" {
		local.AdminTokenFile = filepath.Join(n.SecretsDir, "admin-token")
	}

	host, port, _ := net.SplitHostPort(n.HTTPAddr) // The settings were checked.
	hosts := []string{host}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		hosts = []string{"127.0.0.1"}
		// The advertised name is preferred, because links in the output then work on other machines, too.
		if advertised, err := url.Parse(n.Cluster.HTTPURL); err == nil && n.HTTPCertFile != "" && advertised.Port() == port {
			hosts = slices.Insert(hosts, 0, advertised.Hostname())
		}
	}
	if n.HTTPCertFile == "" {
		local.URL = "http://" + net.JoinHostPort(hosts[0], port)
		return local
	}

	local.CAFile = n.Cluster.NodeCAFile
	chain, err := cluster.ReadCertificates(n.HTTPCertFile)
	if err != nil {
		// Return no error: a running node still has its certificate in memory, and `syllecta doctor` must be able to run and
		// report the broken file.
		return local
	}
	if at := slices.IndexFunc(hosts, func(h string) bool { return chain[0].VerifyHostname(h) == nil }); at >= 0 {
		local.URL = "https://" + net.JoinHostPort(hosts[at], port)
	}
	if cas, _ := cluster.ReadCertificates(local.CAFile); !SignedBy(chain[len(chain)-1], cas) {
		local.CAFile = "" // the system's CAs apply
	}
	return local
}

// SignedBy reports whether one of the CAs has signed a certificate. It does not check whether the certificate has expired.
func SignedBy(cert *x509.Certificate, cas []*x509.Certificate) bool {
	return slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil })
}
