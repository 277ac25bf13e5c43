package rollout

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// proxyPasswordFile is the file that gets the password from a node's callback_proxy URL, when the node's settings are
// imported into cluster.toml.
const proxyPasswordFile = "proxy-password"

// finishRun ends a run in which all nodes are healthy. It removes bootstrap_expect from the settings of the nodes that have
// bootstrapped the cluster. It also archives the certificates of removed nodes, and updates cluster.toml and its copies on
// the nodes.
func (r *Rollout) finishRun(ctx context.Context) error {
	r.founders = nil
	if r.applies || r.bootstrapping() {
		for _, h := range r.Hosts {
			h.hasData = true
			if err := r.configureQuietly(ctx, h); err != nil {
				return err
			}
		}
	}

	view, err := r.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, id := range view.RemovedNodeIDs {
		if err := r.archiveCertificates(id); err != nil {
			return err
		}
	}

	if !r.applies {
		if r.keepsFile {
			return nil
		}
		// This run took its machines from the command line, and not from cluster.toml. It writes that file only to record
		// them, so the run has succeeded even if it cannot write the file.
		if err := r.describeMachines(ctx, view); err != nil {
			r.Term.Note(r.FilePath + " was not written: " + err.Error())
			return nil
		}
	}
	r.recordSynchronised(ctx)
	if err := each(r.Hosts, func(h *Host) error { return r.writeCopy(ctx, h) }); err != nil {
		return err
	}
	return r.saveFile()
}

// describeMachines adds the machines from the command line to cluster.toml. If there is no such file, it builds one from
// these machines.
func (r *Rollout) describeMachines(ctx context.Context, view *types.Cluster) (err error) {
	var lacking []clusterfile.Existing
	for _, h := range r.Hosts {
		if r.describes(h) {
			continue
		}
		n, err := r.importNode(ctx, h)
		if err != nil {
			return err
		}
		lacking = append(lacking, n)
	}

	if r.file == nil {
		r.file, err = clusterfile.Import(lacking)
	} else {
		r.file, err = r.withMembers(lacking, view)
	}
	if err != nil {
		return err
	}
	return r.assignRevision()
}

// describes reports whether cluster.toml has a TOML table for a machine's node. For a new node, the table must also have the
// machine's address.
func (r *Rollout) describes(h *Host) bool {
	if r.file == nil {
		return false
	}
	n, named := r.file.Node(h.ID)
	return named && (h.SetUp || n.Address == h.Address)
}

// withMembers returns a version of cluster.toml to which the nodes in `lacking` are added, and from which the nodes that
// have left the cluster are removed.
func (r *Rollout) withMembers(lacking []clusterfile.Existing, view *types.Cluster) (file *clusterfile.File, err error) {
	file = r.file
	for _, n := range lacking {
		if file, err = file.With(n); err != nil {
			return nil, err
		}
	}
	for _, n := range r.file.Nodes {
		_, isMember := memberOf(view, n.ID)
		leftBehind := r.bootstrapping() && !isMember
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
func (r *Rollout) importNode(ctx context.Context, h *Host) (clusterfile.Existing, error) {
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
func (r *Rollout) adopt(name string, content []byte) (string, error) {
	present, err := readLocal(r.Dir.Path(name))
	isFree := errors.Is(err, fs.ErrNotExist)
	if content == nil || (!isFree && !bytes.Equal(present, content)) {
		return "", nil
	}
	if err := r.Dir.Put(name, content); err != nil {
		return "", err
	}
	return filepath.Rel(r.localPath("."), r.absolute(name))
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

func (r *Rollout) moveProxyPassword(values settings.Values) error {
	proxy, password, has := splitProxy(values)
	if !has {
		return nil
	}
	local, err := r.adopt(proxyPasswordFile, []byte(password+"\n"))
	if err != nil {
		return err
	}
	if local == "" {
		return errors.New("callback_proxy has another password than " + r.Dir.Path(proxyPasswordFile))
	}
	values["callback_proxy"] = proxy
	values["callback_proxy_password_file"] = local
	return nil
}

// noteWhatStays tells the operator which of a node's files and environment variables exist only on its machine. cluster.toml
// does not cover them, so a new machine would not get them.
func (r *Rollout) noteWhatStays(h *Host, values settings.Values) {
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
		r.Term.Note(h.ID + " keeps " + strings.Join(staying, ", ") + ", which " + r.FilePath + " does not bring to a new machine")
	}
}
