// Package rollout is the operator's side of `cluster up` and `cluster rotate`. It reaches the machines, and through them the cluster's
// API, with the system's ssh.
//
// A run surveys the machines, and does only the missing steps, so an interrupted run can simply be repeated. Only two operations
// keep state in the operator's directory while they are unfinished: a bootstrap, and a rotation of the CA.
//
// There are two kinds of run. The first kind applies cluster.toml. The second kind works on "named machines", which are the machines
// that the command line lists. Only the first kind changes the settings of a member. Both kinds read the secrets and the list of
// members from the existing members. Both take the settings of new nodes from cluster.toml.
//
// In this package, "the directory" is the operator's [Directory], and "the file" is cluster.toml. A "copy" is the version of that
// file on a node. The "founders" are the nodes that bootstrap a cluster together. A "bundle" is the set of certificates, secrets
// and settings of one node.
//
// A run of the first kind, and a rotation, hold a lock on each machine. So no other such run changes a machine meanwhile.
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
	// healthWait is how long a node may take to become healthy. The time in which it receives or loads a snapshot does not
	// count.
	healthWait = 90 * time.Second
	// steadyFor is how long a changed node must stay healthy before the next one is changed.
	steadyFor  = 2 * time.Second
	healthPoll = 250 * time.Millisecond
	// joinWait is how long a new node gets to find the cluster through its own settings.
	joinWait = 10 * time.Second
)

// Rollout is one run of `cluster up` or `cluster rotate`. It is not safe for concurrent use.
type Rollout struct {
	Term     *cli.Terminal
	Dir      Directory
	FilePath string  // of cluster.toml
	Hosts    []*Host // the named machines; if there are none, the run applies the file
	Package  []byte  // nil keeps the installed version
	// Followers is the value of --followers, which says whether new nodes redirect or forward requests to the leader. With
	// "", they do the same as the present members.
	Followers string

	Renew, DryRun, Overwrite, Bootstrap bool
	Remove, Replace                     []string // ids of nodes

	// The field `applies` is true if the run takes its machines from cluster.toml. The run then also applies that file,
	// unless it is rotating a secret.
	applies   bool
	rotates   string            // the file of the secret that the run rotates, or ""
	file      *clusterfile.File // cluster.toml as it should be after the run; nil if there is none
	savedFile []byte            // the text at FilePath; nil if there is none
	keepsFile bool              // the run must not write the file or its copies
	newest    *clusterfile.File // the copy with the highest revision that the survey has found, or nil

	foreign  bool           // the members are in a different cluster from the one that Dir was made for
	secrets  machine.Bundle // the files that all nodes share
	lost     []*Host        // the machines of the nodes to replace; they are not in Hosts
	absent   []absence      // the machines that a rotation of the admin token leaves out; they are not in Hosts
	leaving  []string       // the nodes in Remove that were in the file
	founders []string       // the ids of the nodes that bootstrap the cluster; nil if the cluster exists
	view     *types.Cluster // the cluster before the first change; nil if no member has responded

	differences []difference
	changed     bool // the run has changed a node or the cluster
	madeCA      bool // the run has replaced the CA
	recorded    bool // the run has written a copy of the file to a node

	ssh        sharedLogins
	background sync.WaitGroup // counts the goroutines of tunnels and locks, which end with the run's context
	transport  *http.Transport
	admin      *client.Client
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
		return r.takeSteps(ctx, r.startStopped, r.prepareForNewNodes, r.updateSoftwareOfAll, r.addNew, r.finishRun, r.welcome)
	}
	// New nodes join before any node restarts, and healthy nodes are removed last. So the cluster has as many voters as
	// possible during each restart.
	//
	// A new release may raise the cluster's feature level, which rules out a downgrade. The setting max_feature_level
	// prevents that. So all nodes get their settings before the first node gets a new release. The limit is then in force
	// even if the run stops halfway.
	return r.takeSteps(ctx, r.replaceLost, r.startStopped, r.removeUnhealthy, r.prepareForNewNodes, r.addNew,
		r.updateSettingsOfAll, r.updateSoftwareOfAll, r.removeHealthy, r.finishRun, r.welcome)
}

func (r *Rollout) takeSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return fmt.Errorf("%w; another run goes on from here", cmp.Or(context.Cause(ctx), err))
		}
	}
	return nil
}

// close ends all processes of ssh, and with them the locks.
func (r *Rollout) close(cancel context.CancelFunc) {
	if r.transport != nil {
		r.transport.CloseIdleConnections()
	}
	cancel()
	r.background.Wait()
	r.ssh.close()
}

// prepare checks the machines, shows the planned changes, and adds the missing files to the operator's directory. It changes
// no machine.
func (r *Rollout) prepare(ctx context.Context) error {
	if err := r.inspect(ctx); err != nil {
		return r.blameStaleFile(ctx, err)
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

// where returns the hosts that satisfy a condition.
func (r *Rollout) where(is func(*Host) bool) []*Host {
	return slices.DeleteFunc(slices.Clone(r.Hosts), func(h *Host) bool { return !is(h) })
}

// startStopped starts the founders, or the members that are down, and replaces certificates that clients reject. It starts
// all of these nodes before it waits for any, because a node may need the others to become healthy.
func (r *Rollout) startStopped(ctx context.Context) error {
	for _, h := range r.Hosts {
		var err error
		switch {
		case h.joins:
			// addNew starts this node later.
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

// start installs the package, the settings and the bundle on a node that is not serving, and starts the node.
func (r *Rollout) start(ctx context.Context, h *Host) error {
	// Make the bundle once in advance: if a certificate cannot be signed, the run must stop before it changes the machine.
	if _, err := r.Dir.Bundle(r.orderFor(h)); err != nil {
		return err
	}
	r.changed = true
	if !h.installed { // the settings need the package's directory and user
		if err := r.installPackage(ctx, h); err != nil {
			return err
		}
	}
	// Installing the package may restart the node with a new release, which could raise the cluster's feature level. The
	// settings may limit that level, so they are written first.
	return r.configure(ctx, h, func() error {
		if err := r.installPackage(ctx, h); err != nil {
			return err
		}
		_, err := r.installBundle(ctx, h)
		return err
	})
}

// prepareForNewNodes chooses the value of the setting `followers` for the new nodes, and checks their ids and addresses
// against the cluster. The method prepare makes the same check earlier, but has to skip it if the cluster does not respond
// at that time.
func (r *Rollout) prepareForNewNodes(ctx context.Context) error {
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
	r.recordSynchronised(ctx)
	return r.writeCopy(ctx, h)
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

// adoptFollowers makes new nodes forward requests to the leader if the present members do so. The flag --followers and the
// setting public_url in cluster.toml take precedence.
func (r *Rollout) adoptFollowers(view *types.Cluster) {
	if r.Followers != "" && (r.Followers == "forward") != view.Forwards {
		r.Term.Note("--followers applies only to new nodes; for the others, set followers in " + r.FilePath +
			", and run: syllecta cluster up")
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
