package rollout

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
)

func memberOf(view *types.Cluster, id string) (types.Node, bool) {
	if at := slices.IndexFunc(view.Nodes, func(n types.Node) bool { return n.ID == id }); at >= 0 {
		return view.Nodes[at], true
	}
	return types.Node{}, false
}

// knowsNode reports whether the id belongs to a member of the cluster, or to a node that was removed from it. It does not
// ask the cluster, but uses the view that lookAtCluster has fetched.
func (r *Rollout) knowsNode(id string) bool {
	if r.view == nil {
		return false
	}
	_, isMember := memberOf(r.view, id)
	return isMember || slices.Contains(r.view.RemovedNodeIDs, id)
}

// reviewRemovals adds the planned removals and replacements to the list of differences that the operator is shown. It
// refuses to remove an id that is unknown to both cluster.toml and the cluster.
func (r *Rollout) reviewRemovals() error {
	for _, id := range r.Remove {
		if !slices.Contains(r.leaving, id) && !r.knowsNode(id) {
			return cli.UsageErrorf("--remove: neither %s nor the cluster has a node %q", r.FilePath, cli.Shorten(id))
		}
		r.addDifference(id, "is removed for good")
	}
	for _, h := range r.lost {
		r.addDifference(h.ID, "is removed for good, and "+h.Login+" joins as "+r.newID(h.ID))
	}
	return nil
}

// removeUnhealthy removes those nodes of r.Remove that are unhealthy. It runs before any restart, because the other nodes
// may not be restarted while a voter is down.
func (r *Rollout) removeUnhealthy(ctx context.Context) error {
	return r.removeWhere(ctx, func(n types.Node) bool { return !n.Healthy })
}

// removeHealthy removes the remaining nodes of r.Remove. It runs after the new nodes have joined, so that the cluster keeps
// its fault tolerance.
func (r *Rollout) removeHealthy(ctx context.Context) error {
	return r.removeWhere(ctx, func(types.Node) bool { return true })
}

func (r *Rollout) removeWhere(ctx context.Context, is func(types.Node) bool) error {
	for _, id := range r.Remove {
		view, err := r.admin.Cluster(ctx)
		if err != nil {
			return err
		}
		if n, isMember := memberOf(view, id); isMember && !is(n) {
			continue
		}
		if err := r.removeMember(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// removeMember removes a node, waits until the cluster no longer lists it, and archives its certificates. The cluster
// refuses a removal that would leave too few healthy voters.
func (r *Rollout) removeMember(ctx context.Context, id string) error {
	removed := false
	err := r.await(ctx, 0, func() error {
		view, err := r.admin.Cluster(ctx)
		if err != nil {
			return err
		}
		if _, isMember := memberOf(view, id); !isMember {
			return nil
		}
		removed = true
		if _, err := r.admin.RemoveNode(ctx, id, types.NodeRemoval{}); err != nil {
			return err
		}
		return fmt.Errorf("%s still lists it", view.NodeID)
	})
	if err != nil {
		return fmt.Errorf("%s was not removed: %w", id, err)
	}
	if removed {
		r.changed = true
		r.done("%s was removed", id)
	}
	return r.archiveCertificates(id)
}

// lettered matches an id such as node3b.
var lettered = regexp.MustCompile(`\d[b-y]$`)

// successor returns the id that follows another: node3, node3b, node3c.
func successor(id string) string {
	if lettered.MatchString(id) {
		last := len(id) - 1
		return id[:last] + string(id[last]+1)
	}
	return id + "b"
}

// newID returns the first successor of id that is unused: no present or removed node has that successor as its id.
func (r *Rollout) newID(id string) string {
	for {
		id = successor(id)
		if _, inFile := r.file.Node(id); !inFile && !r.knowsNode(id) {
			return id
		}
	}
}

// checkLost checks the machines of the nodes that are to be replaced. It refuses to empty a machine that holds the data of a
// different node. It reads the machine's files directly, because the survey script would fail on damaged data.
func (r *Rollout) checkLost(ctx context.Context) error {
	return each(r.lost, func(h *Host) error {
		if !h.installed && r.Package == nil {
			return fmt.Errorf("%s: syllecta is not installed; name its package with --package", h.Login)
		}
		h.DataDir = h.settings.Get("data_dir")
		// A machine without a node certificate in its settings was reinstalled. It may have kept its data disk, so look in
		// the data directory that cluster.toml names.
		if h.settings.Get("node_cert_file") == "" {
			h.DataDir = r.file.SettingsOf(r.nodeOf(h)).Plain("data_dir")
		}
		var err error
		if h.NodeID, _, err = h.identity(ctx); err != nil {
			return err
		}
		if h.NodeID != "" && h.NodeID != h.ID {
			return fmt.Errorf("%s has the data of the node %s in %s, not that of %s", h.Login, cli.Shorten(h.NodeID), h.DataDir, h.ID)
		}
		return r.checkCA(h)
	})
}

// replaceLost removes the nodes that are to be replaced from the cluster, empties their machines, and gives them new ids in
// cluster.toml. The rest of the rollout treats them as new nodes.
func (r *Rollout) replaceLost(ctx context.Context) error {
	if len(r.lost) == 0 {
		return nil
	}
	if err := r.startStopped(ctx); err != nil {
		return err
	}
	for _, h := range r.lost {
		if err := r.removeMember(ctx, h.ID); err != nil {
			return err
		}
		if err := r.moveDataAside(ctx, h); err != nil {
			return err
		}
		if err := r.rename(h); err != nil {
			return err
		}
	}

	r.Hosts = append(r.Hosts, r.lost...)
	r.lost = nil
	r.Replace = nil
	return r.prepare(ctx)
}

// moveDataAside moves a node's data into a subdirectory of its data directory. The data stays on the same disk, because
// another disk may not be encrypted. Backups, and the paths that the settings name, stay where they are.
func (r *Rollout) moveDataAside(ctx context.Context, h *Host) error {
	staying := []string{"backups"}
	for key := range h.settings {
		if inside, err := filepath.Rel(h.DataDir, h.settings.Get(key)); err == nil {
			name, _, _ := strings.Cut(inside, "/")
			staying = append(staying, name)
		}
	}

	var steps []step
	// Disable the service, so that a reboot does not start the emptied node before it has its new settings.
	if h.installed {
		steps = append(steps, step{verb: "systemctl", target: "disable --now --quiet"})
	}
	steps = append(steps, step{"aside", h.DataDir, []byte(strings.Join(staying, "\n") + "\n")})
	if err := h.take(ctx, steps...); err != nil {
		return err
	}
	if h.NodeID != "" {
		r.Term.Note(fmt.Sprintf("%s has the old data of %s in %s/replaced.*; delete it when you no longer need it",
			h.Login, h.ID, h.DataDir))
	}
	return nil
}

func (r *Rollout) rename(h *Host) (err error) {
	id := r.newID(h.ID)
	if r.file, err = r.file.Renamed(h.ID, id); err != nil {
		return fmt.Errorf("giving %s the id %s: %w", h.Login, id, err)
	}
	h.ID = id
	if err := r.assignRevision(); err != nil {
		return err
	}
	return r.saveFile()
}
