// Package rollout is the operator's side of `cluster up` and `cluster rotate`. It reaches the machines, and through them the cluster's
// API, with the system's ssh.
//
// A run surveys the machines, and does what is missing, so an interrupted run can simply be repeated. Only two things leave a mark in the
// operator's directory while they are unfinished: a bootstrap, and a rotation of the CA.
//
// A run either applies cluster.toml, or works on machines that the command line names. Only the first kind changes the settings of a
// member. Both take the secrets and the membership from the members, and the settings of new nodes from the file.
//
// The settings are read and written by shell scripts, not by the nodes' binary, because that binary may be of an earlier release.
package rollout

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/syllecta/syllecta/api/client"
	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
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

// Rollout is one run.
type Rollout struct {
	Term      *cli.Terminal
	Dir       Directory
	FilePath  string  // of cluster.toml
	Hosts     []*Host // without any, the run applies the file
	Package   []byte  // nil keeps the installed version
	Followers string  // "" is what the cluster does already

	Renew, DryRun, Overwrite, Bootstrap bool
	Remove, Replace                     []string // ids of nodes

	applies   bool // the run takes its machines from the file, and applies it unless it rotates a secret
	rotates   bool
	file      *clusterfile.File // as the run wants it; nil if there is none
	savedFile []byte            // the text at FilePath; nil if there is none
	keepsFile bool              // the run must not write the file or its copies
	newest    *clusterfile.File // the copy with the highest revision that the survey has found, or nil

	foreign  bool           // the members are not the cluster that the directory has had
	secrets  machine.Bundle // the files that all nodes share
	lost     []*Host        // the machines of the nodes to replace; they are not in Hosts
	leaving  []string       // the nodes in Remove that the file has named
	founders []string
	view     *types.Cluster // before the first change; nil if no member has responded

	differences []difference
	changed     bool // a node or the cluster
	recorded    bool // a node has got a copy of the file

	ssh       sharedLogins
	tunnels   sync.WaitGroup
	transport *http.Transport
	admin     *client.Client
}

// Run brings the cluster up, and says how to use it.
func (r *Rollout) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer r.close(cancel)
	if err := r.loadFile(); err != nil {
		return err
	}
	if err := r.prepare(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", cmp.Or(context.Cause(ctx), err))
	}
	if r.DryRun {
		return r.printDryRun()
	}
	if !r.applies {
		return r.takeSteps(ctx, r.startStopped, r.admitNew, r.updateSoftwareOfAll, r.addNew, r.settle, r.welcome)
	}
	// New nodes join before any node restarts, and a healthy node leaves last, so each restart has as many voters as possible. All nodes
	// have their settings before the first one gets a new release, so max_feature_level holds whatever stops the run.
	return r.takeSteps(ctx, r.replaceLost, r.startStopped, r.removeUnhealthy, r.admitNew, r.addNew,
		r.updateSettingsOfAll, r.updateSoftwareOfAll, r.removeHealthy, r.settle, r.welcome)
}

func (r *Rollout) takeSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w; another run goes on from here", cmp.Or(context.Cause(ctx), err))
		}
	}
	return nil
}

// close ends all processes of ssh.
func (r *Rollout) close(cancel context.CancelFunc) {
	if r.transport != nil {
		r.transport.CloseIdleConnections()
	}
	cancel()
	r.tunnels.Wait()
	r.ssh.close()
}

// prepare does all that comes before the first change of a machine.
func (r *Rollout) prepare(ctx context.Context) error {
	if err := r.inspect(ctx); err != nil {
		return err
	}
	r.done("checked %s", cli.Count(len(r.Hosts)+len(r.lost), "machine"))
	if err := r.refill(ctx); err != nil {
		return err
	}
	if err := r.chooseFounders(); err != nil {
		return err
	}
	if err := r.lookAtCluster(ctx); err != nil {
		return err
	}
	if err := r.review(ctx); err != nil || r.DryRun {
		return err
	}
	if err := r.checkChanges(ctx); err != nil {
		return err
	}
	return r.prepareDirectory(ctx)
}

func (r *Rollout) where(is func(*Host) bool) []*Host {
	return slices.DeleteFunc(slices.Clone(r.Hosts), func(h *Host) bool { return !is(h) })
}

// startStopped starts the founders, or the members that are down, and replaces certificates that clients reject. It waits only after
// the last of these nodes, because none may be able to become healthy without the others.
func (r *Rollout) startStopped(ctx context.Context) error {
	for _, h := range r.Hosts {
		var err error
		switch {
		case h.joins:
		case !h.wasServing:
			err = r.start(ctx, h)
		case h.Rejected:
			_, err = r.installBundle(ctx, h)
		}
		if err != nil {
			return err
		}
	}
	for _, h := range r.where(func(h *Host) bool { return !h.joins }) {
		if err := r.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
	}
	return nil
}

// start gives a node that does not serve its package, settings and bundle, and starts it.
func (r *Rollout) start(ctx context.Context, h *Host) error {
	if _, err := r.Dir.Bundle(r.orderFor(h)); err != nil { // a certificate that cannot be signed must stop the run before any change
		return err
	}
	r.changed = true
	if !h.installed { // the settings need the package's directory and user
		if err := r.installPackage(ctx, h); err != nil {
			return err
		}
	}
	// The package may restart the node, so the settings come first: they may hold the feature level back.
	return r.configure(ctx, h, func() error {
		if err := r.installPackage(ctx, h); err != nil {
			return err
		}
		_, err := r.installBundle(ctx, h)
		return err
	})
}

// admitNew checks the new nodes against the cluster, which may not have responded before.
func (r *Rollout) admitNew(ctx context.Context) error {
	view, err := r.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	r.adoptFollowers(view)
	return r.checkNew(ctx, view)
}

func (r *Rollout) updateSettingsOfAll(ctx context.Context) error {
	return r.oneAtATime(ctx, r.updateSettings)
}

func (r *Rollout) updateSoftwareOfAll(ctx context.Context) error {
	return r.oneAtATime(ctx, r.updateSoftware)
}

// oneAtATime updates each serving node. The leader comes last, so that there is only one election.
func (r *Rollout) oneAtATime(ctx context.Context, update func(context.Context, *Host) error) error {
	view, err := r.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	followers := r.where(func(h *Host) bool { return h.wasServing && h.ID != view.LeaderID })
	leader := r.where(func(h *Host) bool { return h.wasServing && h.ID == view.LeaderID })
	for _, h := range slices.Concat(followers, leader) {
		if err := update(ctx, h); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rollout) updateSettings(ctx context.Context, h *Host) error {
	err := r.configure(ctx, h, func() error {
		if _, err := r.installBundle(ctx, h); err != nil {
			return err
		}
		return r.awaitHealthy(ctx, h, steadyFor)
	})
	if err != nil {
		return err
	}
	return r.record(ctx, h)
}

func (r *Rollout) updateSoftware(ctx context.Context, h *Host) error {
	restarts := h.outdated
	if restarts {
		if err := r.awaitVoters(ctx, h); err != nil {
			return err
		}
		if err := r.installPackage(ctx, h); err != nil {
			return err
		}
	}
	changed, err := r.installBundle(ctx, h)
	if err != nil {
		return err
	}
	if restarts || changed {
		return r.awaitHealthy(ctx, h, steadyFor)
	}
	return nil
}

// adoptFollowers lets the new nodes of a command line treat requests as the others do.
func (r *Rollout) adoptFollowers(view *types.Cluster) {
	if r.Followers != "" && (r.Followers == "forward") != view.Forwards {
		r.Term.Note("--followers applies only to new nodes; for the others, set followers in " + r.FilePath + ", and run: syllecta cluster up")
	}
	fileDecides := r.file != nil && r.file.Shared.Get("public_url") != ""
	if r.Followers == "" && view.Forwards && !fileDecides {
		r.Followers = "forward"
	}
}

func (r *Rollout) addNew(ctx context.Context) error {
	for _, h := range r.where(func(h *Host) bool { return h.joins }) {
		if err := r.start(ctx, h); err != nil {
			return err
		}
		if err := r.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
		r.done("%s has joined the cluster", h.ID)
	}
	return nil
}

// done shows a step that has succeeded.
func (r *Rollout) done(format string, args ...any) { r.say("  ✓ "+format, args...) }

func (r *Rollout) say(format string, args ...any) {
	if !r.Term.JSON {
		_ = r.Term.Say(format, args...) // the work goes on if nobody reads the output
	}
}
