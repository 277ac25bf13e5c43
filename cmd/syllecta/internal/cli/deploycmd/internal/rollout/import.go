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

// proxyPasswordFile gets a password that a node has in the URL of callback_proxy.
const proxyPasswordFile = "proxy-password"

// settle ends a run in which all nodes are healthy. It takes bootstrap_expect from the founders, and brings the file and its copies up
// to date.
func (r *Rollout) settle(ctx context.Context) error {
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
		if err := r.retireCertificates(id); err != nil {
			return err
		}
	}
	if !r.applies && r.keepsFile {
		return nil
	}
	if !r.applies {
		if err := r.describeMachines(ctx, view); err != nil { // the command line has done its job without the file
			r.Term.Note(r.FilePath + " was not written: " + err.Error())
			return nil
		}
	}
	if err := each(r.Hosts, func(h *Host) error { return r.record(ctx, h) }); err != nil {
		return err
	}
	return r.saveFile()
}

// describeMachines adds the named machines to the file, or makes a new file of them.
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
	return r.number()
}

// describes reports whether the file has the table of a node. That of a new node must also have its address.
func (r *Rollout) describes(h *Host) bool {
	if r.file == nil {
		return false
	}
	n, named := r.file.Node(h.ID)
	return named && (h.SetUp || n.Address == h.Address)
}

// withMembers returns the file with further nodes, and without those that have left the cluster.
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

// importNode describes a node for the file. The files that its settings name go into the directory, so that a new machine gets them, too.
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

// adopt keeps a node's file in the directory, and returns its path for cluster.toml. It returns "" if the node lacks the file, or if
// the directory has another file of that name.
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

// splitProxy returns callback_proxy without its password, and the password. That is the one secret which a setting can have.
func splitProxy(values settings.Values) (proxy, password string, has bool) {
	u, err := url.Parse(values.Get("callback_proxy"))
	if err != nil {
		return "", "", false // the node does not start with it
	}
	password, has = u.User.Password()
	u.User = url.User(u.User.Username())
	return u.String(), password, has
}

// asImported returns a node's settings as a file describes them that was imported from the node.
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

// noteWhatStays names the files and variables of a node that a new machine would lack.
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
