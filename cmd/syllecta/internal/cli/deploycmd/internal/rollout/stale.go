package rollout

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
)

// noteCopy keeps a machine's copy of the file, if it is the newest so far. The copy may be nil.
func (r *Rollout) noteCopy(file *clusterfile.File) {
	if file != nil && (r.newest == nil || file.Revision > r.newest.Revision) {
		r.newest = file
	}
}

// isStale reports whether somebody has applied a change that the file lacks.
func (r *Rollout) isStale() bool {
	return r.newest != nil && r.newest.Revision > r.file.Revision && !r.newest.Agrees(r.file)
}

func (r *Rollout) staleness() string {
	return fmt.Sprintf("%s has revision %d, but somebody has applied revision %d", r.FilePath, r.file.Revision, r.newest.Revision)
}

// missedChanges describes the nodes and settings in which the newest copy differs from the file.
func (r *Rollout) missedChanges() []string {
	changes := map[string]bool{}
	for _, theirs := range r.newest.Nodes {
		ours, found := r.file.Node(theirs.ID)
		if !found {
			changes["the node "+theirs.ID] = true
			continue
		}
		values := r.newest.SettingsOf(theirs)
		for _, key := range values.Differing(r.file.SettingsOf(ours)) {
			changes[key+" = "+values.Shown(key)] = true
		}
	}
	for _, ours := range r.file.Nodes {
		if _, found := r.newest.Node(ours.ID); !found {
			changes["no node "+ours.ID] = true
		}
	}
	return sortedKeys(changes)
}

func (r *Rollout) refuseStaleFile() error {
	return cli.Fail(cli.ExitConflict, fmt.Errorf("your file is stale: %s, which has %s; get that revision, or delete the file and "+
		"name the machines to fetch it", r.staleness(), strings.Join(r.missedChanges(), ", ")))
}

// blameStaleFile returns the error about a stale file in place of err, if the file still has a node that a colleague has removed
// or replaced. The machine of such a node fails the run's checks, and the advice in those errors would be wrong.
func (r *Rollout) blameStaleFile(ctx context.Context, err error) error {
	if !r.applies || r.Overwrite {
		return err
	}
	own := r.ownClusterID()
	for _, h := range r.where(func(h *Host) bool { return h.loggedIn }) {
		isForeign := own != "" && h.ClusterID != "" && h.ClusterID != own
		if !isForeign {
			r.noteCopy(h.fetchCopy(ctx))
		}
	}
	if !r.isStale() {
		return err
	}

	isGone := func(n clusterfile.Node) bool {
		_, found := r.newest.Node(n.ID)
		return !found && !slices.Contains(r.Remove, n.ID)
	}
	if slices.ContainsFunc(r.file.Nodes, isGone) {
		return r.refuseStaleFile()
	}
	return err
}

// fetchCopy returns the machine's copy of the file, or nil if the machine does not provide a valid one.
func (h *Host) fetchCopy(ctx context.Context) *clusterfile.File {
	if h.files == nil {
		h.files = map[string][]byte{}
	}
	text, _ := h.file(ctx, copyPath)
	file, _ := clusterfile.Parse(text)
	return file
}
