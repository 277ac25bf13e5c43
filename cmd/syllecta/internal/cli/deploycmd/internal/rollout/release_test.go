package rollout

import (
	"fmt"
	"testing"

	"github.com/syllecta/syllecta/api/types"
	"github.com/syllecta/syllecta/cluster"
	"github.com/syllecta/syllecta/fsm"
	"github.com/syllecta/syllecta/internal/assert"
	"github.com/syllecta/syllecta/test/testcluster"
)

// lastVersion is the oldest version that the commands work with.
var lastVersion = testcluster.LastRelease().Version()

func TestOlderReleases(t *testing.T) {
	t.Parallel()
	const old, current = "0.16.0", "0.18.0"
	const steps = cluster.UpgradeSteps
	peer := func(version string, reachable bool) []types.Node {
		return []types.Node{{ID: "b", Reachable: reachable, NodeReport: &types.NodeReport{Version: version}}}
	}
	for name, c := range map[string]struct {
		before, after string
		serving       bool
		others        []types.Node
		want          []string // parts of the error
	}{
		"a rolling upgrade":            {lastVersion, current, true, peer(lastVersion, true), nil},
		"a rollback":                   {current, lastVersion, true, nil, nil},
		"a new machine":                {"", current, false, nil, nil},
		"a stopped old node":           {old, current, false, nil, nil},
		"a stopped old peer":           {lastVersion, current, true, peer(old, false), nil},
		"a running old node":           {old, current, true, nil, []string{"a has version 0.16.0", steps}},
		"a running node of no version": {"", current, true, nil, []string{steps}},
		"an old peer that is unnamed":  {lastVersion, current, true, peer(old, true), []string{"b has version 0.16.0", steps}},
		"an old node without package":  {old, old, false, nil, []string{"a has version 0.16.0", steps}},
		"an old package":               {current, old, true, nil, []string{"the package has version 0.16.0"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := memberA(t, "", nil)
			h.packages = packageVersions{Before: c.before, After: c.after}
			h.outdated = c.before != c.after
			h.wasServing = c.serving
			s := survey{Request: Request{Hosts: []*Host{h}}, view: &types.Cluster{Nodes: c.others}}
			if err := s.checkMachines(); c.want == nil {
				assert.Must(t, err)
			} else {
				assert.ErrorContains(t, err, c.want...)
			}
		})
	}
}

func TestUpgradeWithAPinnedLevel(t *testing.T) {
	t.Parallel()
	review := func(limit int) error {
		h := memberA(t, "", map[string]string{copyPath: nodeA})
		h.outdated = true
		p, _ := newPlan(t, nodeA+fmt.Sprint("max_feature_level = ", limit), h)
		assert.Must(t, readInputs(t.Context(), p, h))
		return p.review()
	}
	assert.Must(t, review(0), review(17))
	assert.ErrorContains(t, review(11), "a: max_feature_level is 11", "set max_feature_level to 17 or remove it")
}

func TestUpgradeBelowTheBaseLevel(t *testing.T) {
	t.Parallel()
	const current, pin = "0.18.0", "max_feature_level = 11"
	for name, c := range map[string]struct {
		before, after string
		serving       bool
		level         uint32 // as the serving nodes report it, or 0 if all nodes are stopped
		setting       string
		refused       bool
	}{
		"a rolling upgrade":                 {lastVersion, current, true, fsm.Level11, "", true},
		"a rolling upgrade with the pin":    {lastVersion, current, true, fsm.Level11, pin, true},
		"a rolling upgrade after the rise":  {lastVersion, current, true, fsm.BaseLevel, "", false},
		"an upgrade with a stop":            {lastVersion, current, false, 0, "", false},
		"a resumed upgrade with a stop":     {lastVersion, current, false, fsm.Level11, "", false},
		"the old package, keeping the pin":  {lastVersion, lastVersion, true, fsm.Level11, pin, false},
		"the old package, removing the pin": {lastVersion, lastVersion, true, fsm.Level11, "", false},
		"a rollback":                        {current, lastVersion, true, fsm.Level11, "max_feature_level = 17", false},
	} {
		t.Run(name, func(t *testing.T) {
			h := memberA(t, "", map[string]string{copyPath: nodeA})
			h.packages = packageVersions{Before: c.before, After: c.after, GoesBack: c.after < c.before}
			h.outdated = c.before != c.after
			h.wasServing = c.serving
			h.FeatureLevel = fsm.BaseLevel
			if c.after == current {
				h.FeatureLevel = fsm.FeatureLevel
			}
			p, _ := newPlan(t, nodeA+c.setting, h)
			if c.level > 0 {
				p.view = &types.Cluster{FeatureLevel: c.level, Nodes: []types.Node{{ID: h.ID}}}
			}
			assert.Must(t, readInputs(t.Context(), p, h))
			if err := p.review(); c.refused {
				assert.ErrorContains(t, err, "at feature level 11", "remove max_feature_level", "without --package", "shows feature level 17")
			} else {
				assert.Must(t, err)
			}
		})
	}
}
