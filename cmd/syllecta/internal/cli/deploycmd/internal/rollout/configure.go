package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/clusterfile"
	"github.com/syllecta/syllecta/cmd/syllecta/internal/cli/deploycmd/internal/machine"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
)

// configure gives a machine its settings and the files that they name. If the node does not serve yet, or has to restart, configure then
// calls bringUp. If bringUp fails, a member gets its old settings back.
func (r *Rollout) configure(ctx context.Context, h *Host, bringUp func() error) error {
	c, err := r.freshChange(ctx, h)
	if err != nil {
		return err
	}
	if h.wasServing && !c.restart {
		return r.applyQuietly(ctx, c)
	}
	if c.isEmpty() {
		return bringUp()
	}
	restart := []step{stopStep} // bringUp starts the node, after it has installed the package
	if h.wasServing {
		if err := r.awaitVoters(ctx, h); err != nil {
			return err
		}
		restart = []step{stopStep, startStep}
	}
	undo := c.undo()
	h.edited = true
	r.changed = true
	if err = h.take(ctx, slices.Concat(c.steps(), restart)...); err == nil {
		err = bringUp()
	}
	if !h.hasData || ctx.Err() != nil { // a new node has no old settings, and an interrupted run cannot wait for them
		return err
	}
	if err != nil && len(undo) > 0 {
		return r.putBack(ctx, h, undo, err)
	}
	if err == nil {
		r.done("%s runs with its new settings", h.ID)
	}
	return err
}

// configureQuietly gives a running node the settings that only say how to find the cluster.
func (r *Rollout) configureQuietly(ctx context.Context, h *Host) error {
	c, err := r.freshChange(ctx, h)
	if err != nil {
		return err
	}
	if len(withoutOwned(c.keys)) > 0 {
		return cli.Fail(cli.ExitConflict, fmt.Errorf("somebody has changed the settings of %s during this run", h.ID))
	}
	return r.applyQuietly(ctx, c)
}

// freshChange reads a machine again, because a run can take long, and somebody may have changed the machine meanwhile.
func (r *Rollout) freshChange(ctx context.Context, h *Host) (*change, error) {
	if err := h.read(ctx); err != nil {
		return nil, err
	}
	if r.applies && h.copy != nil && h.copy.Revision >= r.file.Revision && !h.copy.Agrees(r.file) {
		return nil, cli.Fail(cli.ExitConflict, fmt.Errorf("somebody has applied revision %d to %s during this run", h.copy.Revision, h.ID))
	}
	c, err := r.changeFor(ctx, h)
	if err != nil {
		return nil, err
	}
	return c, r.refuseConflicts(c.conflicts)
}

func (r *Rollout) refuseConflicts(conflicts []string) error {
	if len(conflicts) == 0 || r.Overwrite {
		return nil
	}
	return cli.Fail(cli.ExitConflict, fmt.Errorf("somebody else may have made these changes: %s; to keep them, put the settings into %s, "+
		"and delete your version of a file; to replace them, add --overwrite", strings.Join(conflicts, ", "), r.FilePath))
}

// applyQuietly makes a change that a running node needs no restart for.
func (r *Rollout) applyQuietly(ctx context.Context, c *change) error {
	if len(c.files) == 0 {
		return nil
	}
	r.changed = true
	if err := c.host.take(ctx, c.steps()...); err != nil {
		return err
	}
	return c.host.read(ctx)
}

// steps returns the steps that write the change. The files that the settings name come before the settings.
func (c *change) steps() (steps []step) {
	for _, key := range []string{"data_dir", "backup_dir"} {
		isNew := !c.host.hasData || slices.Contains(c.keys, key) // later, an empty directory of root is a disk that is not mounted
		if dir := c.want.Get(key); isNew && dir != "" {
			steps = append(steps, claimStep(dir))
		}
	}
	for _, path := range c.copies {
		steps = append(steps, writeStep(path, c.files[path]))
	}
	for _, path := range sortedKeys(c.files) {
		if !slices.Contains(c.copies, path) {
			steps = append(steps, writeStep(path, c.files[path]))
		}
	}
	return steps
}

// undo returns the steps that put back what the machine has now. It must be called before the machine is read again.
func (c *change) undo() (steps []step) {
	for _, path := range sortedKeys(c.files) {
		steps = append(steps, writeStep(path, c.host.files[path]))
	}
	return steps
}

// putBack restarts a node with its old settings, and returns why that was needed.
func (r *Rollout) putBack(ctx context.Context, h *Host, undo []step, cause error) error {
	h.edited = true
	err := h.take(ctx, append(undo, stopStep, startStep)...)
	if err == nil && h.wasServing {
		if _, err = r.installBundle(ctx, h); err == nil {
			err = r.awaitHealthy(ctx, h, 0)
		}
	}
	if err != nil {
		return fmt.Errorf("%w; putting back the old settings of %s has failed, too: %w", cause, h.ID, err)
	}
	return fmt.Errorf("%w; %s has its old settings again", cause, h.ID)
}

// checkChanges lets each member check its new settings with its own release and user, before the first member is changed.
func (r *Rollout) checkChanges(ctx context.Context) error {
	if !r.applies {
		return nil
	}
	return each(r.where(func(h *Host) bool { return h.hasData && h.SetUp }), func(h *Host) error {
		c, err := r.changeFor(ctx, h)
		if err != nil || len(c.files) == 0 {
			return err
		}
		return c.check(ctx)
	})
}

// check runs `syllecta server --check` on copies of the changed files.
func (c *change) check(ctx context.Context) error {
	in := newStage()
	staged := maps.Clone(c.want)
	delete(staged, "backup_dir") // it may not exist yet, and a node starts without it
	var steps []step
	for _, key := range sortedKeys(staged) {
		if onNode := staged.Get(key); clusterfile.NamesFile(key) && slices.Contains(c.copies, onNode) {
			staged[key] = in.path(path.Base(onNode))
			steps = append(steps, writeStep(staged[key], c.files[onNode]))
		}
	}
	// The check reads the service's variables, which the change has yet to delete. Its own variables win over those.
	for _, key := range sortedKeys(settings.ValuesIn(c.host.service.Environ)) {
		if slices.Contains(c.keys, key) || clusterfile.NamesFile(key) {
			steps = append(steps, step{"export", settings.VariablesFor(key)[len(settings.VariablesFor(key))-1], []byte(staged.Get(key))})
		}
	}
	text, err := withSettings(nil, staged, slices.DeleteFunc(sortedKeys(staged), clusterfile.IsVariable))
	if err != nil {
		return err
	}
	steps = append(steps, writeStep(in.path(machine.Settings), text), step{verb: "check", target: in.path(machine.Settings)})
	if err := c.host.takeIn(ctx, in, steps); err != nil {
		return cli.Fail(cli.ExitUsage, errors.New(strings.ReplaceAll(err.Error(), in.path(""), "")))
	}
	return nil
}
