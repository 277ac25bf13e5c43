package rollout

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/cmd/syllecta/settings"
	"github.com/syllecta/syllecta/fsm"
)

// checkReleases rejects a run that would have to work with a node that cannot share a cluster with this release. Stopped nodes
// may have any release, because the run upgrades them all before it waits for one.
func (s *survey) checkReleases() error {
	for _, h := range s.Hosts {
		switch {
		case cluster.IsTooOld(h.packages.After) && h.outdated:
			return fmt.Errorf("the package has version %s, which is too old for this command; "+
				"to go back to that release, see: syllecta manual UPGRADING.md#from-an-older-release", h.packages.After)
		case cluster.IsTooOld(h.packages.After):
			return tooOld(h.Login, h.packages.After)
		case cluster.IsTooOld(h.packages.Before) && h.wasServing:
			return tooOld(h.Login, h.packages.Before)
		}
	}
	if s.view == nil {
		return nil
	}
	for _, n := range s.view.Nodes { // the operator may have named only some of the machines
		if n.Reachable && n.NodeReport != nil && cluster.IsTooOld(n.Version) {
			return tooOld(n.ID, n.Version)
		}
	}
	return nil
}

func tooOld(machine, version string) error {
	return fmt.Errorf("%s has version %s, which is too old for this command; %s", machine, version, cluster.UpgradeSteps)
}

// checkBaseLevel rejects a rolling upgrade of a cluster whose feature level is too low for this release. Stopped nodes may have
// any level, because the first upgraded leader raises it.
func (p *plan) checkBaseLevel() error {
	upgradesWhileServing := func(h *Host) bool {
		return h.wasServing && h.packages.After != h.packages.Before && !h.packages.GoesBack
	}
	if p.view == nil || p.view.FeatureLevel >= fsm.BaseLevel || !slices.ContainsFunc(p.Hosts, upgradesWhileServing) {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, but a rolling upgrade needs level %d; save a backup, "+
		"remove max_feature_level from %s, run cluster up without --package, and wait until cluster status shows feature level %[2]d; "+
		"see: syllecta manual UPGRADING.md#feature-levels", p.view.FeatureLevel, fsm.BaseLevel, p.FilePath)
}

// checkLevelLimits rejects a value of max_feature_level with which an upgraded node would not start.
func (p *plan) checkLevelLimits() error {
	for _, h := range p.where(func(h *Host) bool { return h.outdated }) {
		if err := cluster.CheckMaxFeatureLevel(levelLimitIn(p.wanted(h))); err != nil {
			return fmt.Errorf("%s: %w", h.ID, err)
		}
	}
	return nil
}

// levelLimitIn returns max_feature_level, or 0 if there is no limit. The settings must be valid.
func levelLimitIn(values settings.Values) int {
	limit, _ := strconv.Atoi(values.Plain("max_feature_level"))
	return limit
}
