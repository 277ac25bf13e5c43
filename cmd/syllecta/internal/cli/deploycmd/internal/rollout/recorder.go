package rollout

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/internal/durable"
)

// recorder writes cluster.toml, and its copies on the nodes.
type recorder struct{ *execution }

// proxyPasswordFile is the file that gets the password from a node's callback_proxy URL, when the node's settings are
// imported into cluster.toml.
const proxyPasswordFile = "proxy-password"

// describeMachines adds the machines from the command line to cluster.toml. If there is no such file, it builds one from
// these machines.
func (r recorder) describeMachines(ctx context.Context, view *types.Cluster) (err error) {
	var lacking []clusterfile.Existing
	for _, h := range r.plan.Hosts {
		if r.plan.describes(h) {
			continue
		}
		n, err := r.importNode(ctx, h)
		if err != nil {
			return err
		}
		lacking = append(lacking, n)
	}

	if r.plan.file == nil {
		r.plan.file, err = clusterfile.Import(lacking)
	} else {
		r.plan.file, err = r.plan.withMembers(lacking, view)
	}
	if err != nil {
		return err
	}
	return r.plan.assignRevision()
}

// describes reports whether cluster.toml has a TOML table for a machine's node. For a new node, the table must also have the
// machine's address.
func (p *plan) describes(h *Host) bool {
	if p.file == nil {
		return false
	}
	n, named := p.file.Node(h.ID)
	return named && (h.SetUp || n.Address == h.Address)
}

// withMembers returns a version of cluster.toml to which the nodes in `lacking` are added, and from which the nodes that
// have left the cluster are removed.
func (p *plan) withMembers(lacking []clusterfile.Existing, view *types.Cluster) (file *clusterfile.File, err error) {
	file = p.file
	for _, n := range lacking {
		if file, err = file.With(n); err != nil {
			return nil, err
		}
	}
	for _, n := range p.file.Nodes {
		_, isMember := memberOf(view, n.ID)
		leftBehind := p.dir.bootstrapping() && !isMember
		if leftBehind || slices.Contains(view.RemovedNodeIDs, n.ID) {
			if file, err = file.Without(n.ID); err != nil {
				return nil, err
			}
		}
	}
	return file, nil
}

// importNode describes a node for cluster.toml. If the node's settings refer to files, it copies these files into the
// operator's directory, so that a new machine can get them, too.
func (r recorder) importNode(ctx context.Context, h *Host) (clusterfile.Existing, error) {
	values := maps.Clone(h.settings)
	for _, key := range sortedKeys(values) {
		onNode := values.Get(key)
		name := path.Base(onNode)
		if !clusterfile.Copies(key) || onNode != machine.ConfigDir+name || clusterfile.IsReserved(name) {
			continue
		}
		content, err := h.file(ctx, onNode)
		if err != nil {
			return clusterfile.Existing{}, err
		}
		local, err := r.adopt(name, content)
		if err != nil {
			return clusterfile.Existing{}, err
		}
		if local != "" {
			values[key] = local
		}
	}

	if err := r.moveProxyPassword(values); err != nil {
		return clusterfile.Existing{}, err
	}
	r.noteWhatStays(h, values)
	node := clusterfile.Node{ID: h.ID, Login: h.Login, Address: HostOf(h.At.HTTP)}
	return clusterfile.Existing{Node: node, Settings: values}, nil
}

// adopt saves a node's file in the operator's directory, and returns the path by which cluster.toml refers to it. It returns
// "" if the node lacks the file, or if the directory has a different file of that name.
func (r recorder) adopt(name string, content []byte) (string, error) {
	present, err := readLocal(r.dir.Path(name))
	isFree := errors.Is(err, fs.ErrNotExist)
	if content == nil || (!isFree && !bytes.Equal(present, content)) {
		return "", nil
	}
	if err := r.dir.Put(name, content); err != nil {
		return "", err
	}
	return filepath.Rel(r.plan.localPath("."), r.dir.absolute(name))
}

// splitProxy returns callback_proxy without its password, and the password. That password is the only secret that a setting
// can contain.
func splitProxy(values settings.Values) (proxy, password string, has bool) {
	u, err := url.Parse(values.Get("callback_proxy"))
	if err != nil {
		return "", "", false // a node does not start with an invalid URL
	}
	password, has = u.User.Password()
	u.User = url.User(u.User.Username())
	return u.String(), password, has
}

// asImported returns a node's settings as an import writes them to cluster.toml: with the proxy's password moved to a file.
func asImported(values settings.Values) settings.Values {
	if proxy, _, has := splitProxy(values); has {
		values = maps.Clone(values)
		values["callback_proxy"] = proxy
		values["callback_proxy_password_file"] = clusterfile.PathOnNode(proxyPasswordFile)
	}
	return values
}

func (r recorder) moveProxyPassword(values settings.Values) error {
	proxy, password, has := splitProxy(values)
	if !has {
		return nil
	}
	local, err := r.adopt(proxyPasswordFile, []byte(password+"\n"))
	if err != nil {
		return err
	}
	if local == "" {
		return errors.New("the password in callback_proxy differs from the one in " + r.dir.Path(proxyPasswordFile))
	}
	values["callback_proxy"] = proxy
	values["callback_proxy_password_file"] = local
	return nil
}

// noteWhatStays tells the operator which of a node's files and environment variables exist only on its machine. cluster.toml
// does not cover them, so a new machine would not get them.
func (r recorder) noteWhatStays(h *Host, values settings.Values) {
	var staying []string
	for _, key := range sortedKeys(values) {
		onNode := values.Get(key)
		if clusterfile.Copies(key) && path.IsAbs(onNode) && !clusterfile.IsReserved(path.Base(onNode)) {
			staying = append(staying, onNode)
		}
	}
	if h.hasOwnHTTPCertificate() && values.Get("http_cert_file") == machine.ConfigDir+machine.HTTPCert {
		staying = append(staying, values.Get("http_cert_file"))
	}

	for _, variable := range h.service.Environ {
		name, _, _ := strings.Cut(variable, "=")
		isSetting := len(settings.ValuesIn([]string{variable})) > 0
		ofUnit := name == "SYLLECTA_SYSTEMD" || name == "GOTRACEBACK"
		if !isSetting && !ofUnit && !clusterfile.IsVariable(name) {
			staying = append(staying, name)
		}
	}
	if len(staying) > 0 {
		r.out.Note(h.ID + " keeps " + strings.Join(staying, ", ") + ", which " + r.plan.FilePath + " does not copy to new machines")
	}
}

// writeCopy writes a copy of cluster.toml to a node, but only if the node's settings match that file. A later run compares
// the node's settings with this copy.
//
// writeCopy saves the operator's own cluster.toml only after the node has its copy. So a change that reaches no node does
// not use up a revision number.
func (r recorder) writeCopy(ctx context.Context, h *Host) error {
	n, named := r.plan.file.Node(h.ID)
	if !named {
		return nil
	}
	differing := asImported(h.settings).Differing(r.plan.file.SettingsOf(n))
	if len(withoutOwned(differing)) > 0 {
		return nil
	}

	if h.copy == nil || h.copy.Revision != r.plan.file.Revision || !h.copy.Agrees(r.plan.file) {
		if err := h.take(ctx, writeStep(copyPath, r.plan.file.Text())); err != nil {
			return err
		}
		h.copy = r.plan.file
		r.recorded = true
	}
	return r.saveFile()
}

// saveFile writes the file, unless the operator has edited it during the run.
func (r recorder) saveFile() error {
	if r.plan.keepsFile {
		return nil
	}
	if saved, err := clusterfile.Parse(r.plan.savedFile); err == nil && bytes.Equal(saved.Text(), r.plan.file.Text()) {
		return nil
	}
	if present, _ := readLocal(r.plan.FilePath); !bytes.Equal(present, r.plan.savedFile) {
		r.plan.keepsFile = true
		r.out.Note(r.plan.FilePath + " was edited during this run, and was not overwritten; " +
			"the applied version is on the nodes in " + copyPath)
		return nil
	}

	mode := fs.FileMode(0o644)
	if info, err := os.Stat(r.plan.FilePath); err == nil {
		mode = info.Mode().Perm()
	}
	target, _ := filepath.EvalSymlinks(r.plan.FilePath) // "" if the file is new
	err := durable.Replace(cmp.Or(target, r.plan.FilePath), func(f *os.File) error {
		_, err := f.Write(r.plan.file.Text())
		return errors.Join(err, f.Chmod(mode))
	})
	if err != nil { // a read-only checkout must not stop a rollout
		r.plan.keepsFile = true
		r.out.Note(fmt.Sprintf("cannot write %s: %v; the nodes have that file in %s", r.plan.FilePath, err, copyPath))
		return nil
	}

	r.plan.savedFile = r.plan.file.Text()
	r.out.done("saved %s with revision %d", r.plan.FilePath, r.plan.file.Revision)
	return nil
}
