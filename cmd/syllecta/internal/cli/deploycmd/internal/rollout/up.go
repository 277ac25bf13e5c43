package rollout

import (
	"context"
	"errors"
	"fmt"

	"github.com/syllecta/syllecta/api/types"
)

// converger executes the plan of `cluster up`.
type converger struct{ *execution }

func (r converger) steps() stepsByAction {
	return stepsByAction{
		replaceLost:        r.replaceLost,
		startStopped:       r.startStopped,
		removeUnhealthy:    r.removeUnhealthy,
		prepareForNewNodes: r.prepareForNewNodes,
		addNew:             r.addNew,
		updateSettings:     r.updateSettingsOfAll,
		updateSoftware:     r.installer().updateSoftwareOfAll,
		removeHealthy:      r.removeHealthy,
		finishRun:          r.finishRun,
		welcome:            greeter(r).welcome,
	}
}

// prepare surveys the machines, plans the run, and adds the missing files to the operator's directory. It changes no
// machine.
func (r converger) prepare(ctx context.Context, s survey) error {
	s, err := r.surveyor().complete(ctx, s)
	if err != nil {
		return err
	}
	p, err := planUp(s)
	r.adoptPlan(p)
	if p.fetchesFile(err) {
		return errors.Join(err, r.recorder().saveFile())
	}
	if err != nil || p.DryRun {
		return err
	}
	if err := r.installer().checkChanges(ctx); err != nil {
		return err
	}
	return r.prepareDirectory(ctx)
}

// prepareDirectory completes the directory, and connects to the nodes with its secrets.
func (r converger) prepareDirectory(ctx context.Context) (err error) {
	var clusterName string
	if r.plan.file != nil {
		clusterName = r.plan.file.Shared.Get("cluster_name")
	}
	if err := r.dir.Prepare(r.plan.founders, clusterName); err != nil {
		return err
	}
	if r.plan.makesCA {
		if err := r.replaceCA(); err != nil {
			return fmt.Errorf("creating a new CA: %w", err)
		}
	}
	if len(r.plan.founders) > 0 {
		if err := r.dir.Put(clusterIDFile, nil); err != nil {
			return err
		}
	}

	r.plan.dir = r.dir.read(r.plan.Hosts)
	if r.plan.secrets, err = r.dir.readSecrets(); err != nil {
		return fmt.Errorf("reading the cluster's secrets: %w", err)
	}
	return r.net.connect(ctx, &r.plan.survey)
}

// startStopped starts the founders, or the members that are down, and replaces certificates that clients or peers
// reject. It starts all of these nodes before it waits for any, because a node may need the others to become healthy.
func (r converger) startStopped(ctx context.Context) error {
	for _, h := range r.plan.Hosts {
		var err error
		switch {
		case h.joins:
			// addNew starts this node later.
		case !h.wasServing:
			err = r.installer().start(ctx, h)
		case h.Rejected || r.plan.hasExpired(h):
			_, err = r.installer().installBundle(ctx, h)
		}
		if err != nil {
			return err
		}
	}
	for _, h := range r.plan.where(func(h *Host) bool { return !h.joins }) {
		if err := r.net.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
	}
	return nil
}

// prepareForNewNodes chooses the value of the setting `followers` for the new nodes, and checks their ids and addresses
// against the cluster. planUp makes the same check earlier, but has to skip it if the cluster does not respond
// at that time.
func (r converger) prepareForNewNodes(ctx context.Context) error {
	view, err := r.net.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	r.adoptFollowers(view)
	findJoined(ctx, r.plan.Hosts, view)
	return r.plan.checkNew(view)
}

func (r converger) updateSettingsOfAll(ctx context.Context) error {
	return r.installer().oneAtATime(ctx, r.updateSettings)
}

func (r converger) updateSettings(ctx context.Context, h *Host) error {
	err := r.installer().configure(ctx, h, func() error {
		if _, err := r.installer().installBundle(ctx, h); err != nil {
			return err
		}
		return r.net.awaitHealthy(ctx, h, steadyFor)
	})
	if err != nil {
		return err
	}
	r.dir.recordSynchronised(ctx, r.plan)
	return r.recorder().writeCopy(ctx, h)
}

func (r converger) addNew(ctx context.Context) error {
	for _, h := range r.plan.where(func(h *Host) bool { return h.joins }) {
		if err := r.installer().start(ctx, h); err != nil {
			return err
		}
		if err := r.net.awaitHealthy(ctx, h, 0); err != nil {
			return err
		}
		r.out.done("%s has joined the cluster", h.ID)
	}
	return nil
}

// finishRun ends a run in which all nodes are healthy. It removes bootstrap_expect from the settings of the nodes that have
// bootstrapped the cluster. It also archives the certificates of removed nodes, and updates cluster.toml and its copies on
// the nodes.
func (r converger) finishRun(ctx context.Context) error {
	r.plan.founders = nil
	if r.plan.applies || r.plan.dir.bootstrapping() {
		for _, h := range r.plan.Hosts {
			h.hasData = true
			if err := r.installer().configureQuietly(ctx, h); err != nil {
				return err
			}
		}
	}

	view, err := r.net.admin.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, id := range view.RemovedNodeIDs {
		if err := r.dir.archiveCertificates(id); err != nil {
			return err
		}
	}

	if !r.plan.applies {
		if r.plan.keepsFile {
			return nil
		}
		// This run took its machines from the command line, and not from cluster.toml. It writes that file only to record
		// them, so the run has succeeded even if it cannot write the file.
		if err := r.recorder().describeMachines(ctx, view); err != nil {
			r.out.Note(r.plan.FilePath + " was not written: " + err.Error())
			return nil
		}
	}
	r.dir.recordSynchronised(ctx, r.plan)
	if err := each(r.plan.Hosts, func(h *Host) error { return r.recorder().writeCopy(ctx, h) }); err != nil {
		return err
	}
	return r.recorder().saveFile()
}

// adoptFollowers makes new nodes forward requests to the leader if the present members do so. The flag --followers and the
// setting public_url in cluster.toml take precedence.
func (r converger) adoptFollowers(view *types.Cluster) {
	if r.plan.Followers != "" && (r.plan.Followers == "forward") != view.Forwards {
		r.out.Note("--followers applies only to new nodes; for the others, set followers in " + r.plan.FilePath +
			", and run: syllecta cluster up")
	}
	fileDecides := r.plan.file != nil && r.plan.file.Shared.Get("public_url") != ""
	if r.plan.Followers == "" && view.Forwards && !fileDecides {
		r.plan.Followers = "forward"
	}
}
