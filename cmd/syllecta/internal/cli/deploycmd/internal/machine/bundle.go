// Package machine does the part of an installation that runs on a node's machine, as root. [Survey] describes the machine
// and tests its ports, and [Install] sets the machine up as a node, with the files of a [Bundle].
package machine

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"path"
	"slices"

	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// The names of a bundle's files, which are also their names in /etc/syllecta.
const (
	Settings   = "syllecta.toml"
	CA         = "ca.pem"
	NodeCert   = "node.pem"
	NodeKey    = "node.key"
	HTTPCert   = "http.pem"
	HTTPKey    = "http.key"
	GossipKey  = "gossip.key"
	AdminToken = "admin-token"
	KEK        = "kek"
)

// names lists the files of a bundle in the order in which they are written. Each key precedes its certificate, because an
// installation looks only at the certificate to decide whether to replace the pair. If it were interrupted after writing
// only the certificate, the next installation would keep the old key.
var names = []string{CA, GossipKey, AdminToken, KEK, NodeKey, NodeCert, HTTPKey, HTTPCert, Settings}

// SettingFor maps each file of a bundle to the setting that has its path.
var SettingFor = map[string]string{
	CA:         "node_ca_file",
	NodeCert:   "node_cert_file",
	NodeKey:    "node_key_file",
	HTTPCert:   "http_cert_file",
	HTTPKey:    "http_key_file",
	GossipKey:  "gossip_key_file",
	AdminToken: "admin_token_file",
	KEK:        "kek_file",
}

const (
	// ConfigDir has a node's settings and keys.
	ConfigDir = "/etc/syllecta/"
	// Upgraded is a marker file in ConfigDir. Up to release 0.6.0, the systemd unit overrode five settings of the settings
	// file: node_id, data_dir and the three advertised addresses. An upgrade from such a release creates the marker. While
	// the marker exists, the node still ignores these settings, so that it keeps its id, its directory and its addresses.
	Upgraded = "upgraded"

	maxBundleBytes = 4 << 20
)

// Bundle has the certificates, secrets and settings of one node, by file name.
type Bundle map[string][]byte

// Tar returns the bundle as a tar archive. The same files give the same bytes.
func (b Bundle) Tar() ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range names {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(b[name]))}); err != nil {
			return nil, fmt.Errorf("packing %s: %w", name, err)
		}
		if _, err := w.Write(b[name]); err != nil {
			return nil, fmt.Errorf("packing %s: %w", name, err)
		}
	}
	err := w.Close()
	return out.Bytes(), err
}

// ReadBundle reads a tar archive that has each file of a bundle once, and no other file.
func ReadBundle(in io.Reader) (Bundle, error) {
	b := Bundle{}
	r := tar.NewReader(io.LimitReader(in, maxBundleBytes))
	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		name := path.Clean(header.Name)
		switch {
		case name == ".": // tar -C DIRECTORY . writes this entry
			continue
		case !slices.Contains(names, name) || header.Typeflag != tar.TypeReg || b[name] != nil:
			return nil, fmt.Errorf("unexpected archive entry %.100q", name)
		case header.Size > secretfile.MaxBytes:
			return nil, fmt.Errorf("%s is larger than %d bytes", name, secretfile.MaxBytes)
		}
		if b[name], err = io.ReadAll(r); err != nil {
			return nil, fmt.Errorf("reading %s: %w", name, err)
		}
	}

	for _, name := range names {
		if len(b[name]) == 0 {
			return nil, fmt.Errorf("%s is missing or empty", name)
		}
	}
	return b, nil
}

// SettingsAt returns the default settings of a node that others reach at host, which is a name or an IP address. The
// parameter `own` holds the node's own settings, and may be nil. If these include listen addresses, the node advertises
// their ports instead of the default ports.
func SettingsAt(host string, own settings.Values) settings.Values {
	values := settings.Values{"http_addr": wildcard.HTTP, "raft_addr": wildcard.Raft, "gossip_addr": wildcard.Gossip}
	for _, wire := range []string{"http", "raft", "gossip"} {
		_, port, err := net.SplitHostPort(own[wire+"_addr"])
		if err != nil {
			_, port, _ = net.SplitHostPort(values[wire+"_addr"])
		}
		values[wire+"_advertise"] = net.JoinHostPort(host, port)
	}
	for name, key := range SettingFor {
		values[key] = ConfigDir + name
	}
	return values
}
