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
			if err := r.configure(ctx, h, nil); err != nil {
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
	return each(r.Hosts, func(h *Host) error { return r.record(ctx, h) })
}

// describeMachines adds the named machines to the file, or makes a new file of them.
func (r *Rollout) describeMachines(ctx context.Context, view *types.Cluster) (err error) {
	var lacking []clusterfile.Existing
	for _, h := range r.Hosts {
		if r.file != nil && slices.ContainsFunc(r.file.Nodes, func(n clusterfile.Node) bool { return n.ID == h.ID }) {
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

// moveProxyPassword keeps the one secret that a setting can have out of the file.
func (r *Rollout) moveProxyPassword(values settings.Values) error {
	proxy, err := url.Parse(values.Get("callback_proxy"))
	if err != nil {
		return errors.New("callback_proxy is not a URL") // the parser's error would show the password
	}
	password, has := proxy.User.Password()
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
	proxy.User = url.User(proxy.User.Username())
	values["callback_proxy"] = proxy.String()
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
