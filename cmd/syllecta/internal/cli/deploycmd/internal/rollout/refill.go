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

// oldFiles is the subdirectory that keeps the files which a run has replaced, and the certificates of removed nodes.
const oldFiles = "old"

// refill copies files from the members to the operator's directory, if the directory lacks them or has an older version. It
// deletes nothing. In a dry run, it updates only r.secrets, and writes no file.
func (r *Rollout) refill(ctx context.Context) error {
	if err := r.readSecrets(); err != nil {
		return err
	}
	if err := r.compareFile(); err != nil {
		return err
	}

	holders := r.secretHolders()
	if len(holders) == 0 {
		return nil
	}

	fresh := map[string][]byte{} // by the name in the directory
	for _, name := range sharedSecrets {
		present := keysIn(name, r.secrets[name])
		current := currentKeys(name, present, r.holdersOf(name, holders))
		if len(current) > 0 && !current.equal(present) {
			r.secrets[name] = current.text()
			fresh[name] = current.text()
		}
	}
	for _, h := range holders {
		r.addNewerCertificates(h, fresh)
		if err := r.addNamedFiles(ctx, h, fresh); err != nil {
			return err
		}
	}
	if !r.has(clusterIDFile) {
		fresh[clusterIDFile] = []byte(holders[0].ClusterID + "\n")
	}

	if r.DryRun {
		return nil
	}
	if err := r.saveFresh(fresh); err != nil {
		return err
	}
	r.recordSynchronised(ctx)
	return nil
}

// secretHolders returns the machines from which the run may copy the cluster's secrets into the operator's directory. These
// are the serving members, or all members if none is serving. If the cluster's data and the operator's directory are both
// lost, it returns the machines on which a node was set up, because those still have the secrets.
func (r *Rollout) secretHolders() []*Host {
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

// currentKeys returns the keys that the operator's directory must have in the file `name`, which holds a secret that all
// nodes share. The parameter `present` has the keys that are in that file now.
//
// The function collects the keys of all holders. Normally they all have the same keys; they differ only after an interrupted
// rotation.
func currentKeys(name string, present keyList, holders []*Host) keyList {
	var current keyList
	for _, h := range holders {
		current = current.with(h.keys(name)...)
	}
	switch {
	// Keep the directory's key-encryption keys, too, because a backup may need a key that no member has any more.
	case name == machine.KEK:
		return current.with(present...)
	case name == machine.AdminToken && len(present) == 1 && current.has(present[0]):
		return present
	case name == machine.AdminToken && len(current) > 1:
		return current[:1]
	}
	return current
}

// addNewerCertificates adds a member's certificates and their keys to the map `fresh`, if the operator's directory lacks
// them or has older ones. It takes only certificates that the cluster's CA has signed.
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

// addNamedFiles adds a member's file to the map `fresh` if cluster.toml expects that file in the operator's directory, and
// the file is missing there.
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
	// Abs fails only if the working directory is unknown. The file could then not be read by its relative path either.
	path, _ := filepath.Abs(r.Dir.Path(name))
	return path
}

func (r *Rollout) saveFresh(fresh map[string][]byte) error {
	if err := r.Dir.Open(); err != nil {
		return err
	}
	// The name of each key file sorts before that of its certificate. The certificate must be written last, because a later
	// run looks at the certificate to decide whether to copy the pair again.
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

// keepOld copies a file of the directory into oldFiles, if the file exists. The copy's name has a checksum, so earlier
// copies are not overwritten.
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

// archiveCertificates moves the files of a removed node into oldFiles, so that no later run mistakes that node for a member.
func (r *Rollout) archiveCertificates(id string) error {
	// Skip an id that no node can have. For the id "ca", for example, the file names would be those of the cluster's CA.
	if CheckIDs([]*Host{{ID: id}}) != nil {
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
