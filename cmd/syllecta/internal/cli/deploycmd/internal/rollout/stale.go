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
func (p *plan) noteCopy(file *clusterfile.File) {
	if file != nil && (p.newest == nil || file.Revision > p.newest.Revision) {
		p.newest = file
	}
}

// isStale reports whether somebody has applied a change that the file lacks.
func (p *plan) isStale() bool {
	return p.newest != nil && p.newest.Revision > p.file.Revision && !p.newest.Agrees(p.file)
}

func (p *plan) staleness() string {
	return fmt.Sprintf("%s has revision %d, but somebody has applied revision %d", p.FilePath, p.file.Revision, p.newest.Revision)
}

// missedChanges describes the nodes and settings in which the newest copy differs from the file.
func (p *plan) missedChanges() []string {
	changes := map[string]bool{}
	for _, theirs := range p.newest.Nodes {
		ours, found := p.file.Node(theirs.ID)
		if !found {
			changes["the node "+theirs.ID] = true
			continue
		}
		values := p.newest.SettingsOf(theirs)
		for _, key := range values.Differing(p.file.SettingsOf(ours)) {
			changes[key+" = "+values.Shown(key)] = true
		}
	}
	for _, ours := range p.file.Nodes {
		if _, found := p.newest.Node(ours.ID); !found {
			changes["no node "+ours.ID] = true
		}
	}
	return sortedKeys(changes)
}

func (p *plan) refuseStaleFile() error {
	fetch := phrase{command{deletesFile: true, namesMachines: true}, "delete the file and pass the machines as arguments to fetch it"}
	return cli.Fail(cli.ExitConflict, advise("your file is stale: %s, which has %s; get that revision, or %s",
		p.staleness(), strings.Join(p.missedChanges(), ", "), fetch))
}

// blameStaleFile returns the error about a stale file in place of err, if the file still has a node that a colleague has removed
// or replaced. The machine of such a node fails the run's checks, and the advice in those errors would be wrong.
func (p *plan) blameStaleFile(err error) error {
	if !p.applies || p.Overwrite {
		return err
	}
	own := p.dir.clusterID
	for _, h := range p.Hosts {
		isForeign := own != "" && h.ClusterID != "" && h.ClusterID != own
		if !isForeign {
			p.noteCopy(h.copy)
		}
	}
	if !p.isStale() {
		return err
	}

	isGone := func(n clusterfile.Node) bool {
		_, found := p.newest.Node(n.ID)
		return !found && !slices.Contains(p.Remove, n.ID)
	}
	if slices.ContainsFunc(p.file.Nodes, isGone) {
		return p.refuseStaleFile()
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
