package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"
	"golang.org/x/mod/semver"

	"github.com/syllecta/syllecta/fsm"
)

// oldestPeer is the release before this one. No older release may share a cluster with this one, so the code that talks to
// other nodes needs to know only these two.
const oldestPeer = "0.17.0"

// IsTooOld reports whether a version is older than the release before this one. An invalid version counts as too old.
func IsTooOld(version string) bool {
	return semver.Compare(semver.MajorMinor("v"+version), "v"+oldestPeer) < 0
}

// UpgradeSteps tells the operator of a cluster that [IsTooOld] how to reach this release.
const UpgradeSteps = "save a backup, and then either stop all nodes and upgrade them together, or upgrade to " + oldestPeer +
	" first; see: syllecta manual UPGRADING.md#from-an-older-release"

// checkRelease rejects a node that is too old to share a cluster with this one. level is that node's highest feature level.
func (cfg Config) checkRelease(id raft.ServerID, version string, level uint32) *Refusal {
	// A build can have any version, so nodes of the same build always accept each other, and the level is checked, too.
	if version == cfg.Version || (!IsTooOld(version) && level >= fsm.BaseLevel) {
		return nil
	}
	return &Refusal{ReasonOldRelease,
		fmt.Sprintf("%s runs %s, which cannot share a cluster with %s; %s", id, version, cfg.Version, UpgradeSteps)}
}

// CheckMaxFeatureLevel rejects a value of [Config.MaxFeatureLevel] that this release cannot obey. Ignoring the value would
// silently rule out the rollback that the operator has asked for.
func CheckMaxFeatureLevel(limit int) error {
	if limit <= 0 || limit >= fsm.BaseLevel {
		return nil
	}
	return fmt.Errorf("max_feature_level is %d, but this release needs at least feature level %d, after which a rollback needs a backup; "+
		"save a backup with the old release, and then set max_feature_level to %[2]d or remove it", limit, fsm.BaseLevel)
}
