package rollout

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/internal/secretfile"
)

// oldFiles is the folder of the directory that keeps the files which a run has replaced, and the certificates of removed nodes.
const oldFiles = "old"

// refill takes from the members what the directory lacks, or has in an older version. It deletes nothing. In a dry run, it changes
// only the run's own view.
func (r *Rollout) refill(ctx context.Context) error {
	if err := r.readSecrets(); err != nil {
		return err
	}
	if err := r.compareFile(); err != nil {
		return err
	}
	witnesses := r.witnesses()
	if len(witnesses) == 0 {
		return nil
	}
	fresh := map[string][]byte{} // by the name in the directory
	for _, name := range sharedSecrets {
		present := keysIn(name, r.secrets[name])
		if current := currentKeys(name, present, witnesses); len(current) > 0 && !current.equal(present) {
			r.secrets[name] = current.text()
			fresh[name] = current.text()
		}
	}
	for _, h := range witnesses {
		r.addNewerCertificates(h, fresh)
		if err := r.addNamedFiles(ctx, h, fresh); err != nil {
			return err
		}
	}
	if !r.has(clusterIDFile) {
		fresh[clusterIDFile] = []byte(witnesses[0].ClusterID + "\n")
	}
	if r.DryRun {
		return nil
	}
	return r.saveFresh(fresh)
}

// witnesses returns the machines whose secrets are those of the directory's own cluster: the running members, or else all members.
// If the data and the directory are both lost, the empty machines still have the secrets.
func (r *Rollout) witnesses() []*Host {
	serving := r.where(func(h *Host) bool { return h.wasServing })
	switch {
	case r.foreign:
		return nil
	case len(serving) > 0:
		return serving
	case r.rebuildsWithoutDirectory():
		return r.where(func(h *Host) bool { return h.SetUp })
	}
	return r.members()
}

func (r *Rollout) rebuildsWithoutDirectory() bool {
	return r.Bootstrap && len(r.members()) == 0 && len(r.Dir.CAs()) == 0
}

// currentKeys returns what a shared file of the directory is to have. The members disagree only after an interrupted rotation.
func currentKeys(name string, present keyList, witnesses []*Host) keyList {
	var current keyList
	for _, h := range witnesses {
		current = current.with(h.keys(name)...)
	}
	switch {
	case name == machine.KEK: // a backup may need a key that no member has
		return current.with(present...)
	case name == machine.AdminToken && len(present) == 1 && current.has(present[0]):
		return present
	case name == machine.AdminToken && len(current) > 1:
		return current[:1]
	}
	return current
}

// addNewerCertificates adds a member's certificates and their keys, if the cluster's CA has signed them after those in the directory.
func (r *Rollout) addNewerCertificates(h *Host, fresh map[string][]byte) {
	files := CertificateFiles(h.ID)
	for name, key := range KeyOf {
		its := h.certificates(name)
		if len(its) == 0 || !h.signedByItsCA(its[0]) || h.own[key] == nil {
			continue
		}
		ours, err := secretfile.ReadCertificates(r.Dir.Path(files[name]))
		if err != nil || ours[0].NotBefore.Before(its[0].NotBefore) || !r.has(files[key]) {
			fresh[files[name]] = h.own[name]
			fresh[files[key]] = h.own[key]
		}
	}
}

// addNamedFiles adds the files that cluster.toml names in the directory, and that are missing there.
func (r *Rollout) addNamedFiles(ctx context.Context, h *Host, fresh map[string][]byte) error {
	if r.file == nil {
		return nil
	}
	for key, local := range r.file.FilesOf(r.nodeOf(h)) {
		name := filepath.Base(local)
		inUse := h.settings.Get(key) == clusterfile.PathOnNode(local)
		if !inUse || r.localPath(local) != r.absolute(name) || r.has(name) {
			continue
		}
		content, err := h.file(ctx, clusterfile.PathOnNode(local))
		if err != nil {
			return err
		}
		if content != nil {
			fresh[name] = content
		}
	}
	return nil
}

// absolute returns the absolute path of a file of the directory.
func (r *Rollout) absolute(name string) string {
	path, _ := filepath.Abs(r.Dir.Path(name)) // without a working directory, the relative path cannot be read either
	return path
}

func (r *Rollout) saveFresh(fresh map[string][]byte) error {
	if err := r.Dir.Open(); err != nil {
		return err
	}
	// Each key sorts before its certificate, which decides whether a later run takes the pair again.
	names := sortedKeys(fresh)
	for _, name := range names {
		if err := r.keepOld(name); err != nil {
			return err
		}
		if err := r.putFresh(name, fresh[name]); err != nil {
			return err
		}
	}
	if len(names) > 0 {
		r.done("%s has the members' %s", r.Dir.Path(""), strings.Join(names, ", "))
	}
	return nil
}

func (r *Rollout) putFresh(name string, content []byte) error {
	if name == machine.KEK {
		return r.saveKEKs(keysIn(name, content))
	}
	return r.Dir.Put(name, content)
}

// keepOld copies a file of the directory into oldFiles, if it exists. A checksum in the copy's name keeps earlier copies from being replaced.
func (r *Rollout) keepOld(name string) error {
	content, err := os.ReadFile(r.Dir.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.MkdirAll(r.Dir.Path(oldFiles), 0o700)
	}
	if err != nil {
		return fmt.Errorf("keeping the old %s: %w", name, err)
	}
	sum := sha256.Sum256(content)
	return r.Dir.Put(filepath.Join(oldFiles, fmt.Sprintf("%s.%x", name, sum[:4])), content)
}

// retireCertificates moves the files of a removed node into oldFiles, so that no later run takes it for a member.
func (r *Rollout) retireCertificates(id string) error {
	if CheckIDs([]*Host{{ID: id}}) != nil { // files of that name are not the node's
		return nil
	}
	for _, name := range CertificateFiles(id) {
		if err := r.keepOld(name); err != nil {
			return err
		}
		if err := os.Remove(r.Dir.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
