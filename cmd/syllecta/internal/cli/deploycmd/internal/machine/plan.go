package machine

import (
	"bytes"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/server"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// plan is what a bundle would change on a machine. Making one changes nothing.
type plan struct {
	node    settings.Node // as it will be
	id      string
	writes  []write
	present []string // the paths of the files that exist already
	first   bool     // the machine gets its settings
	kept    []string // the paths of secrets that differ from the bundle's
}

type write struct {
	name, path string
	content    []byte
}

// pathsOf returns the setting that names each file of a bundle.
func pathsOf(n *settings.Node) map[string]*string {
	return map[string]*string{
		CA: &n.Cluster.NodeCAFile, NodeCert: &n.Cluster.NodeCertFile, NodeKey: &n.Cluster.NodeKeyFile, HTTPCert: &n.HTTPCertFile,
		HTTPKey: &n.HTTPKeyFile, GossipKey: &n.Cluster.GossipKeyFile, AdminToken: &n.AdminTokenFile, KEK: &n.KEKFile,
	}
}

// newPlan unpacks the bundle into the empty directory stage, and checks the node as it would be after the changes.
func newPlan(svc *service.Service, b Bundle, stage string) (*plan, error) {
	for name, content := range b {
		if err := os.WriteFile(filepath.Join(stage, name), content, 0o600); err != nil {
			return nil, fmt.Errorf("unpacking the bundle: %w", err)
		}
	}
	p := new(plan)
	text, err := p.loadSettings(svc, b[Settings], filepath.Join(stage, Settings))
	if err != nil {
		return nil, err
	}
	cas, _ := cluster.ReadCertificates(p.node.Cluster.NodeCAFile) // a new machine has none, and Check reports a damaged file
	if own, err := cluster.ReadCertificates(filepath.Join(stage, NodeCert)); err == nil && len(cas) > 0 && !service.SignedBy(own[0], cas) {
		return nil, fmt.Errorf("%s is of another cluster than the bundle", p.node.Cluster.NodeCAFile)
	}

	staged := p.node
	paths := pathsOf(&staged)
	certificateOf := map[string]string{NodeKey: NodeCert, NodeCert: NodeCert, HTTPKey: HTTPCert, HTTPCert: HTTPCert}
	for _, name := range names {
		path, cert := paths[name], certificateOf[name]
		if path == nil || *path == "" {
			continue
		}
		present, err := secretfile.ReadPublic(*path)
		replace := errors.Is(err, fs.ErrNotExist)
		if cert != "" {
			replace = supersedes(filepath.Join(stage, cert), *paths[cert], cas)
		}
		if err == nil {
			p.present = append(p.present, *path)
		}
		switch {
		case err == nil && subtle.ConstantTimeCompare(bytes.TrimSpace(present), bytes.TrimSpace(b[name])) == 1:
		case replace && err == nil && name != cert && isMissing(*paths[cert]):
			return nil, fmt.Errorf("%s has no certificate, and would be replaced; add %s, or move the key away", *path, *paths[cert])
		case replace:
			p.writes = append(p.writes, write{name, *path, b[name]})
			*path = filepath.Join(stage, name)
		case cert == "":
			p.kept = append(p.kept, *path)
		}
	}
	if p.first = text != nil; p.first {
		p.writes = append(p.writes, write{Settings, svc.ConfigFile, text})
	}
	if p.id, err = server.Check(staged); err != nil {
		return nil, err
	}
	// Even if the machine keeps its certificate, the bundle must be this node's.
	staged.Cluster.NodeID, *paths[NodeCert], *paths[NodeKey] = p.id, filepath.Join(stage, NodeCert), filepath.Join(stage, NodeKey)
	if _, err := cluster.CheckConfig(staged.Cluster); err != nil {
		return nil, err
	}
	return p, svc.Reaches(p.node)
}

// supersedes reports whether the offered certificate replaces the present one. A newer one stays, and so does one that the operator
// got from another CA than the cluster's.
func supersedes(offeredFile, presentFile string, cas []*x509.Certificate) bool {
	present, err := cluster.ReadCertificates(presentFile)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	offered, err := cluster.ReadCertificates(offeredFile)
	return err != nil || service.SignedBy(present[0], cas) && !present[0].NotBefore.After(offered[0].NotBefore) // Check reports err
}

// loadSettings returns the new text of the service's settings file, or nil if the node was set up before. A new node gets those settings
// of the bundle that its file lacks.
func (p *plan) loadSettings(svc *service.Service, offered []byte, scratchFile string) (text []byte, err error) {
	if _, err := settings.Load(new(pflag.FlagSet), []string{"SYLLECTA_DATA_DIR=."}, scratchFile); err != nil {
		return nil, err
	}
	bundled, err := tomlfile.ParseSettings(offered)
	if err != nil {
		return nil, fmt.Errorf("the bundle's settings: %w", err)
	}
	values := maps.Clone(bundled.Values)
	founder := values["bootstrap_expect"] != nil
	if p.node, err = presentSettings(svc); err != nil {
		return nil, err
	}
	_, clusterID, err := cluster.IdentityIn(p.node.Cluster.DataDir)
	switch setUp := p.node.Cluster.NodeCertFile != ""; {
	case err != nil:
		return nil, err
	case clusterID != "" && !setUp:
		return nil, fmt.Errorf("%s has the data of cluster %s, but the settings name no certificates", p.node.Cluster.DataDir, clusterID)
	case clusterID == "" && !founder && p.node.Cluster.BootstrapExpect == 1:
		return nil, fmt.Errorf("the node would create a second cluster; in %s, replace the line for bootstrap by one for join", svc.ConfigFile)
	case setUp:
		p.node, err = svc.Settings()
		return nil, err
	}

	switch own, err := tomlfile.ReadSettings(svc.ConfigFile); {
	case err == nil:
		text = own.Text()
		for key := range own.Values {
			delete(values, key)
		}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("reading %s: %w", svc.ConfigFile, err)
	}
	for name, listens := range map[string]string{"http": p.node.HTTPAddr, "raft": p.node.Cluster.RaftAddr, "gossip": p.node.Cluster.GossipAddr} {
		if advertised, ok := values[name+"_advertise"].(string); ok && values[name+"_addr"] == nil { // the machine has chosen its own port
			host, _, hostErr := net.SplitHostPort(advertised)
			if _, port, err := net.SplitHostPort(listens); err == nil && hostErr == nil {
				values[name+"_advertise"] = net.JoinHostPort(host, port)
			}
		}
	}
	added, err := toml.Marshal(values)
	if err != nil {
		return nil, fmt.Errorf("the bundle's settings: %w", err)
	}
	text = slices.Concat(text, []byte("\n# `syllecta install` has added these settings.\n"), added)
	if err := os.WriteFile(scratchFile, text, 0o600); err != nil {
		return nil, fmt.Errorf("unpacking the bundle: %w", err)
	}
	p.node, err = settings.Load(new(pflag.FlagSet), svc.Environ, scratchFile)
	return text, err
}

// presentSettings loads settings that a bundle may have yet to complete: the file may be missing, or name public addresses without TLS.
func presentSettings(svc *service.Service) (settings.Node, error) {
	file := svc.ConfigFile
	if isMissing(file) {
		file = ""
	}
	return settings.Load(new(pflag.FlagSet), append(slices.Clip(svc.Environ), "SYLLECTA_ALLOW_PUBLIC_PLAINTEXT=true"), file)
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}
