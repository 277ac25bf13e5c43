// Package machine does the part of an installation that runs on a node, as root. [Survey] describes the machine and tries its ports,
// and [Install] makes the machine a node from a [Bundle].
package machine

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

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

// names has each key before its certificate. The certificate decides whether the pair is replaced, so it must be written last.
var names = []string{CA, GossipKey, AdminToken, KEK, NodeKey, NodeCert, HTTPKey, HTTPCert, Settings}

const (
	configDir      = "/etc/syllecta/"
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
	b, r := Bundle{}, tar.NewReader(io.LimitReader(in, maxBundleBytes))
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
			return nil, fmt.Errorf("it has the unexpected entry %.100q", name)
		case header.Size > secretfile.MaxBytes:
			return nil, fmt.Errorf("its %s is larger than %d bytes", name, secretfile.MaxBytes)
		}
		if b[name], err = io.ReadAll(r); err != nil {
			return nil, fmt.Errorf("its %s: %w", name, err)
		}
	}
	for _, name := range names {
		if len(b[name]) == 0 {
			return nil, fmt.Errorf("it lacks %s", name)
		}
	}
	return b, nil
}

// NewSettings returns the settings of a new node that others reach under a name or an IP address.
func NewSettings(host string) map[string]any {
	at := AddressesOf(host)
	return map[string]any{
		"http_addr": wildcard.HTTP, "raft_addr": wildcard.Raft, "gossip_addr": wildcard.Gossip,
		"http_advertise": at.HTTP, "raft_advertise": at.Raft, "gossip_advertise": at.Gossip,
		"node_ca_file": configDir + CA, "node_cert_file": configDir + NodeCert, "node_key_file": configDir + NodeKey,
		"http_cert_file": configDir + HTTPCert, "http_key_file": configDir + HTTPKey, "gossip_key_file": configDir + GossipKey,
		"admin_token_file": configDir + AdminToken, "kek_file": configDir + KEK,
	}
}
