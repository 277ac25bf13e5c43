package deploycmd

import (
	"cmp"
	"crypto/subtle"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/pelletier/go-toml/v2"
	"github.com/spf13/pflag"

	"github.com/syllecta/syllecta/api/envelope"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/durable"
	"github.com/syllecta/syllecta/internal/input"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// defaultDir is the usual name of the operator's directory.
const defaultDir = "tls"

// clusterDir is the operator's directory, with the same files that `tls init` creates. It implements [rollout.Directory],
// and makes a bundle for each node: the node's certificates, secrets and settings.
type clusterDir struct {
	tlsOptions

	shared map[string]any  // the operator's settings for all new nodes
	issued map[string]bool // the certificates that this run has signed, by file name
	lock   *os.File        // the directory itself, which Open locks with flock; nil before that
}

func (d *clusterDir) Path(name string) string { return filepath.Join(d.dir, name) }

// filePath returns the path of cluster.toml, which lies next to the operator's directory. One parent directory may hold the
// directories of several clusters, and their files need different names. So if the operator's directory is not called tls,
// its name is put in front of the file's name, as in staging.cluster.toml.
func (d *clusterDir) filePath() (string, error) {
	absolute, err := filepath.Abs(d.dir)
	if err != nil {
		return "", err
	}
	name := clusterfile.Name
	if base := filepath.Base(absolute); base != defaultDir {
		name = base + "." + name
	}
	return filepath.Join(d.dir, "..", name), nil
}

// certificate returns the first certificate of a file, or nil if that is missing or damaged.
func (d *clusterDir) certificate(name string) *x509.Certificate {
	if certs, err := cluster.ReadCertificates(d.Path(name)); err == nil {
		return certs[0]
	}
	return nil
}

func (d *clusterDir) CAs() []*x509.Certificate {
	cas, _ := cluster.ReadCertificates(d.Path(caCertFile)) // Prepare reports a damaged file
	return cas
}

func (d *clusterDir) Others(hosts []*rollout.Host) (ids []string) {
	entries, _ := os.ReadDir(d.dir) // Prepare creates the directory, or says why it cannot
	for _, entry := range entries {
		id, isNode := strings.CutSuffix(entry.Name(), "-http.pem")
		if !isNode {
			continue
		}
		cert := d.certificate(entry.Name())
		isItsMachine := func(h *rollout.Host) bool { return cert.VerifyHostname(h.Address) == nil }
		if cert == nil || !slices.ContainsFunc(hosts, isItsMachine) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (d *clusterDir) Prepare(founders []string, clusterName string) error {
	if _, err := d.ForNewNodes(); err != nil {
		return cli.UsageErrorf("%w", err)
	}
	d.clusterName = d.nameOfCluster(clusterName)
	if err := d.Open(); err != nil {
		return err
	}
	if len(founders) > 0 {
		if err := d.Put(rollout.FoundersFile, []byte(strings.Join(founders, "\n")+"\n")); err != nil {
			return err
		}
	}
	if err := d.complete(); err != nil {
		if len(d.Founders()) > 0 && len(d.Others(nil)) == 0 {
			return fmt.Errorf("%w; no node has a certificate yet, so you can also delete %s and start again", err, d.dir)
		}
		return err
	}
	return d.checkSecrets()
}

// nameOfCluster returns the cluster's name. It prefers the name in the directory's settings, then the name in an existing CA
// certificate, and then the suggested name.
func (d *clusterDir) nameOfCluster(suggested string) string {
	if name, given := d.shared["cluster_name"]; given {
		return input.Value(fmt.Sprint(name))
	}
	if ca := d.certificate(caCertFile); ca != nil {
		if name, isOurs := strings.CutSuffix(ca.Subject.CommonName, caName("")); isOurs {
			return name
		}
	}
	return cmp.Or(suggested, cluster.DefaultClusterName)
}

// complete creates the CA and the secrets of a new directory. In an existing directory it checks only the gossip keys. It
// does not require ca.key, because that file is needed only to sign certificates.
func (d *clusterDir) complete() error {
	if len(d.CAs()) > 0 {
		_, err := cluster.ReadGossipKeys(d.Path(gossipKeyFile))
		return err
	}
	out := &newFiles{dir: d.dir}
	_, isNew, err := d.authority(out, time.Now())
	if err == nil && isNew {
		err = makeTokenAndKEK(out)
	}
	if err != nil {
		return errors.Join(err, out.remove())
	}
	return nil
}

// checkSecrets refuses secrets with which no node would start, so that they never get into a bundle.
func (d *clusterDir) checkSecrets() error {
	kek, err := secretfile.ReadPublic(d.Path(kekFile))
	if err == nil {
		_, err = envelope.ParseKEKs(kek)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // Bundle reports a missing file
		return cli.UsageErrorf("%s: %w; restore it from a node or from your backup copy", d.Path(kekFile), err)
	}

	token, err := secretfile.ReadPublic(d.Path(adminTokenFile))
	if err == nil {
		_, err = cli.CheckSecret("admin token", d.Path(adminTokenFile), token)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (d *clusterDir) Open() (err error) {
	if d.lock != nil {
		return nil
	}
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return err
	}
	if d.lock, err = os.Open(d.dir); err != nil {
		return err
	}
	if err := syscall.Flock(int(d.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return cli.Fail(cli.ExitConflict, fmt.Errorf("another command is using %s", d.dir))
	}
	return nil
}

func (d *clusterDir) close() { d.lock.Close() }

// Founders returns the nodes that were chosen to bootstrap the cluster. It returns none for a directory that `tls init` has
// made, because that directory's cluster may exist already.
func (d *clusterDir) Founders() []string {
	ids, _ := os.ReadFile(d.Path(rollout.FoundersFile))
	return strings.Fields(string(ids))
}

func (d *clusterDir) ForNewNodes() (settings.Values, error) {
	path := d.Path(machine.Settings)
	file, err := tomlfile.ReadSettings(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", path, err)
	}
	environ := []string{"SYLLECTA_SYSTEMD=1", "SYLLECTA_ALLOW_PUBLIC_PLAINTEXT=true"}
	if _, err := settings.Load(new(pflag.FlagSet), environ, path); err != nil {
		return nil, err
	}

	ofBundle := slices.Sorted(maps.Keys(machine.SettingsAt("", nil)))
	for _, key := range slices.Concat(ofBundle, clusterfile.Owned) {
		if file.Values[key] != nil {
			return nil, fmt.Errorf("%s must not set %s, because each node's bundle sets it; delete that line", path, key)
		}
	}
	d.shared = file.Values
	return settings.ValuesOf(file.Values, path)
}

func (d *clusterDir) Bundle(o rollout.Order) ([]byte, error) {
	values := d.settingsFor(o)
	text, err := toml.Marshal(values)
	if err != nil {
		return nil, fmt.Errorf("writing the settings: %w", err)
	}
	if public, given := values["public_url"]; given && !o.Host.SetUp {
		o.PublicURL = input.Value(fmt.Sprint(public))
	}

	b, err := d.certificatesFor(o)
	if err != nil {
		return nil, err
	}
	b[machine.Settings] = text
	for _, name := range []string{machine.CA, machine.GossipKey, machine.AdminToken, machine.KEK} {
		if b[name], err = secretfile.ReadPublic(d.Path(name)); err != nil {
			return nil, fmt.Errorf("the bundle of %s: %w", o.Host.ID, err)
		}
	}
	return b.Tar()
}

// settingsFor returns the settings of a bundle. The command line overrides the directory's syllecta.toml, which overrides
// cluster.toml.
func (d *clusterDir) settingsFor(o rollout.Order) map[string]any {
	values := map[string]any{}
	ofFile := o.Settings
	if ofFile == nil {
		ofFile = machine.SettingsAt(o.Host.Address, nil)
	}
	for key := range ofFile {
		if !clusterfile.IsVariable(key) {
			values[key] = ofFile.Typed(key)
		}
	}
	if !o.OnlyFile {
		maps.Copy(values, d.shared)
	}
	if d.clusterName != cluster.DefaultClusterName {
		values["cluster_name"] = d.clusterName
	}
	if o.Followers != "" {
		values["followers"] = o.Followers
	}

	isFounder := slices.Contains(o.Founders, o.Host.ID)
	if isFounder {
		values["bootstrap_expect"] = len(o.Founders)
	}
	var join []string
	for _, peer := range o.Hosts {
		join = append(join, peer.At.Raft)
	}
	isOnlyFounder := isFounder && len(o.Founders) == 1
	if len(join) > 1 && !isOnlyFounder {
		values["join"] = join
	}
	return values
}

// Put writes a file durably, unless the file has this content already.
func (d *clusterDir) Put(name string, content []byte) error {
	if present, err := os.ReadFile(d.Path(name)); err == nil && subtle.ConstantTimeCompare(present, content) == 1 {
		return nil
	}
	err := durable.Replace(d.Path(name), func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
	if err != nil {
		return fmt.Errorf("writing %s: %w", d.Path(name), err)
	}
	return nil
}
