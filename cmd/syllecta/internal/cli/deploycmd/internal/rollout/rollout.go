// Package rollout is the operator's side of `cluster up`. It reaches the machines through the system's ssh, and the cluster through its API.
//
// A run keeps no record of its progress. It surveys the machines, and does what is missing, so an interrupted run can simply be repeated.
// It starts the nodes that are down, then updates the serving nodes one at a time, and then adds the new ones.
package rollout

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
)

const (
	// healthWait is how long a node may take to become healthy, without the time in which it receives or loads a snapshot.
	healthWait = 90 * time.Second
	// steadyFor is how long a changed node must stay healthy before the next one is changed.
	steadyFor  = 2 * time.Second
	healthPoll = 250 * time.Millisecond
	// joinWait is how long a new node gets to find the cluster through its own settings.
	joinWait = 10 * time.Second
)

// Directory is the operator's directory, with the CA and the cluster's secrets.
type Directory interface {
	// Path returns the path of one of its files.
	Path(name string) string
	// CA returns the CA's certificate in DER, or nil if the directory is new.
	CA() []byte
	// Others returns the ids of the nodes that have certificates here, and are not among the hosts under an address of that certificate.
	Others(hosts []*Host) []string
	// Prepare creates what a new directory lacks. With founding, it returns the ids of the nodes that create the cluster together.
	Prepare(hosts []*Host, founding bool) (founders []string, err error)
	// Bundle returns the bundle of one of the hosts, as a tar archive. followers may be "".
	Bundle(h *Host, hosts []*Host, founders []string, followers string) ([]byte, error)
}

// Rollout is one run of `cluster up`.
type Rollout struct {
	Term      *cli.Terminal
	Dir       Directory
	Hosts     []*Host
	Package   []byte // nil keeps the installed version
	Followers string // "" is what the cluster does already

	founders []string
	changed  bool
	web      *http.Client
	admin    *client.Client
}

// Run brings the cluster up, and says how to use it.
func (r *Rollout) Run(ctx context.Context) (err error) {
	if err := r.inspect(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", cmp.Or(context.Cause(ctx), err))
	}
	if r.founders, err = r.Dir.Prepare(r.Hosts, r.member() == nil); err != nil {
		return err
	}
	if len(r.founders) > 0 && r.has(clusterIDFile) { // new machines replace a lost cluster, and this run may be interrupted
		if err := os.Remove(r.Dir.Path(clusterIDFile)); err != nil {
			return err
		}
	}
	if err := r.connect(); err != nil {
		return err
	}
	defer r.web.CloseIdleConnections()
	r.done("checked %s", cli.Count(len(r.Hosts), "machine"))
	for _, step := range []func(context.Context) error{r.startStopped, r.updateServing, r.addNew, r.welcome} {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w; another run goes on from here", cmp.Or(context.Cause(ctx), err))
		}
	}
	return nil
}

func (r *Rollout) where(is func(*Host) bool) []*Host {
	return slices.DeleteFunc(slices.Clone(r.Hosts), func(h *Host) bool { return !is(h) })
}

// isNew reports whether a machine is to join a cluster that others have created.
func (r *Rollout) isNew(h *Host) bool { return h.ClusterID == "" && !slices.Contains(r.founders, h.ID) }

// startStopped starts the founders, or the members that are down, and replaces certificates that clients reject. It waits only after
// the last of these nodes, because none may be able to become healthy without the others.
func (r *Rollout) startStopped(ctx context.Context) error {
	for _, h := range r.where(func(h *Host) bool { return !r.isNew(h) && (!h.Serving || h.Rejected) }) {
		if _, err := r.update(ctx, h, !h.Serving); err != nil {
			return err
		}
	}
	for _, h := range r.where(func(h *Host) bool { return !r.isNew(h) }) {
		if err := r.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
	}
	return nil
}

// updateServing gives one node at a time the package and the certificates. The leader comes last, so that there is only one election.
func (r *Rollout) updateServing(ctx context.Context) error {
	view, err := r.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	if err := r.checkNew(view); err != nil {
		return cli.Fail(cli.ExitConflict, err)
	}
	for _, leader := range []bool{false, true} {
		for _, h := range r.where(func(h *Host) bool { return h.Serving && (h.ID == view.LeaderID) == leader }) {
			if h.outdated {
				if err := r.awaitVoters(ctx, h); err != nil {
					return err
				}
			}
			changed, err := r.update(ctx, h, true)
			if err == nil && changed {
				err = r.awaitHealthy(ctx, h, steadyFor)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkNew refuses a new node whose id the cluster knows already, and lets new nodes treat requests as the others do.
func (r *Rollout) checkNew(view *types.Cluster) error {
	if r.Followers != "" && (r.Followers == "forward") != view.Forwards {
		r.Term.Note("--followers applies only to new nodes; on the others, set followers in /etc/syllecta/syllecta.toml, and restart them")
	}
	if r.Followers == "" && view.Forwards {
		r.Followers = "forward"
	}
	return each(r.where(r.isNew), func(h *Host) error {
		// A machine that has an id may have joined since the survey.
		at := slices.IndexFunc(view.Nodes, func(n types.Node) bool { return n.ID != h.NodeID && (n.ID == h.ID || n.RaftAddr == h.At.Raft) })
		if at >= 0 {
			return fmt.Errorf("%s lacks the data of the member %s in %s; mount its disk, or run \"syllecta cluster remove %[2]s\" and "+
				"give it a new id, as in %[2]sb=%[1]s", h.Login, view.Nodes[at].ID, h.DataDir)
		}
		if slices.Contains(view.RemovedNodeIDs, h.ID) {
			return fmt.Errorf("%s was removed from the cluster; give the machine a new id, as in %[1]sb=%s", h.ID, h.Login)
		}
		return nil
	})
}

func (r *Rollout) addNew(ctx context.Context) error {
	for _, h := range r.where(r.isNew) {
		if _, err := r.update(ctx, h, true); err != nil {
			return err
		}
		if err := r.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
		r.done("%s has joined the cluster", h.ID)
	}
	return nil
}

// update installs the bundle. Before that, it installs the package if the machine needs it and its node may restart.
func (r *Rollout) update(ctx context.Context, h *Host, mayRestart bool) (changed bool, err error) {
	bundle, err := r.Dir.Bundle(h, r.Hosts, r.founders, r.Followers)
	if err != nil {
		return false, err
	}
	script := installBundle
	if h.outdated && !mayRestart { // the installed release may lack that command
		script, bundle = fmt.Sprintf(receivePackage+useUnpacked+installBundle, len(r.Package)), slices.Concat(r.Package, bundle)
	} else if h.outdated {
		var installed struct{ Version string }
		if err := h.run(ctx, fmt.Sprintf(installPackage, len(r.Package)), r.Package, &installed); err != nil {
			return false, err
		}
		r.done("%s has the package %s", h.ID, installed.Version)
	}
	var node machine.Installed
	if err := h.run(ctx, script, bundle, &node); err != nil {
		return false, err
	}
	for _, file := range node.Kept {
		r.Term.Note(h.ID + " keeps its " + file + ", which differs from the file in " + r.Dir.Path(""))
	}
	switch {
	case node.Changed && h.Serving:
		r.done("%s has its current certificates", h.ID)
	case node.Changed:
		r.done("%s has started", h.ID)
	}
	changed = h.outdated || node.Changed
	r.changed = r.changed || changed || !h.Serving
	if u, err := url.Parse(node.URL); err == nil && !h.SetUp { // the machine's own settings may name another address
		h.At.HTTP = u.Host
	}
	return changed, r.connect()
}

// done shows a step that has succeeded.
func (r *Rollout) done(format string, args ...any) {
	if !r.Term.JSON {
		_ = r.Term.Say("  ✓ "+format, args...) // the work goes on if nobody reads the output
	}
}
