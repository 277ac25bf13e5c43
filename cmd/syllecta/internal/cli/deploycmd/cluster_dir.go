package deploycmd

import (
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

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/rollout"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/service"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/tomlfile"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/durable"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// clusterDir is the directory of `tls init`, as the source of bundles. It implements [rollout.Directory].
type clusterDir struct {
	tlsOptions
	renew bool

	ca     *issuer
	shared map[string]any // the operator's settings for all new nodes
	issued []string       // the nodes that this run has given certificates
	lock   *os.File
}

func (d *clusterDir) Path(name string) string { return filepath.Join(d.dir, name) }

// certificate returns the first certificate of a file, or nil if that is missing or damaged.
func (d *clusterDir) certificate(name string) *x509.Certificate {
	if certs, err := cluster.ReadCertificates(d.Path(name)); err == nil {
		return certs[0]
	}
	return nil
}

func (d *clusterDir) CA() []byte {
	if ca := d.certificate(caCertFile); ca != nil {
		return ca.Raw
	}
	return nil
}

func (d *clusterDir) Others(hosts []*rollout.Host) (ids []string) {
	entries, _ := os.ReadDir(d.dir) // Prepare creates the directory, or says why it cannot
	for _, entry := range entries {
		if id, isNode := strings.CutSuffix(entry.Name(), "-http.pem"); isNode {
			cert := d.certificate(entry.Name())
			if !slices.ContainsFunc(hosts, func(h *rollout.Host) bool { return cert != nil && cert.VerifyHostname(h.Address) == nil }) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

func (d *clusterDir) Prepare(hosts []*rollout.Host, founding bool) (founders []string, err error) {
	if err := errors.Join(checkIDs(hosts), d.readShared()); err != nil {
		return nil, cli.UsageErrorf("%w", err)
	}
	if founding && len(hosts) > cluster.MaxBootstrapExpect {
		return nil, cli.UsageErrorf("a new cluster has at most %d nodes; add the others afterwards", cluster.MaxBootstrapExpect)
	}
	if err := d.open(); err != nil {
		return nil, err
	}
	if founding {
		for _, h := range hosts {
			founders = append(founders, h.ID)
		}
		// A machine of an interrupted run has the number of founders in its settings.
		earlier := d.founders()
		if slices.ContainsFunc(hosts, func(h *rollout.Host) bool { return h.SetUp }) && len(earlier) > 1 {
			if len(hosts) < len(earlier) {
				return nil, cli.UsageErrorf("the machines were set up to create a cluster of %d nodes; name that many", len(earlier))
			}
			if !slices.ContainsFunc(earlier, func(id string) bool { return !slices.Contains(founders, id) }) {
				founders = earlier
			}
			founders = founders[:len(earlier)]
		}
		if err := d.put(rollout.FoundersFile, []byte(strings.Join(founders, "\n")+"\n")); err != nil {
			return nil, err
		}
	}
	out, isNew := &newFiles{dir: d.dir}, false
	if d.ca, isNew, err = d.authority(out, time.Now()); err == nil && isNew {
		err = makeTokenAndKEK(out)
	}
	if err != nil && len(d.founders()) > 0 && len(d.Others(nil)) == 0 {
		err = fmt.Errorf("%w; no node has a certificate yet, so you can also delete %s and start again", err, d.dir)
	}
	if err != nil {
		return nil, errors.Join(err, out.remove())
	}
	return founders, nil
}

// open creates the directory, and keeps a second run out of it until close.
func (d *clusterDir) open() (err error) {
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

// founders returns the nodes that create the cluster. A directory of `tls init` names none, because its cluster may exist.
func (d *clusterDir) founders() []string {
	ids, _ := os.ReadFile(d.Path(rollout.FoundersFile))
	return strings.Fields(string(ids))
}

// checkIDs refuses ids whose files would replace each other, also on a file system that ignores case.
func checkIDs(hosts []*rollout.Host) error {
	taken := map[string]bool{"ca": true, "gossip": true}
	for _, h := range hosts {
		id := strings.ToLower(h.ID)
		if !settings.IsName(id) || taken[id] || strings.HasSuffix(id, "-http") {
			return fmt.Errorf("%q is taken, or cannot be a node's id; put another id before the machine, as in n1=%s", cli.Shorten(h.ID), h.Login)
		}
		taken[id] = true
	}
	return nil
}

// readShared reads the operator's settings, and finds the cluster's name.
func (d *clusterDir) readShared() error {
	path := d.Path(machine.Settings)
	d.clusterName = cluster.DefaultClusterName
	if file, err := tomlfile.ReadSettings(path); !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return fmt.Errorf("reading %s: %w", path, err)
		}
		n, err := settings.Load(new(pflag.FlagSet), []string{"SYLLECTA_SYSTEMD=1", "SYLLECTA_ALLOW_PUBLIC_PLAINTEXT=true"}, path)
		if err != nil {
			return err
		}
		d.shared = file.Values
		d.clusterName = n.Cluster.ClusterName
	}
	for _, key := range append(slices.Sorted(maps.Keys(machine.NewSettings(""))), "node_id", "join", "bootstrap", "bootstrap_expect") {
		if d.shared[key] != nil {
			return fmt.Errorf("%s must not set %s, which each node gets from its bundle", path, key)
		}
	}
	if ca := d.certificate(caCertFile); ca != nil && d.shared["cluster_name"] == nil {
		d.clusterName = strings.TrimSuffix(ca.Subject.CommonName, caName(""))
	}
	return nil
}

func (d *clusterDir) Bundle(h *rollout.Host, hosts []*rollout.Host, founders []string, followers string) ([]byte, error) {
	own := tlsNode{id: h.ID}.ownFiles()
	if err := d.issue(h, own); err != nil {
		return nil, err
	}
	values := machine.NewSettings(h.Address)
	maps.Copy(values, d.shared)
	if d.clusterName != cluster.DefaultClusterName {
		values["cluster_name"] = d.clusterName
	}
	if followers != "" {
		values["followers"] = followers
	}
	var join []string
	for _, peer := range hosts {
		join = append(join, peer.At.Raft)
	}
	if len(hosts) > 1 {
		values["join"] = join
	}
	if slices.Contains(founders, h.ID) {
		values["bootstrap_expect"] = len(founders)
	}
	text, err := toml.Marshal(values)
	if err != nil {
		return nil, fmt.Errorf("writing the settings: %w", err)
	}
	b := machine.Bundle{machine.Settings: text}
	for name, file := range map[string]string{
		machine.CA: caCertFile, machine.GossipKey: gossipKeyFile, machine.AdminToken: adminTokenFile, machine.KEK: kekFile,
		machine.NodeCert: own[0], machine.NodeKey: own[1], machine.HTTPCert: own[2], machine.HTTPKey: own[3],
	} {
		if b[name], err = secretfile.ReadPublic(d.Path(file)); err != nil {
			return nil, fmt.Errorf("the bundle of %s: %w", h.ID, err)
		}
	}
	return b.Tar()
}

// issue writes a node's four files, unless they are usable and have all its names. A new certificate keeps the names of the old one.
func (d *clusterDir) issue(h *rollout.Host, files []string) error {
	names := append([]string{h.Address}, h.Names...)
	expires, err := d.checkKept(d.ca, tlsNode{id: h.ID, addresses: names})
	if err == nil && (!d.renew || slices.Contains(d.issued, h.ID)) {
		if time.Now().After(expires) {
			return fmt.Errorf("%s has expired; add --renew", d.Path(files[0]))
		}
		return nil
	}
	cas, _ := cluster.ReadCertificates(d.Path(caCertFile)) // Prepare has read that file
	for i, file := range files {
		cert := d.certificate(files[i-i%2]) // each key follows its certificate
		if _, err := os.Lstat(d.Path(file)); err == nil && (cert == nil || !service.SignedBy(cert, cas)) {
			return fmt.Errorf("%s is damaged or of another CA; move it away; a node keeps its own certificate of another CA", d.Path(file))
		}
	}
	d.issued = append(d.issued, h.ID)
	if old := d.certificate(files[2]); old != nil {
		names = append(names, machine.NamesOf(old)...)
	} else {
		names = withLocal(names)
	}
	slices.Sort(names)
	valid := validity{time.Now(), defaultCertDays}
	raft, raftErr := d.ca.node(d.clusterName, h.ID, valid)
	http, httpErr := d.ca.http(h.ID, slices.Compact(names), valid)
	if err := errors.Join(raftErr, httpErr); err != nil {
		return err
	}
	return errors.Join(d.put(files[0], raft.cert), d.put(files[1], raft.key), d.put(files[2], http.cert), d.put(files[3], http.key))
}

// put writes a file, unless it has this content already.
func (d *clusterDir) put(name string, content []byte) error {
	if present, _ := os.ReadFile(d.Path(name)); subtle.ConstantTimeCompare(present, content) == 1 {
		return nil
	}
	if err := durable.Replace(d.Path(name), func(f *os.File) error { _, err := f.Write(content); return err }); err != nil {
		return fmt.Errorf("writing %s: %w", d.Path(name), err)
	}
	return nil
}
