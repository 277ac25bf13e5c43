package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

func TestOldestPeerIsTheLastRelease(t *testing.T) {
	t.Parallel()
	assert.Equal(t, "oldestPeer", oldestPeer, testcluster.LastRelease().Version())
	assert.Equal(t, "fsm.BaseLevel", fsm.BaseLevel, testcluster.LastRelease().Level())
}

func TestWhichReleasesShareACluster(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		own, peer string
		level     uint32
		accepted  bool
	}{
		"the last release":                 {"0.18.0", oldestPeer, fsm.BaseLevel, true},
		"a candidate for the last release": {"0.18.0", oldestPeer + "-rc.1", fsm.BaseLevel, true},
		"a later release":                  {"0.18.0", "0.100.0", 100, true},
		"a later major version":            {"0.18.0", "1.2.3", 100, true},
		"the same build":                   {"0.1.0", "0.1.0", fsm.FeatureLevel, true},
		"an older release, at this level":  {"0.18.0", "0.16.0", fsm.BaseLevel, false},
		"a version that sorts late":        {"0.18.0", "0.9.0", fsm.BaseLevel, false},
		"the first release":                {"0.18.0", "0.4.0-dev", 1, false},
		"an old build with a high version": {"0.18.0", "1.2.3", fsm.BaseLevel - 1, false},
		"no version":                       {"0.18.0", "", fsm.BaseLevel, false},
	} {
		t.Run(name, func(t *testing.T) {
			hs := newTestHandshake("n0", "127.0.0.1:1")
			hs.cfg.Version = tc.own
			peer := hello{ClusterName: "syllecta", ClusterID: testCluster, NodeID: "n1", Version: tc.peer, Feature: tc.level}
			assert.Equal(t, "refusal of a probe", hs.checkHello(streamJoin, peer, ""), nil)
			for _, kind := range []stream{streamRaft, streamPeer} {
				assert.Equal(t, "accepts its connection", hs.checkHello(kind, peer, "") == nil, tc.accepted)
				assert.Equal(t, "accepts its response", hs.checkResponse(kind, "n1", peer) == nil, tc.accepted)
			}
		})
	}
}

func TestLowMaxFeatureLevelStopsTheStart(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	_, err := Open(t.Context(), Config{NodeID: "n0", DataDir: dir, RaftAddr: "127.0.0.1:0", BootstrapExpect: 1, MaxFeatureLevel: fsm.BaseLevel - 1})
	assert.ErrorContains(t, err, "max_feature_level is 16", "save a backup", "set max_feature_level to 17 or remove it")
	_, err = os.Stat(dir)
	assert.ErrorIs(t, "finding the data directory", err, os.ErrNotExist)
}

// newOldHosts returns three hosts that claim to run a release that is too old.
func newOldHosts(t *testing.T, expect int) []*host {
	t.Helper()
	hosts := newHosts(t, 3, expect)
	for _, h := range hosts {
		h.cfg.Version = "0.16.0"
	}
	return hosts
}

func TestUpgradedMemberNamesTheSteps(t *testing.T) {
	t.Parallel()
	hosts := newOldHosts(t, 3)
	formed(t, startAll(t, hosts))
	closeNode(t, hosts[2].node)
	hosts[2].cfg.Version = "0.18.0"
	upgraded := hosts[2].start(t)

	waitFor(t, "the readiness report to name the steps", func() bool { return strings.Contains(upgraded.checkLeader().Detail, UpgradeSteps) })
	assert.Equal(t, "the upgraded node is ready", ready(upgraded), false)

	for _, h := range hosts[:2] {
		closeNode(t, h.node)
	}
	waitFor(t, "the report to forget the stopped nodes", func() bool { return !strings.Contains(upgraded.checkLeader().Detail, UpgradeSteps) })
}

func TestNewNodeJoinsNoOldCluster(t *testing.T) {
	t.Parallel()
	hosts := newOldHosts(t, 2)
	leader, _ := formed(t, startAll(t, hosts[:2]))
	hosts[2].cfg.Version = "0.18.0"
	hosts[2].cfg.BootstrapExpect = 0
	newcomer := hosts[2].start(t)

	waitForReason(t, newcomer, "runs 0.16.0", UpgradeSteps)
	assert.Equal(t, "members of the old cluster", len(leader.clusterView.servers()), 2)
	noCluster(t, newcomer)
}
