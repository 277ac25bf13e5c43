package rollout

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/internal/durable"
)

// loadFile reads cluster.toml. If the command line names no machines, it takes the machines from that file.
func (r *Rollout) loadFile() error {
	r.applies = len(r.Hosts) == 0
	var err error
	if r.savedFile, err = readLocal(r.FilePath); err == nil {
		r.file, err = clusterfile.Parse(r.savedFile)
	}

	missing := errors.Is(err, fs.ErrNotExist)
	switch {
	case r.applies && missing:
		return cli.UsageErrorf("%s does not exist; name the machines once, and the command writes that file, as in: syllecta cluster up %s",
			r.FilePath, r.exampleMachines())
	case r.applies && err != nil:
		return cli.UsageErrorf("%s: %w", r.FilePath, err)
	case r.applies:
		return r.hostsFromFile()
	case err != nil && !missing: // an invalid file must not stop a run on named machines
		r.ignoreFile(fmt.Sprintf("%s is ignored: %v", r.FilePath, err))
	}
	return nil
}

func (r *Rollout) ignoreFile(reason string) {
	r.Term.Note(reason)
	r.file = nil
	r.keepsFile = true
}

func (r *Rollout) exampleMachines() string {
	ids := r.Dir.Others(nil)
	if len(ids) == 0 {
		ids = []string{"node1", "node2", "node3"}
	}
	return "admin@" + strings.Join(ids, " admin@")
}

// readLocal reads a regular file of at most maxFileBytes on the operator's machine, without decoding it.
func readLocal(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s is not a file of at most %d bytes", path, maxFileBytes)
	}
	return os.ReadFile(path)
}

// localPath returns the absolute path of a file that cluster.toml names.
func (r *Rollout) localPath(named string) string {
	// Abs fails only without a working directory, and reading the file then reports an error.
	path, _ := filepath.Abs(filepath.Join(filepath.Dir(r.FilePath), named))
	return path
}

// hostsFromFile puts the nodes of cluster.toml into r.Hosts. Nodes that are to be replaced go into r.lost instead, and nodes
// that are to be removed are left out.
func (r *Rollout) hostsFromFile() error {
	for _, id := range r.Replace {
		_, named := r.file.Node(id)
		_, replaced := r.file.Node(successor(id))
		if slices.Contains(r.Remove, id) {
			return cli.UsageErrorf("%s cannot be both removed and replaced", cli.Shorten(id))
		}
		if !named && !replaced {
			return cli.UsageErrorf("--replace: %s has no node %q", r.FilePath, cli.Shorten(id))
		}
	}

	for _, n := range r.file.Nodes {
		h := &Host{ID: n.ID, Login: n.Login, Address: n.Address}
		switch {
		case slices.Contains(r.Replace, n.ID):
			r.lost = append(r.lost, h)
		case !slices.Contains(r.Remove, n.ID):
			r.Hosts = append(r.Hosts, h)
		}
	}
	if len(r.Hosts) == 0 {
		return cli.UsageErrorf("no node would be left to keep the data; for a lost cluster, read: syllecta manual emergencies/all-nodes-lost.md")
	}
	return nil
}

// nodeOf returns the [[nodes]] table that cluster.toml has for a machine. For a machine that is not in the file, it returns
// a table that overrides none of the cluster's settings.
func (r *Rollout) nodeOf(h *Host) clusterfile.Node {
	n := nodeIn(r.file, h)
	// If the command line gives this id to a new machine at another address, the file's table describes the old machine, and
	// does not apply.
	if !r.applies && !h.SetUp && n.Address != h.Address {
		return clusterfile.Node{ID: h.ID, Login: h.Login, Address: h.Address}
	}
	return n
}

func nodeIn(file *clusterfile.File, h *Host) clusterfile.Node {
	if n, found := file.Node(h.ID); found {
		return n
	}
	return clusterfile.Node{ID: h.ID, Login: h.Login, Address: h.Address}
}

// compareFile compares cluster.toml with its copies on the machines. If this run applies the file, compareFile also deletes
// the [[nodes]] tables of the nodes that are to be removed, and sets the file's revision.
func (r *Rollout) compareFile() (err error) {
	for _, h := range r.Hosts {
		r.noteCopy(h.copy)
	}
	if !r.applies {
		r.chooseFile()
		return nil
	}
	if r.rotates != "" { // a rotation changes no setting
		return nil
	}

	if r.isStale() {
		if !r.Overwrite {
			return fmt.Errorf("%w; to undo that change, set revision = %d, or add --overwrite", r.refuseStaleFile(), r.newest.Revision+1)
		}
		r.Term.Note("this run overwrites a change: " + r.staleness() + ", which has " + strings.Join(r.missedChanges(), ", "))
	}

	for _, id := range r.Remove {
		if _, named := r.file.Node(id); named {
			r.leaving = append(r.leaving, id)
		}
		if r.file, err = r.file.Without(id); err != nil {
			return err
		}
	}
	return r.assignRevision()
}

// chooseFile is for a run whose machines are named on the command line. It decides which cluster.toml the run follows and
// updates: the operator's file, the newest copy on the machines, or neither.
func (r *Rollout) chooseFile() {
	rebuilds := len(r.members()) == 0 && len(r.Dir.CAs()) > 0
	switch {
	case r.foreign:
		// The machines are in a different cluster from the one that the operator's directory was made for, so the run must
		// not write the file. New nodes still get the file's settings, because this may be the same cluster, with a new id
		// after a recovery.
		r.keepsFile = true
	case r.file == nil:
		r.file = r.newest
	case !rebuilds && !slices.ContainsFunc(r.Hosts, r.isInFile):
		r.ignoreFile(r.FilePath + " is ignored, because it names none of these machines")
	case r.isStale():
		r.ignoreFile(r.staleness() + ", so new nodes follow that copy")
		r.file = r.newest
	}
}

func (r *Rollout) isInFile(h *Host) bool {
	return slices.ContainsFunc(r.file.Nodes, func(n clusterfile.Node) bool { return n.ID == h.ID || n.Address == h.Address })
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// assignRevision sets the revision under which the nodes get the file. That revision is at least the newest copy's, and
// higher if the file differs from that copy.
func (r *Rollout) assignRevision() (err error) {
	least := 1
	if r.newest != nil {
		least = r.newest.Revision
		if !r.newest.Agrees(r.file) {
			least++
		}
	}
	r.file, err = r.file.WithRevision(max(least, r.file.Revision))
	return err
}

// writeCopy writes a copy of cluster.toml to a node, but only if the node's settings match that file. A later run compares
// the node's settings with this copy.
//
// writeCopy saves the operator's own cluster.toml only after the node has its copy. So a change that reaches no node does
// not use up a revision number.
func (r *Rollout) writeCopy(ctx context.Context, h *Host) error {
	n, named := r.file.Node(h.ID)
	if !named {
		return nil
	}
	differing := asImported(h.settings).Differing(r.file.SettingsOf(n))
	if len(withoutOwned(differing)) > 0 {
		return nil
	}

	if h.copy == nil || h.copy.Revision != r.file.Revision || !h.copy.Agrees(r.file) {
		if err := h.take(ctx, writeStep(copyPath, r.file.Text())); err != nil {
			return err
		}
		h.copy = r.file
		r.recorded = true
	}
	return r.saveFile()
}

func withoutOwned(keys []string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(clusterfile.Owned, key) })
}

// saveFile writes the file, unless the operator has edited it during the run.
func (r *Rollout) saveFile() error {
	if r.keepsFile {
		return nil
	}
	if saved, err := clusterfile.Parse(r.savedFile); err == nil && bytes.Equal(saved.Text(), r.file.Text()) {
		return nil
	}
	if present, _ := readLocal(r.FilePath); !bytes.Equal(present, r.savedFile) {
		r.keepsFile = true
		r.Term.Note(r.FilePath + " was edited during this run, and stays as it is; the nodes have what was applied in " + copyPath)
		return nil
	}

	mode := fs.FileMode(0o644)
	if info, err := os.Stat(r.FilePath); err == nil {
		mode = info.Mode().Perm()
	}
	target, _ := filepath.EvalSymlinks(r.FilePath) // "" if the file is new
	err := durable.Replace(cmp.Or(target, r.FilePath), func(f *os.File) error {
		_, err := f.Write(r.file.Text())
		return errors.Join(err, f.Chmod(mode))
	})
	if err != nil { // a read-only checkout must not stop a rollout
		r.keepsFile = true
		r.Term.Note(fmt.Sprintf("cannot write %s: %v; the nodes have that file in %s", r.FilePath, err, copyPath))
		return nil
	}

	r.savedFile = r.file.Text()
	r.done("%s has revision %d", r.FilePath, r.file.Revision)
	return nil
}
